/* socket: waits for a PGconn's socket, reads what is left on it, or breaks it. */
#ifndef ASSENT_LIBTX_POSTGRESQL_SOCKET_H
#define ASSENT_LIBTX_POSTGRESQL_SOCKET_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

/* Blocks until the socket is ready. At the deadline it shuts the socket down, so libpq's next call fails. */
void pg_await_socket(PGconn *conn, bool writes, uint64_t deadline_ms);
/* Blocks until PQgetResult() would not. Breaks the connection at the deadline. */
void pg_await_result(PGconn *conn, uint64_t deadline_ms);
/* Reads a closed socket to its end, so that PQstatus() shows the loss. After a failed write, libpq may stop
 * at the warning of a crashed server, and still call the connection good. */
void pg_notice_loss(PGconn *conn);
/* Ends the session of a connection that runs no query, so that PQstatus() shows the loss. */
void pg_break(PGconn *conn);
/* Reads the end of a reply whose results the application has taken, but not the NULL after them. It takes no
 * result, and waits for input at most once. `conn` may be NULL. */
void pg_read_end(PGconn *conn, int wait_ms);

#endif
