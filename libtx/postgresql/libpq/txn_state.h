/* txn_state: what libtx knows about one of the application's libpq connections: what has become of its
 * enlisted transaction, and which server it leads to. A watch keeps both up to date. */
#ifndef ASSENT_LIBTX_POSTGRESQL_TXN_STATE_H
#define ASSENT_LIBTX_POSTGRESQL_TXN_STATE_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "libtx/postgresql/track.h"

/* The savepoints that the application has set in the present branch. A tag has no name, so libtx assumes that
 * RELEASE and ROLLBACK TO mean the latest one. They mean at least that one. */
struct pg_savepoints {
    int depth;
    int far_depth; /* this many of them precede the latest far write (txn.h); -1: the branch has seen none */
    unsigned n_far_writes; /* the transaction's count at the last tag */
    bool has_stranded;     /* a return to a savepoint has left a far write in place */
};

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
    bool has_copied;        /* the last command tag was that of a COPY */
    bool has_own_savepoint; /* the open request's savepoint is not the application's */
    struct pg_savepoints savepoints;
    struct pg_history history;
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
