/* reconnect: notices a handle's loss, and has libmariadb connect it again. */
#include "libtx/mariadb/libmariadb/reconnect.h"

#include <poll.h>

#include "libtx/mariadb/libmariadb/library.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"

/* Looks at the socket too, because the handle does not notice mariadb_break() before its next call. */
bool mariadb_is_gone(MYSQL *conn)
{
    struct pollfd fd = {.events = POLLRDHUP};

    if (!mariadb_has_connected(conn))
        return false;
    fd.fd = mysql_get_socket(conn);
    return fd.fd < 0 || poll(&fd, 1, 0) > 0;
}

/* The library reconnects only with MYSQL_OPT_RECONNECT, and outside a transaction. */
int mariadb_reconnect_handle(MYSQL *conn, struct tx_error *e)
{
    my_bool was_on = 0, on = 1, autocommits = (conn->server_status & SERVER_STATUS_AUTOCOMMIT) != 0, has_failed;

    (void)mysql_get_optionv(conn, MYSQL_OPT_RECONNECT, &was_on);
    (void)mysql_options(conn, MYSQL_OPT_RECONNECT, &on);
    conn->server_status &= ~(unsigned)SERVER_STATUS_IN_TRANS;
    standard_fds_reserve();
    has_failed = mariadb_reconnect(conn);
    (void)mysql_options(conn, MYSQL_OPT_RECONNECT, &was_on);
    if (has_failed || mysql_autocommit(conn, autocommits) != 0)
        return err_set(e, TX_EUNREACHABLE, "cannot connect: %u %s", mysql_errno(conn), mysql_error(conn));
    return TX_OK;
}
