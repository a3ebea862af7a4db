/* reconnect: resets a PGconn within a deadline. */
#include "libtx/postgresql/libpq/reconnect.h"

#include <string.h>

#include "libtx/postgresql/libpq/socket.h"
#include "libtx/postgresql/reply.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"

int pg_reconnect(PGconn *conn, uint64_t deadline_ms, struct tx_error *e)
{
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    PQconninfoOption *options = PQconninfo(conn);
    bool has_limit = false;
    char why[200];

    for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
        has_limit |= strcmp(o->keyword, "connect_timeout") == 0 && o->val != NULL;
    PQconninfoFree(options);
    standard_fds_reserve();
    if (has_limit) {
        PQreset(conn); /* only this call goes on to the next host after that time */
    } else if (PQresetStart(conn)) {
        for (; status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED; status = PQresetPoll(conn))
            pg_await_socket(conn, status == PGRES_POLLING_WRITING, deadline_ms);
    }
    if (PQstatus(conn) == CONNECTION_OK)
        return TX_OK;
    pg_first_line(why, sizeof why, PQerrorMessage(conn));
    return err_set(e, TX_EUNREACHABLE, "cannot connect: %s", why);
}
