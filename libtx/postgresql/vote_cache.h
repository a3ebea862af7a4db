/* vote_cache: keeps the query that precedes PREPARE TRANSACTION as a prepared statement of the session, so that
 * the server parses and plans it only once. Pure.
 *
 * A pool or a function can deallocate the statement unseen, and that must not cost the transaction. So the
 * statement runs in a savepoint. It "misses" if it no longer exists, or if its guard fails. libtx then rolls
 * back to the savepoint, and sends the full query.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_VOTE_CACHE_H
#define ASSENT_LIBTX_POSTGRESQL_VOTE_CACHE_H

#include "libtx/postgresql/reply.h"
#include "libtx/postgresql/sql.h"

enum { VOTE_CACHE_SQL_SIZE = PG_COLUMNS_SQL_SIZE + 1024 };

/* One for each session; initially zero. */
struct vote_cache {
    char name[48];            /* of the statement; "": the session has none */
    uint64_t paused_until_ms; /* set by a miss, which costs a round trip and a line in the server's log */
};

/* Writes the branch's command with the prepared statement. Returns false if the driver must send the full text.
 * With `is_guarded`, the columns are one value, and the statement misses unless PG_MARKER names the branch. */
bool vote_cache_sql(struct vote_cache *cache, const struct txn_branch *b, const struct pg_command *command,
                    bool is_guarded, char out[VOTE_CACHE_SQL_SIZE]);
/* Takes the response to that SQL. After a miss, returns the SQL that must precede the full text. Otherwise
 * returns NULL, and the response is the command's. */
const char *vote_cache_take(struct vote_cache *cache, const struct pg_response *r);
/* Avoids a miss if this command tag shows that the statement is gone. */
void vote_cache_note_tag(struct vote_cache *cache, const char *tag);

#endif
