/* mariadb_cancel: stops the waiting statement of a deadlock's victim. MariaDB has no cancel request, but lets
 * every user kill its own statements from a second connection. */
#include <inttypes.h>
#include <stdio.h>

#include "libtx/mariadb/mariadb_inside.h"

MYSQL *mariadb_copy_login(MYSQL *from, bool has_tls)
{
    MYSQL *login = mysql_init(NULL);

    if (login == NULL)
        return NULL;
    mariadb_copy_options(login, from, has_tls);
    (void)mysql_options(login, MARIADB_OPT_HOST, from->host);
    (void)mysql_options(login, MARIADB_OPT_PORT, &from->port);
    (void)mysql_options(login, MARIADB_OPT_UNIXSOCKET, from->unix_socket);
    (void)mysql_options(login, MARIADB_OPT_USER, from->user);
    (void)mysql_options(login, MARIADB_OPT_PASSWORD, from->passwd);
    return login;
}

/* Kills the statement if both its thread id and its query id match. So nothing happens if the statement is
 * over, or if the new connection leads to another server. */
static void cancel_send(MYSQL *conn, unsigned long thread, uint64_t statement)
{
    char sql[MARIADB_SQL_SIZE];
    int n = snprintf(sql, sizeof sql,
                     "IF EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = %lu"
                     " AND QUERY_ID = %" PRIu64 ") THEN KILL QUERY ID %" PRIu64 "; END IF",
                     thread, statement, statement);

    if (mysql_send_query(conn, sql, (unsigned long)n) == 0)
        (void)mysql_read_query_result(conn);
}

void mariadb_cancel_statement(void *link, uint64_t statement)
{
    static const unsigned seconds = 3;
    const struct mariadb_link *l = link;
    const struct st_mysql_options *to;
    MYSQL *conn = l->login != NULL ? mysql_init(NULL) : NULL;

    if (conn == NULL)
        return;
    to = &l->login->options;
    mariadb_copy_options(conn, l->login, l->origin.tls);
    (void)mysql_options(conn, MYSQL_OPT_READ_TIMEOUT, &seconds);
    if (mysql_real_connect(conn, to->host, to->user, to->password, NULL, to->port, to->unix_socket, 0) != NULL)
        cancel_send(conn, l->origin.thread, statement);
    mysql_close(conn);
}
