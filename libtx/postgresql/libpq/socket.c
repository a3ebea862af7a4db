/* socket: polls and shuts down the socket below libpq, whose own calls have no deadline. */
#include "libtx/postgresql/libpq/socket.h"

#include <poll.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/shared/util/clock.h"
#include "libtx/txn/core/branch.h"

/* Like pg_await_socket(), but returns false after DRIVER_REREAD_MS or a signal. */
static bool pg_poll_socket(PGconn *conn, bool writes, uint64_t deadline_ms)
{
    struct pollfd fd = {PQsocket(conn), writes ? POLLOUT : POLLIN, 0};

    if (fd.fd < 0 || poll(&fd, 1, MIN(rpcs_poll_ms(deadline_ms), DRIVER_REREAD_MS)) > 0)
        return true;
    if (clock_now_ms() < deadline_ms)
        return false;
    (void)shutdown(fd.fd, SHUT_RDWR);
    return true;
}

void pg_await_socket(PGconn *conn, bool writes, uint64_t deadline_ms)
{
    while (!pg_poll_socket(conn, writes, deadline_ms))
        ;
}

void pg_await_result(PGconn *conn, uint64_t deadline_ms)
{
    while (PQconsumeInput(conn) && PQisBusy(conn))
        (void)pg_poll_socket(conn, PQflush(conn) == 1, deadline_ms);
}

void pg_notice_loss(PGconn *conn)
{
    struct pollfd fd = {PQsocket(conn), POLLRDHUP, 0};

    while (PQstatus(conn) == CONNECTION_OK && poll(&fd, 1, 0) > 0 && PQconsumeInput(conn))
        ;
}

void pg_break(PGconn *conn)
{
    (void)shutdown(PQsocket(conn), SHUT_RDWR);
    PQclear(PQexec(conn, ""));
    pg_notice_loss(conn);
}

void pg_read_end(PGconn *conn, int wait_ms)
{
    struct pollfd input = {.fd = PQsocket(conn), .events = POLLIN};

    if (PQtransactionStatus(conn) != PQTRANS_ACTIVE || PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        return;
    /* PQisBusy() parses the input. */
    if (PQconsumeInput(conn) && PQisBusy(conn) && poll(&input, 1, wait_ms) > 0 && PQconsumeInput(conn))
        (void)PQisBusy(conn);
}
