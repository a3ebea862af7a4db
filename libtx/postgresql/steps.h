/* steps: direct PostgreSQL branches whose SQL the caller executes (libtx_step.h). */
#ifndef ASSENT_LIBTX_POSTGRESQL_STEPS_H
#define ASSENT_LIBTX_POSTGRESQL_STEPS_H

#include "libtx/postgresql/reply.h"
#include "libtx/txn/core/conn.h"

extern const struct conn_kind pg_conn_kind;
extern const struct snapshot_driver pg_snapshot_steps;

/* Adds the reply to the response, and returns whether it is a success. If `has_row`, a reply without one counts
 * as a lost connection, because the replies may be out of step. */
bool pg_steps_read(const struct conn_reply *reply, bool has_row, struct pg_response *r);

#endif
