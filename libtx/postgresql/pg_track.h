/* pg_track: what has become of an enlisted transaction, according to the results on its connection. It sees
 * every result that libpq returns, no matter who sent the statement: the application, its driver or its pool.
 * Pure.
 *
 * COMMIT and PREPARE TRANSACTION end the transaction, even if they fail. ROLLBACK is ambiguous: its tag is the
 * same whether it ends the transaction or returns to a savepoint. If there may be a savepoint, libtx must ask
 * the server for the transaction's marker (PG_MARKER in pg_inside.h).
 *
 * See the PostgreSQL 15 manual, "Frontend/Backend Protocol", "CommandComplete".
 */
#ifndef LIBTX_PG_TRACK_H
#define LIBTX_PG_TRACK_H

#include <libpq-fe.h>
#include <stdbool.h>

enum pg_fate {
    PG_HELD,        /* the connection is in the transaction, which may have failed */
    PG_DOUBTFUL,    /* somebody sent ROLLBACK or ROLLBACK TO SAVEPOINT; only PG_MARKER shows which */
    PG_ROLLED_BACK, /* the transaction was rolled back; the connection may be in another one */
    PG_COMMITTED,   /* somebody committed the transaction; the connection may be in another one */
    PG_UNKNOWN,     /* the transaction has ended, but libtx cannot find out how */
};

struct pg_track {
    enum pg_fate fate;
    /* The next four fields describe the connection's present transaction, enlisted or not. */
    bool in_block;  /* BEGIN was seen */
    bool savepoint; /* there may be a savepoint */
    bool wrote;     /* INSERT, UPDATE, DELETE or MERGE has changed rows, and nothing was undone since */
    bool notified;  /* NOTIFY was sent; it writes only at the commit */

    bool uses_savepoints; /* the connection has set a savepoint at any time */
    bool begun_again;     /* a BEGIN followed the ROLLBACK that led to PG_DOUBTFUL */
    bool unmarked; /* the transaction may lack PG_MARKER: it got none, or lost it by RESET ALL, or by ROLLBACK
                      to a savepoint from before it was enlisted */
    bool failed;   /* a statement failed; `sqlstate` and `text` have its error */
    char sqlstate[6], text[160];
};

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
/* Records that the connection was closed, or now leads to another session. */
void pg_track_lost(struct pg_track *t);

/* Returns the transaction's fate, given the connection's present status (idle, in a transaction, or in a failed
 * one). PG_DOUBTFUL: ask the server for PG_MARKER. */
enum pg_fate pg_track_fate(const struct pg_track *t, PGTransactionStatusType status);
/* Returns the transaction's fate once the server has said whether PG_MARKER names the branch. PG_DOUBTFUL:
 * nobody can find out whose transaction is open. */
enum pg_fate pg_track_marked(const struct pg_track *t, bool marked);

#endif
