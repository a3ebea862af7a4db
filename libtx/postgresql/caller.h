/* caller: direct PostgreSQL branches whose SQL the caller executes (libtx_step.h). */
#ifndef ASSENT_LIBTX_POSTGRESQL_CALLER_H
#define ASSENT_LIBTX_POSTGRESQL_CALLER_H

#include "libtx/txn/conn.h"

extern const struct conn_kind pg_conn_kind;

#endif
