/* caller: direct MariaDB branches whose SQL the caller executes with its own driver (libtx_step.h). */
#ifndef ASSENT_LIBTX_MARIADB_CALLER_H
#define ASSENT_LIBTX_MARIADB_CALLER_H

#include "libtx/txn/conn.h"

extern const struct conn_kind mariadb_conn_kind;

#endif
