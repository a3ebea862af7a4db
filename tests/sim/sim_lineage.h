/* sim_lineage: for a while, an old copy answers for a resource. It differs from the server in one branch: that
 * is still prepared there, although it is committed and its record is dropped. Nobody may roll it back.
 * Sometimes only one agent is connected to the copy, while the others see the right server. This
 * fault is for agents without a gate; sim_primary.h has those for the others. */
#ifndef ASSENT_SIM_LINEAGE_H
#define ASSENT_SIM_LINEAGE_H

#include "tests/sim/sim_server.h"

/* Begins and ends the fault. In the calm phase it accepts servers, as an operator would. `leader` may be NULL.
 */
void sim_lineage_tick(struct proc *leader);
/* Returns the gid of the branch that only the old copy has prepared; NULL if this agent sees the right server.
 */
const char *sim_lineage_stale_gid(const struct proc *agent);
/* Fails the run if this rollback hits that branch. */
void sim_lineage_check_rollback(const struct proc *agent, const char *gid);

#endif
