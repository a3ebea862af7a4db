/* reconnect: opens a lost connection again for txn_run(), with the main settings of its old session. */
#ifndef ASSENT_LIBTX_MARIADB_RECONNECT_H
#define ASSENT_LIBTX_MARIADB_RECONNECT_H

#include "libtx/libtx.h"
#include "libtx/mariadb/weak_symbols.h"
#include "libtx/shared/db/mariadb_dialect.h"

/* Saves the isolation level, sql_mode and the time zone, once for each handle. */
void mariadb_save_session(MYSQL *conn, const struct mariadb_dialect *d);
/* Returns whether libmariadb has opened the connection, and it is lost. `conn` may be NULL. */
bool mariadb_is_gone(MYSQL *conn);
/* TX_EUNREACHABLE. */
int mariadb_reconnect_handle(MYSQL *conn, struct tx_error *e);

#endif
