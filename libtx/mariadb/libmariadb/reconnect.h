/* reconnect: opens a lost connection again for txn_run(). */
#ifndef ASSENT_LIBTX_MARIADB_RECONNECT_H
#define ASSENT_LIBTX_MARIADB_RECONNECT_H

#include <stdbool.h>

#include "libtx/libtx.h"
#include "libtx/mariadb/libmariadb/weak_symbols.h"

/* Returns whether libmariadb has opened the connection, and it is lost. `conn` may be NULL. */
bool mariadb_is_gone(MYSQL *conn);
/* After TX_EUNREACHABLE the connection stays lost. */
int mariadb_reconnect_handle(MYSQL *conn, struct tx_error *e);

#endif
