/* sim_primary: sends agents to the wrong servers (sim_hosts.h), and checks that they get no work there. */
#ifndef ASSENT_SIM_PRIMARY_H
#define ASSENT_SIM_PRIMARY_H

#include "tests/sim/sim_hosts.h"

/* In some seeds, plays a switchover and a misconfigured agent before the random faults begin. */
void sim_primary_rehearse(void);
/* Begins and ends the faults. In the calm phase it follows the alarms, as an operator would. `leader` may be
 * NULL. */
void sim_primary_tick(const struct proc *leader);
/* Sends the agent to a wrong server for so long. The operator does not step in sooner. */
void sim_primary_redirect(struct proc *agent, struct host *h, uint64_t duration_us);
/* Whether all running agents of the resource are back on the right server. */
bool sim_primary_is_repaired(unsigned server);
/* Returns NULL if every agent may work on the right server, or else what is wrong. */
const char *sim_primary_check_rest(void);

/* The driver calls these in the agent's loop. They may fail the run, or aim a fault at this moment. */

void sim_primary_note_up(void);
void sim_primary_note_open_gate(void);
void sim_primary_note_settle(const char *gid);
void sim_primary_note_rollback(const char *gid);

/* Notes that the leader presumes an abort without a check, because the resource has no position. */
void sim_primary_note_unchecked(const char *resource);

#endif
