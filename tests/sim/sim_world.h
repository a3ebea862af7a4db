/* sim_world: the simulated processes and the functions that control them. See sim.h. */
#ifndef ASSENT_SIM_WORLD_H
#define ASSENT_SIM_WORLD_H

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/standing.h"
#include "tests/sim/sim.h"

struct call_run;
struct ledger;
struct replog_status;
struct txn;
struct tx_error;

void node_main(void *arg);
void agent_main(void *arg);
void app_main(void *arg);

/* Does what SIGTERM does to the agent. Call it in the agent's own loop; `arg` is its process. */
void agent_terminate(void *arg);
/* Notifies an agent that its outage has begun or ended. It notices at once if it is the caller. */
void agent_outage_changed(const struct proc *agent);
/* Makes a running agent connect anew. */
void agent_reconnect(const struct proc *agent);
/* Returns the verdict that the agent has on its server. */
enum standing agent_standing(const struct proc *agent);

void world_run_for(uint64_t duration_us);
/* Asks the leader, if there is one, to hand over to another node. */
void world_transfer(void);
/* Kills the process, and restarts it only after a call with `false`. */
void world_keep_down(struct proc *p, bool is_down);
/* Makes the process crash within a few steps and restart at once. */
void world_stumble(struct proc *p);
/* Returns this seed's election timeout. A short one causes competing candidates. */
unsigned world_election_ms(void);

/* Returns the addresses of all coordinator slots, separated by commas. */
const char *world_coordinators(void);

/* Returns a node that leads, or NULL. */
struct proc *world_leader(void);
/* Returns whether no node is being added or removed. */
bool world_is_stable(void);
bool world_is_member(unsigned place);
/* Begins to remove the node, wipe it, and add it again under its number. The group must be stable. */
void world_rejoin(unsigned place);

/* A slot for a coordinator. Its node gets a new id after each wipe, unless it rejoins. */
struct place {
    uint64_t id;
    bool founds;
    bool is_copy;     /* the node runs on a saved directory */
    bool is_rejoined; /* its number has belonged to another directory */
};
extern struct place places[SIM_NODES];

/* sim_node. These return false or NULL for a node that is down. */
bool node_leads(const struct proc *p);
const struct ledger *node_ledger(const struct proc *p);
/* Outside of the node's own loop, use these only to read. */
struct leader *node_leader(const struct proc *p);
/* A leader_done_cb for an operator who does not wait. */
void node_ignore_result(void *arg, int rc, enum verdict verdict);
void node_get_status(const struct proc *p, struct replog_status *out);
uint64_t node_now_ms(const struct proc *p);
/* Returns the node's applied index, or 0 if it is down. */
uint64_t node_applied(const struct proc *p);
/*
 * Asks the leader to add or remove a node. `replaces` is the id of the node to replace, or 0. node_change_rc is
 * 1 while the newest change is in progress, and then holds its result.
 */
void node_change(struct proc *leader, bool add, unsigned place, uint64_t replaces);
void node_transfer(struct proc *leader);
void node_resolve(struct proc *leader);
/* Proposes a conflicting verdict, as an uninformed leader or recovery might. */
void node_propose_late(struct proc *leader);
void node_propose_empty(struct proc *leader, unsigned entries);
/* Returns whether the leader counts node `id` as a member. With `voter`, the node must also have a vote. */
bool node_has_member(const struct proc *leader, uint64_t id, bool voter);
extern int node_change_rc;

/* sim_app */
bool app_finished(const struct proc *p);
/* Starts a handler for the request, unless the application is down, starting or stopping. */
void app_receive(struct proc *p, struct call_run *run);
/* Logs, counts and checks the result with which a transaction has ended. */
void app_report(const struct txn *t, int code, const char *what, const struct tx_error *e);

/* sim_check */
/* Returns NULL if everything has finished, or else a description of what has not. */
const char *check_rest(const struct ledger *leader);
void check_applied(uint64_t index, uint64_t digest);

#endif
