/* library: see library.h. */
#include "libtx/mariadb/library.h"

#include "libtx/mariadb/weak_symbols.h"
#include "libtx/shared/util/err.h"

#define REMEDY "link with libmariadb instead, which also talks to MySQL, or use libtx_step.h with TX_MYSQL"

int mariadb_check_library(const MYSQL *conn, struct tx_error *e)
{
    (void)conn;
    if (mysql_send_query == NULL)
        return err_set(e, TX_EINVAL, "the program is not linked with libmariadb");
    if (mariadb_connection == NULL)
        return err_set(e, TX_EINVAL, "the program is linked with libmysqlclient; " REMEDY);
    return TX_OK;
}
