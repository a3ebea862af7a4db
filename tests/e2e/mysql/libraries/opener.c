/* opener: see opener.h. */
#include "tests/e2e/mysql/libraries/opener.h"

#include <mysql.h>
#include <stdio.h>
#include <stdlib.h>

static void give_up(MYSQL *conn)
{
    fprintf(stderr, "%s\n", mysql_error(conn));
    exit(1);
}

void *opener_open(unsigned port)
{
    MYSQL *conn = mysql_init(NULL);

    if (port != 0 && mysql_real_connect(conn, "127.0.0.1", "app", "", "bank", port, NULL, 0) == NULL)
        give_up(conn);
    return conn;
}

void opener_use_and_close(void *conn)
{
    if (mysql_query(conn, "DO 1") != 0)
        give_up(conn);
    mysql_close(conn);
}
