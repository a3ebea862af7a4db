/* query: executes a statement or script (script.h) on a MYSQL without blocking.
 *
 * It sends the statement with mysql_send_query(), and watches the socket until something arrives. Then it reads
 * the whole answer at once. This works only if the answer is a single packet or a single short row, which the
 * server sends together. So a statement must not return rows and then continue to work: the library may already
 * have read ahead, and the socket would not show that. That rules out multi-statements, so a script's
 * requests go one by one.
 */
#ifndef ASSENT_LIBTX_MARIADB_QUERY_H
#define ASSENT_LIBTX_MARIADB_QUERY_H

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include "libtx/mariadb/libmariadb/weak_symbols.h"
#include "libtx/mariadb/reply.h"
#include "libtx/mariadb/script.h"

struct expiry_timer;

struct mariadb_query {
    MYSQL *conn; /* borrowed */
    struct mariadb_script script;
    struct mariadb_reply reply;
    bool is_overdue; /* the deadline has cut an answer short */
};

/* Sends the statement. `dialect` is as for mariadb_script_init(). mariadb_query_step() reports errors. */
void mariadb_query_start(struct mariadb_query *q, MYSQL *conn, const struct mariadb_dialect *dialect,
                         const char *sql);
/* Returns true when the query is over: then q->reply is complete and the connection is free. If only a part
 * of an answer arrives, it blocks until the deadline and returns false. The caller must then give up. */
bool mariadb_query_step(struct mariadb_query *q, struct expiry_timer *timer, uint64_t deadline_ms);
/* Returns the socket and events to poll before the next mariadb_query_step(). */
void mariadb_query_wants(const struct mariadb_query *q, struct pollfd *fd);
/* Gives up on the query and breaks the connection, because a late answer could be mistaken for that of the next
 * query. Afterwards the state is the same as when mariadb_query_step() has returned true. */
void mariadb_query_abandon(struct mariadb_query *q);

/* Sends the statement and waits for the answer. */
void mariadb_query_run(struct mariadb_query *q, MYSQL *conn, const struct mariadb_dialect *dialect,
                       const char *sql);

/* Ends the session without a message to the server. The application's next call on the connection fails. */
void mariadb_break(MYSQL *conn);
/* Like mariadb_break(), and lets the handle notice the loss, so that a pool discards it. */
void mariadb_break_visibly(MYSQL *conn);

#endif
