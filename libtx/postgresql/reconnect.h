/* reconnect: opens a lost connection again for txn_run(), with the settings and prepared statements of its old
 * session. Without those, the next statement could write into another schema, or as another role. */
#ifndef ASSENT_LIBTX_POSTGRESQL_RECONNECT_H
#define ASSENT_LIBTX_POSTGRESQL_RECONNECT_H

#include "libtx/libtx.h"
#include "libtx/postgresql/txn_state.h"

/* Reads the session's state if it may have changed. Does nothing unless the connection is idle. */
void pg_save_session(struct pg_watch *w);
/* TX_EUNREACHABLE: the connection is still lost. TX_EREFUSED: so it is, because its settings cannot be
 * restored. */
int pg_reconnect(struct pg_watch *w, struct tx_error *e);

#endif
