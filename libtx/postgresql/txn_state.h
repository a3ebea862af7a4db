/* txn_state: what libtx knows about one of the application's libpq connections: what has become of its
 * enlisted transaction, and which server it leads to. A watch keeps both up to date. */
#ifndef ASSENT_LIBTX_POSTGRESQL_TXN_STATE_H
#define ASSENT_LIBTX_POSTGRESQL_TXN_STATE_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "libtx/postgresql/branch.h"

/* The transaction. These functions are pure. They see every result that libpq returns, no matter who sent the
 * statement: the application, its driver or its pool.
 *
 * COMMIT and PREPARE TRANSACTION end the transaction, even if they fail. ROLLBACK is ambiguous: its tag is the
 * same whether it ends the transaction or returns to a savepoint. If there may be a savepoint, libtx must ask
 * the server for PG_MARKER.
 *
 * See the PostgreSQL 15 manual, "Frontend/Backend Protocol", "CommandComplete".
 */

struct pg_track {
    enum pg_fate fate;
    /* The next four fields describe the connection's present transaction, enlisted or not. */
    bool in_block;  /* BEGIN was seen */
    bool savepoint; /* there may be a savepoint */
    bool wrote;     /* INSERT, UPDATE, DELETE or MERGE has changed rows, and nothing was undone since */
    bool notified;  /* NOTIFY was sent; it writes only at the commit */

    bool uses_savepoints; /* the connection has set a savepoint at any time */
    /* A command may have committed since the transaction was rolled back; or since the ROLLBACK that led to
     * PG_DOUBTFUL, if that has ended it. */
    bool ran_after_end, ran_after_doubt;
    bool left_chain;  /* a BEGIN, COMMIT or PREPARE TRANSACTION has followed either */
    bool begun_again; /* a BEGIN followed the ROLLBACK that led to PG_DOUBTFUL */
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

/* Returns PG_OVERRUN in place of PG_ROLLED_BACK if a later command may have committed. If the connection is
 * lost, a doubtful ROLLBACK counts as one to a savepoint. */
enum pg_fate pg_track_overrun(const struct pg_track *t, enum pg_fate fate, PGTransactionStatusType status);

/* The watch. It lives as long as its connection.
 *
 * libpq calls an event procedure for each result that it returns, and when the connection is closed or reset
 * (PostgreSQL 15 manual, libpq, "Event System"). A procedure cannot be unregistered.
 *
 * Threads: a watch belongs to the thread that uses the connection. A transaction releases it as soon as it is
 * over, because another thread may use the connection before the transaction is freed.
 */

struct pg_watch {
    _Atomic bool has_left;           /* for other threads: the connection is no longer in the branch */
    PGconn *conn;                    /* NULL after the application has closed the connection */
    const struct txn_branch *branch; /* the branch that is enlisted on this connection, or NULL */
    bool in_snapshot;                /* an open tx_snapshot uses the connection */
    /* The server has stopped waiting for its standby; the application's notice receiver passed that on. */
    bool wait_has_ended;
    struct pg_track track;
    struct pg_system system;
    struct pg_session session;
};

/* Returns the connection's watch, and creates it if necessary. NULL: out of memory. */
struct pg_watch *pg_watch_of(PGconn *conn);
void pg_watch_attach(struct pg_watch *w, const struct txn_branch *b);
/* Detaches the branch, and frees the watch if the connection is closed. `w` may be NULL. */
void pg_watch_release(struct pg_watch *w);
/* Clears `in_snapshot`. Returns false, and may free the watch, if the connection is closed. */
bool pg_watch_leave_snapshot(struct pg_watch *w);

#endif
