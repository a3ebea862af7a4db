/* cancel: stops a statement on the application's connection. MariaDB has no cancel request, but lets every user
 * kill its own statements from a second connection. */
#ifndef ASSENT_LIBTX_MARIADB_CANCEL_H
#define ASSENT_LIBTX_MARIADB_CANCEL_H

#include "libtx/mariadb/libmariadb/status.h"

struct mariadb_cancel;

/* Copies the address, account and options of `conn`, because mysql_change_user() and a reconnect free the
 * originals. NULL: out of memory. */
struct mariadb_cancel *mariadb_cancel_new(MYSQL *conn, const struct mariadb_origin *origin);
/* Kills the session's statement with this query id; 0 means any. Blocks. Any thread may call it.
 * Returns false if it could not get a working session on that server. */
bool mariadb_cancel_send(struct mariadb_cancel *c, uint64_t statement);
/* `cancel` may be NULL. */
void mariadb_cancel_free(void *cancel);

#endif
