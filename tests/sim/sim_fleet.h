/* sim_fleet: the agents of the resources. The seed gives each resource one to three, and each of them a weight.
 * Besides crashing and freezing like any process, an agent can be stopped in order, or lose its server. */
#ifndef ASSENT_SIM_FLEET_H
#define ASSENT_SIM_FLEET_H

#include "tests/sim/sim_server.h"

enum fleet_loss { LOSS_DEATH, LOSS_FREEZE, LOSS_OUTAGE, LOSS_COUNT };

/* Draws the number of agents for each resource, and their weights. */
void fleet_draw(void);
unsigned fleet_size(unsigned server);
/* Returns the slot of the resource's agent number `index`, from 0. */
struct proc *fleet_agent(unsigned server, unsigned index);
unsigned fleet_server(const struct proc *agent);
unsigned fleet_weight(const struct proc *agent);
/* Returns false for an agent's slot that this seed does not use, or whose agent is lost for good. */
bool fleet_is_wanted(const struct proc *p);

/* Stops a running agent as SIGTERM does. It exits by itself. */
void fleet_stop(struct proc *agent);
/* Cuts the agent off from its server for a while. The outage outlasts a restart. */
void fleet_begin_outage(struct proc *agent, uint64_t duration_us);
bool fleet_has_outage(const struct proc *p);
/* Takes an agent out of service without warning. A dead one stays down until somebody starts it. */
void fleet_lose(struct proc *agent, enum fleet_loss loss, uint64_t duration_us);
/* Loses some agents for good, but leaves each resource at least one. */
void fleet_lose_some(void);
/* Returns whether an agent that was told to stop should still exit. */
bool fleet_is_stopping(void);

/* Call this for an agent's request to its server. Counts it if another agent has worked on the branch, and
 * sometimes takes the agent out of service just then. */
void fleet_note_request(enum server_op op, const char *gid);

#endif
