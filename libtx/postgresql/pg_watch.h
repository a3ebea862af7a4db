/* pg_watch: what libtx knows about one of the application's libpq connections: the transaction in which it is
 * enlisted, what has happened to that transaction (pg_track.h), and the server (pg_system.h). A watch lives as
 * long as its connection.
 *
 * libpq calls an event procedure for each result that it returns, and when the connection is closed or reset
 * (PostgreSQL 15 manual, libpq, "Event System"). A procedure cannot be unregistered.
 *
 * Threads: a watch belongs to the thread that uses the connection. A transaction releases it as soon as it is
 * over, because another thread may use the connection before the transaction is freed.
 */
#ifndef LIBTX_PG_WATCH_H
#define LIBTX_PG_WATCH_H

#include "libtx/postgresql/pg_system.h"
#include "libtx/postgresql/pg_track.h"
#include "libtx/txn/branch.h"

/* The connection's session, for deadlock detection. It never changes until the connection is reset. */
struct pg_session {
    bool is_known;
    bool is_pooled; /* a pooler has given libpq a pid of its own */
    int64_t start;  /* as in struct pg_backend; 0: the role may not read it */
};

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
void pg_watch_hold(struct pg_watch *w, const struct txn_branch *b);
/* Detaches the branch, and frees the watch if the connection is closed. `w` may be NULL. */
void pg_watch_release(struct pg_watch *w);
/* Clears `in_snapshot`. Returns false, and may free the watch, if the connection is closed. */
bool pg_watch_leave_snapshot(struct pg_watch *w);

#endif
