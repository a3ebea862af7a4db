/* query: executes one string of SQL on a PGconn without blocking. It leaves the connection as it found it:
 * all results are read, and blocking mode and notice receiver are restored. */
#ifndef ASSENT_LIBTX_POSTGRESQL_QUERY_H
#define ASSENT_LIBTX_POSTGRESQL_QUERY_H

#include <libpq-fe.h>
#include <poll.h>
#include <stdbool.h>
#include <stddef.h>

#include "libtx/postgresql/reply.h"
#include "libtx/postgresql/sql.h"

struct pg_query {
    PGconn *conn; /* borrowed; NULL: idle */
    bool was_nonblocking, unsent;
    bool just_sent;            /* the first step skips reading, because there cannot be an answer yet */
    PQnoticeReceiver receiver; /* the notice receiver to restore; NULL: it was not replaced */
    struct pg_response reply;
};

/* Sends the SQL. pg_query_step() reports errors. */
void pg_query_start(struct pg_query *q, PGconn *conn, const char *sql);
/* Sends the command as one string. */
void pg_query_start_command(struct pg_query *q, PGconn *conn, const char *prefix, const struct pg_command *c);
/* Returns true when the query is over: then q->reply is complete and the connection is free. */
bool pg_query_step(struct pg_query *q);
/* Returns the socket and events to poll before the next pg_query_step(), for at most DRIVER_REREAD_MS. */
void pg_query_wants(const struct pg_query *q, struct pollfd *fd);
/* Gives up on the query and breaks the connection, because a late answer could be mistaken for that of the next
 * query. Afterwards the state is the same as when pg_query_step() has returned true. */
void pg_query_abandon(struct pg_query *q);

/* Returns whether the notice says that the server has stopped waiting for its synchronous standby. */
bool pg_is_ended_wait(const PGresult *notice);

#endif
