/* reconnect: opens a lost connection again for txn_run(), by default only if libtx has inspected its session
 * and can restore it.
 *
 * It restores the server's settings and the statements of PQprepare(). Any other state forbids the reconnect,
 * and so does a result that may have changed the state since the inspection (txn_state.h). No view lists custom
 * variables, so a session that is seen to change its settings is never reopened.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_RECONNECT_H
#define ASSENT_LIBTX_POSTGRESQL_RECONNECT_H

#include "libtx/libtx.h"
#include "libtx/postgresql/libpq/txn_state.h"

/* Inspects the session if it may have changed. Does nothing unless the connection is idle, and breaks it if the
 * server has not answered by the deadline. */
void pg_save_session(struct pg_watch *w, uint64_t deadline_ms);
/* After an error the connection stays lost. TX_EUNREACHABLE; TX_EREFUSED: `restores` is set, and the
 * state cannot be restored. */
int pg_reconnect(struct pg_watch *w, bool restores, uint64_t deadline_ms, struct tx_error *e);

#endif
