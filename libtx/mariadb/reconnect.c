/* reconnect: keeps a session's settings as an initial command of its handle, which libmariadb repeats. */
#include "libtx/mariadb/reconnect.h"

#include <poll.h>
#include <string.h>

#include "libtx/mariadb/library.h"
#include "libtx/shared/util/err.h"

#define SAVED_KEY "libtx.saved"

/* Leaves a value that the session has not changed to the new server. */
#define SAVE(name) "', " name " = ', IF(@@" name " = @@global." name ", '@@" name "', QUOTE(@@" name "))"
#define SAVE_SQL(isolation)                                                                            \
    "SELECT CONCAT('SET autocommit = @@autocommit', " SAVE(isolation) ", " SAVE("sql_mode") ", " SAVE( \
        "time_zone") ") LIMIT 1"

void mariadb_save_session(MYSQL *conn, const struct mariadb_dialect *d)
{
    const char *sql = d->has_compounds ? SAVE_SQL("tx_isolation") : SAVE_SQL("transaction_isolation");
    void *is_saved = NULL;
    MYSQL_RES *rows;
    MYSQL_ROW row;

    (void)mysql_get_optionv(conn, MARIADB_OPT_USERDATA, (void *)SAVED_KEY, &is_saved);
    if (is_saved != NULL || mysql_send_query(conn, sql, strlen(sql)) != 0 || mysql_read_query_result(conn) != 0)
        return;
    rows = mysql_store_result(conn);
    row = rows != NULL ? mysql_fetch_row(rows) : NULL;
    if (row != NULL && row[0] != NULL && mysql_options(conn, MYSQL_INIT_COMMAND, row[0]) == 0)
        (void)mysql_optionsv(conn, MARIADB_OPT_USERDATA, (void *)SAVED_KEY, (void *)conn);
    mysql_free_result(rows);
}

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
    has_failed = mariadb_reconnect(conn);
    (void)mysql_options(conn, MYSQL_OPT_RECONNECT, &was_on);
    if (has_failed || mysql_autocommit(conn, autocommits) != 0)
        return err_set(e, TX_EUNREACHABLE, "cannot connect: %u %s", mysql_errno(conn), mysql_error(conn));
    return TX_OK;
}
