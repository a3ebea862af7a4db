/* reconnect: opens a lost connection again for txn_run(). */
#ifndef ASSENT_LIBTX_POSTGRESQL_RECONNECT_H
#define ASSENT_LIBTX_POSTGRESQL_RECONNECT_H

#include <libpq-fe.h>
#include <stdint.h>

#include "libtx/libtx.h"

/* Like PQreset(), but gives up at the deadline if the program has set no connect_timeout. After TX_EUNREACHABLE
 * the connection stays lost. */
int pg_reconnect(PGconn *conn, uint64_t deadline_ms, struct tx_error *e);

#endif
