/* sim_give_up: an operator mistakes an outage for a loss, gives up the resource's branches, and forgets their
 * transactions. The server then returns. Such a branch of a COMMIT must wait until the operator resolves it. */
#ifndef ASSENT_SIM_GIVE_UP_H
#define ASSENT_SIM_GIVE_UP_H

#include "coordinator/leader/leader.h"
#include "coordinator/ledger/ledger.h"
#include "tests/sim/sim_server.h"

/* `leader` may be NULL. */
void sim_give_up_tick(struct proc *leader);
/* Call it when a node has applied the record. */
void sim_give_up_note_record(const struct ledger *l, const struct record *r);
/* Fails the run if this rollback hits a prepared branch of a COMMIT that was given up. */
void sim_give_up_check_rollback(unsigned server, const char *gid);
/* Fails the run if the leader orders the commit of such a branch by itself. */
void sim_give_up_check_task(struct leader *ld, const struct wire_task *task);

#endif
