/* cancel: keeps the login data, and sends KILL QUERY. */
#include "libtx/mariadb/libmariadb/cancel.h"

#include <stdlib.h>

#include "libtx/mariadb/libmariadb/query.h"
#include "libtx/shared/util/standard_fds.h"

struct mariadb_cancel {
    MYSQL *login;                 /* never connected */
    struct mariadb_origin origin; /* without `identity` */
};

struct mariadb_cancel *mariadb_cancel_new(MYSQL *conn, const struct mariadb_origin *origin)
{
    struct mariadb_cancel *c = malloc(sizeof *c);
    MYSQL *login = c != NULL ? mysql_init(NULL) : NULL;

    if (login == NULL) {
        free(c);
        return NULL;
    }
    *c = (struct mariadb_cancel){login, *origin};
    c->origin.identity = NULL;
    mariadb_copy_options(login, conn, origin->tls);
    (void)mysql_options(login, MARIADB_OPT_HOST, conn->host);
    (void)mysql_options(login, MARIADB_OPT_PORT, &conn->port);
    (void)mysql_options(login, MARIADB_OPT_UNIXSOCKET, conn->unix_socket);
    (void)mysql_options(login, MARIADB_OPT_USER, conn->user);
    (void)mysql_options(login, MARIADB_OPT_PASSWORD, conn->passwd);
    return c;
}

/* Returns false if the new connection leads to another server, where the same numbers mean another session and
 * statement. */
static bool cancel_kill(MYSQL *conn, const struct mariadb_origin *origin, uint64_t statement)
{
    char sql[MARIADB_CANCEL_SQL_SIZE];
    struct mariadb_query q;

    mariadb_query_run(&q, conn, origin->dialect, "SELECT " MARIADB_STAMP " LIMIT 1");
    if (!q.reply.rows || strtoull(q.reply.column[0], NULL, 10) != origin->stamp)
        return false;
    mariadb_cancel_sql(origin->dialect, origin->thread, statement, sql);
    mariadb_query_run(&q, conn, origin->dialect, sql);
    return true;
}

bool mariadb_cancel_send(struct mariadb_cancel *c, uint64_t statement)
{
    static const unsigned seconds = 3;
    const struct st_mysql_options *to = &c->login->options;
    MYSQL *conn = mysql_init(NULL);
    bool is_sent = false;

    if (conn == NULL)
        return false;
    mariadb_copy_options(conn, c->login, c->origin.tls);
    (void)mysql_options(conn, MYSQL_OPT_READ_TIMEOUT, &seconds);
    standard_fds_reserve();
    if (mysql_real_connect(conn, to->host, to->user, to->password, NULL, to->port, to->unix_socket, 0) != NULL)
        is_sent = cancel_kill(conn, &c->origin, statement);
    mysql_close(conn);
    return is_sent;
}

void mariadb_cancel_free(void *cancel)
{
    struct mariadb_cancel *c = cancel;

    if (c != NULL)
        mysql_close(c->login);
    free(c);
}
