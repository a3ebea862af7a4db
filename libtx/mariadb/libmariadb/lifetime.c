/* lifetime: keeps the statement that shows whether a handle still exists. */
#include "libtx/mariadb/libmariadb/lifetime.h"

#include <string.h>
#include <sys/stat.h>

static ino_t lifetime_find_inode(int socket)
{
    struct stat s;

    return fstat(socket, &s) == 0 && S_ISSOCK(s.st_mode) ? s.st_ino : 0;
}

bool mariadb_lifetime_start(struct mariadb_lifetime *l, MYSQL *conn)
{
    l->socket = mysql_get_socket(conn);
    l->inode = lifetime_find_inode(l->socket);
    l->statement = mysql_stmt_init(conn);
    return l->statement != NULL;
}

/* mysql_reset_connection() and mysql_change_user() detach statements too, but keep the socket. The statement's
 * error names the function. */
enum mariadb_handle_state mariadb_lifetime_check(const struct mariadb_lifetime *l)
{
    if (l->statement->mysql != NULL)
        return HANDLE_VALID;
    if (strstr(mysql_stmt_error(l->statement), "mysql_close") != NULL)
        return HANDLE_CLOSED;
    return lifetime_find_inode(l->socket) == l->inode ? HANDLE_VALID : HANDLE_UNKNOWN;
}

/* Hides a result that the application has not read, because mysql_stmt_close() would wait for its rows. */
void mariadb_lifetime_stop(struct mariadb_lifetime *l)
{
    MYSQL *conn = l->statement != NULL ? l->statement->mysql : NULL;
    enum mysql_status status = conn != NULL ? conn->status : MYSQL_STATUS_READY;

    if (conn != NULL)
        conn->status = MYSQL_STATUS_READY;
    if (l->statement != NULL)
        (void)mysql_stmt_close(l->statement);
    if (conn != NULL)
        conn->status = status;
    l->statement = NULL;
}
