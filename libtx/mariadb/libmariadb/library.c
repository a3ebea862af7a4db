/* library: detects a handle of Oracle's library, and a process that mixes the two libraries. */
#include "libtx/mariadb/libmariadb/library.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>

#include "libtx/mariadb/libmariadb/weak_symbols.h"
#include "libtx/shared/util/err.h"

#define REMEDY ". Link with libmariadb alone, which also talks to MySQL, or use libtx_step.h with TX_MYSQL"

static bool is_mixed;

/* If a process has both libraries, the first one provides every name that both have. */
static void detect_mixture(void)
{
    Dl_info common, own;

    is_mixed = dladdr((void *)mysql_get_server_version, &common) != 0 &&
               dladdr((void *)mariadb_connection, &own) != 0 && common.dli_fbase != own.dli_fbase;
}

/* A module that is linked with libmysqlclient gets that library's handles even if libmariadb comes first,
 * because the symbols have versions. No function of libmariadb may see such a handle, so this reads two fields.
 * The transport is the first member in both libraries. At the place of libmariadb's protocol_version, the other
 * handle has an aligned pointer or NULL. */
static int check_handle(const MYSQL *conn, struct tx_error *e)
{
    if (conn != NULL && conn->net.pvio == NULL && conn->protocol_version == PROTOCOL_VERSION &&
        conn->net.last_errno != 0)
        return err_set(e, TX_EINVAL, "the connection is closed: %s", conn->net.last_error);
    if (conn == NULL || conn->net.pvio == NULL)
        return err_set(e, TX_EINVAL, "the connection is closed");
    if (conn->protocol_version != PROTOCOL_VERSION)
        return err_set(e, TX_EINVAL, "the connection was not opened by libmariadb" REMEDY);
    return TX_OK;
}

static int check_process(struct tx_error *e)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    if (mysql_send_query == NULL)
        return err_set(e, TX_EINVAL, "the program is not linked with libmariadb" REMEDY);
    if (mariadb_connection == NULL)
        return err_set(e, TX_EINVAL, "the program is linked with libmysqlclient" REMEDY);
    pthread_once(&once, detect_mixture);
    if (is_mixed)
        return err_set(e, TX_EINVAL, "libmysqlclient hides libmariadb in this program" REMEDY);
    return TX_OK;
}

int mariadb_check_library(const MYSQL *conn, struct tx_error *e)
{
    return check_process(e) != TX_OK ? TX_EINVAL : check_handle(conn, e);
}

bool mariadb_has_connected(const MYSQL *conn)
{
    return check_process(NULL) == TX_OK && conn != NULL && conn->protocol_version == PROTOCOL_VERSION &&
           conn->host_info != NULL;
}
