/* library: checks which client library the program has. MariaDB's libmariadb and Oracle's libmysqlclient have
 * functions of the same names, but lay out a MYSQL differently. */
#ifndef ASSENT_LIBTX_MARIADB_LIBRARY_H
#define ASSENT_LIBTX_MARIADB_LIBRARY_H

#include <stdbool.h>

#include "libtx/libtx_mariadb.h"

/* Returns TX_EINVAL, with the remedy, unless libmariadb's functions and structures apply to `conn`. Also
 * refuses a handle that is NULL or not connected. Call it before any other use of the handle. */
int mariadb_check_library(const MYSQL *conn, struct tx_error *e);
/* Returns whether libmariadb has opened the handle's connection, which may be lost by now. */
bool mariadb_has_connected(const MYSQL *conn);

#endif
