/*
 * sim_caller: the simulated servers as a kind of connection for libtx_step.h (struct conn_kind). They know no
 * SQL, so a request's text is the number of an enum server_op. A reply has the evidence as its value, and an
 * error has the enum rm_outcome as its number. Like the real drivers, this one asks the agent to look up a lost
 * commit and to cancel a victim's statement.
 */
#ifndef ASSENT_SIM_CALLER_H
#define ASSENT_SIM_CALLER_H

#include "libtx/libtx_step.h"
#include "libtx/txn/core/branch.h"
#include "tests/sim/sim_server.h"

/* Returns the request that performs this operation on a direct branch. */
enum server_op sim_direct_op(enum branch_op op);
/* Like tx_conn_new(). */
tx_conn *sim_caller_new(const struct backend *backend, void *user);
/* Makes libtx treat the branch like one of MariaDB, which needs its session or a disconnect. */
void sim_caller_attach(struct txn_branch *b);

#endif
