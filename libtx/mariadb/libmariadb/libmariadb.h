/* libmariadb: direct branches on the application's libmariadb connections. libtx_mariadb.h has the public
 * functions. */
#ifndef ASSENT_LIBTX_MARIADB_LIBMARIADB_H
#define ASSENT_LIBTX_MARIADB_LIBMARIADB_H

#include "libtx/libtx_mariadb.h"

/* Returns TX_EINVAL if the connection is closed or busy, reconnects automatically, or leads to a server that is
 * too old. */
int mariadb_check_free(MYSQL *conn, struct tx_error *e);

#endif
