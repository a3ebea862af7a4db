/* reconnect: opens a lost connection again for txn_run(), by default only if libtx has inspected its session
 * and can restore it.
 *
 * The server does not list a session's locks or temporary tables, and libmariadb does not report statements. So
 * libtx inspects a handle once, and reopens it only while nothing but txn_run() has used it since. */
#ifndef ASSENT_LIBTX_MARIADB_RECONNECT_H
#define ASSENT_LIBTX_MARIADB_RECONNECT_H

#include "libtx/libtx.h"
#include "libtx/mariadb/libmariadb/weak_symbols.h"
#include "libtx/shared/db/mariadb_dialect.h"

/* Inspects an idle session, and saves its isolation level, sql_mode and time zone. Only the first call counts.
 */
void mariadb_save_session(MYSQL *conn, const struct mariadb_dialect *d);
/* Call the first when txn_run() hands the connection back, and the second before it sends anything again. If
 * the application has sent a request in between, the connection is never reopened. */
void mariadb_mark_unused(MYSQL *conn);
void mariadb_check_unused(MYSQL *conn);
/* Returns whether libmariadb has opened the connection, and it is lost. `conn` may be NULL. */
bool mariadb_is_gone(MYSQL *conn);
/* After an error the connection stays lost. TX_EUNREACHABLE; TX_EREFUSED: `restores` is set, and the
 * state cannot be restored. */
int mariadb_reconnect_handle(MYSQL *conn, bool restores, struct tx_error *e);

#endif
