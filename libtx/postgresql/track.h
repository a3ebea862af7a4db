/* track: follows a connection's command tags, to know what has become of its enlisted transaction. Pure. It
 * must see every result, no matter who sent the statement: the application, its driver or its pool.
 *
 * COMMIT and PREPARE TRANSACTION end the transaction, even if they fail. ROLLBACK is ambiguous: its tag is the
 * same whether it ends the transaction or returns to a savepoint. If there may be a savepoint, libtx must ask
 * the server for PG_MARKER.
 *
 * See the PostgreSQL 15 manual, "Frontend/Backend Protocol", "CommandComplete".
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_TRACK_H
#define ASSENT_LIBTX_POSTGRESQL_TRACK_H

#include "libtx/postgresql/branch.h"

/* The connection's transaction status, with the letters of the message ReadyForQuery. */
enum pg_block { BLOCK_UNKNOWN, BLOCK_NONE = 'I', BLOCK_OPEN = 'T', BLOCK_FAILED = 'E' };

struct pg_track {
    enum pg_fate fate;
    /* The next four fields describe the connection's present transaction, enlisted or not. */
    bool in_block;  /* BEGIN was seen */
    bool savepoint; /* there may be a savepoint */
    bool wrote;     /* INSERT, UPDATE, DELETE or MERGE has changed rows, and nothing was undone since */
    bool notified;  /* NOTIFY was sent; it writes only at the commit */

    bool uses_savepoints; /* the connection has set a savepoint at any time */
    bool was_closed;      /* the application has closed or reset the connection */
    bool ran_after_end;   /* a command may have committed since the transaction was rolled back */
    bool ran_after_doubt; /* a command may have committed if the doubtful ROLLBACK has ended the transaction */
    bool left_chain;      /* a BEGIN, COMMIT or PREPARE TRANSACTION has followed a ROLLBACK */
    bool stays_in_block;  /* the connection was still in a transaction block after the last ROLLBACK */
    bool begun_again;     /* a BEGIN followed the ROLLBACK that led to PG_DOUBTFUL */
    bool saved_again;     /* a SAVEPOINT followed that ROLLBACK */
    bool unmarked; /* the transaction may lack PG_MARKER: it got none, or lost it by RESET ALL, or by ROLLBACK
                      to a savepoint from before it was enlisted */
    bool failed;   /* a statement failed; `sqlstate` and `text` have its error */
    char sqlstate[6], text[160];
};

/* Returns whether a tag such as "UPDATE 3" or "INSERT 0 1" reports changed rows. */
bool pg_tag_writes(const char *tag);
/* Returns whether the tag is that of COMMIT or PREPARE TRANSACTION. */
bool pg_tag_commits(const char *tag);
/* Returns a static copy of the tag if its command may have ended the transaction, or NULL. `status` is the one
 * that followed the command. Only BLOCK_OPEN shows that a ROLLBACK has returned to a savepoint. */
const char *pg_tag_ending(const char *tag, enum pg_block status);

/* Returns whether libtx must set PG_MARKER in a transaction that the application has begun. That costs a round
 * trip, and is needed only if the connection may use savepoints. */
bool pg_track_needs_marker(const struct pg_track *t);
/* Starts tracking a transaction that was just enlisted. Set `in_block` if the application had sent BEGIN
 * itself. */
void pg_track_begin(struct pg_track *t, bool in_block);
/* Records that a command succeeded with this tag, which may be "". */
void pg_track_command(struct pg_track *t, const char *tag);
/* Records that the server answered with an error. */
void pg_track_error(struct pg_track *t, const char *sqlstate, const char *text);
/* Records the status that followed the last command. BLOCK_FAILED also stands for an error with an unknown
 * status. */
void pg_track_status(struct pg_track *t, enum pg_block status);
/* Records that the server has just shown the connection to be in the branch. */
void pg_track_confirm(struct pg_track *t);
/* Records that the connection was closed, or now leads to another session. */
void pg_track_lost(struct pg_track *t);

/* Returns whether the transaction has certainly ended. */
bool pg_track_has_ended(const struct pg_track *t);
/* Returns the transaction's fate, given the connection's present status; BLOCK_UNKNOWN if it is lost.
 * PG_DOUBTFUL: ask the server for PG_MARKER. */
enum pg_fate pg_track_fate(const struct pg_track *t, enum pg_block status);
/* Returns what has become of the enlisted transaction. `marked` says whether the server has the branch's name
 * in PG_MARKER. PG_DOUBTFUL: even so, it is unknown whether the open transaction is the enlisted one. */
enum pg_fate pg_track_marked(const struct pg_track *t, bool marked);

/* Returns PG_OVERRUN in place of PG_ROLLED_BACK if a later command may have committed. */
enum pg_fate pg_track_overrun(const struct pg_track *t, enum pg_fate fate, enum pg_block status);

#endif
