/* shortcut: runs the usual queries of a commit as prepared statements of the session, so that the server parses
 * and plans each only once. Pure.
 *
 * A pool or a function can deallocate a statement unseen, and that must not cost the transaction. So a shortcut
 * runs in a savepoint. It "misses" if its statement no longer exists, or if its condition fails. libtx then
 * returns to the savepoint, and sends the full query.
 *
 * A miss costs a round trip and a line in the server's log. So it pauses that shortcut on its connection, for a
 * minute at first and for an hour at most.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_SHORTCUT_H
#define ASSENT_LIBTX_POSTGRESQL_SHORTCUT_H

#include "libtx/postgresql/reply.h"
#include "libtx/postgresql/sql.h"

#define SHORTCUT_FORGETTING_TAG "DEALLOCATE ALL"

/* All three fail outside of a transaction block. The last two also fail in a transaction other than the one
 * that ran the first. */
#define SHORTCUT_SAVEPOINT "assent_vote"
#define SHORTCUT_SAVE "SAVEPOINT " SHORTCUT_SAVEPOINT "; "
#define SHORTCUT_UNDO "ROLLBACK TO " SHORTCUT_SAVEPOINT "; "
#define SHORTCUT_RELEASE "RELEASE " SHORTCUT_SAVEPOINT "; "

enum { SHORTCUT_SQL_SIZE = PG_COLUMNS_SQL_SIZE + 1024 };

/* How the driver reads the command's columns. */
enum shortcut_form {
    FORM_COLUMNS,
    FORM_VALUE, /* as one value, like guard_row_sql() */
    FORM_COPY,  /* as the output of a COPY */
};

/* One for each session; initially zero. */
struct shortcuts {
    char prefix[48];   /* of the statements' names */
    unsigned prepared; /* one bit for each statement that the session has */
    unsigned pending;  /* the bit of the statement that the open request prepares */
    uint64_t paused_until_ms[SHORTCUT_KINDS];
    uint8_t n_misses[SHORTCUT_KINDS];
};

bool shortcut_is_paused(const struct shortcuts *s, enum pg_shortcut kind);
/* Writes a command that has a shortcut. Unless `marker` is NULL, it misses if PG_MARKER has another value. */
void shortcut_sql(struct shortcuts *s, const struct txid *id, const struct pg_command *command,
                  enum shortcut_form form, const char *marker, char out[SHORTCUT_SQL_SIZE]);
/* Takes the response to that SQL, and returns true after a miss. SHORTCUT_UNDO must then precede the next
 * query.
 */
bool shortcut_take(struct shortcuts *s, enum pg_shortcut kind, const struct pg_response *r);
/* Returns whether a statement about the savepoint has failed because the transaction has ended. */
bool shortcut_has_left(const struct pg_response *r);
/* Avoids a miss if this command tag shows that the statements are gone. */
void shortcut_note_tag(struct shortcuts *s, const char *tag);
/* Returns whether the tag's command drops all of the session's prepared statements. */
bool shortcut_tag_forgets(const char *tag);

#endif
