/* reconnect: opens a lost connection again for txn_run(), with the settings and prepared statements of its old
 * session.
 *
 * libtx does not see every change of a setting, such as set_config(). An outdated search_path or role would
 * write into another tenant's tables. So it refuses a session that has set one of those, or that is known to
 * change its settings.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_RECONNECT_H
#define ASSENT_LIBTX_POSTGRESQL_RECONNECT_H

#include "libtx/libtx.h"
#include "libtx/postgresql/txn_state.h"

/* Reads the session's state if it may have changed. Does nothing unless the connection is idle. */
void pg_save_session(struct pg_watch *w);
/* After an error the connection stays lost. TX_EUNREACHABLE; TX_EREFUSED: its settings cannot be restored. */
int pg_reconnect(struct pg_watch *w, struct tx_error *e);

#endif
