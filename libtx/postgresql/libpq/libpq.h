/* libpq: direct branches on the application's libpq connections. libtx_pg.h has the public functions. */
#ifndef ASSENT_LIBTX_POSTGRESQL_LIBPQ_H
#define ASSENT_LIBTX_POSTGRESQL_LIBPQ_H

#include "libtx/libtx_pg.h"

/* Returns TX_EINVAL if the connection cannot take a statement now, or its server is too old. */
int pg_check_free(const PGconn *conn, struct tx_error *e);

#endif
