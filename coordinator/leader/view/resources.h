/* view/resources: shows operators the resources, with the state of their agents. */
#ifndef ASSENT_LEADER_VIEW_RESOURCES_H
#define ASSENT_LEADER_VIEW_RESOURCES_H

#include "coordinator/leader/core/interface.h"

struct leader_resource {
    /* `agent` is NULL if no agent has reported this resource to the present leader. */
    const char *name, *kind, *settings, *agent, *address, *error;
    /* `listed` is true if the resource is in the ledger, `declared` if an operator added or altered it. */
    bool listed, declared;
    /* The agent took the settings from the registry (the ledger's resources) instead of using its own. */
    bool by_registry;
    /* When the resource was added and last altered, by the wall clock; altered_ms is 0 if it never was. */
    uint64_t added_ms, altered_ms;
    bool alive, up;
    /* It is a broker that is not drained, no instance runs, and no known branch waits for it. That is no fault.
     */
    bool is_idle;
    enum drain_state drain; /* with DRAIN_DONE the resource is not up, and has no error */
    bool is_silent; /* the agent is alive, but has missed its last messages; the resource is not up then */
    /* How many live agents serve the resource; `agent` is the one that gets its tasks first. */
    uint32_t agents;
    /* The branches in doubt that the leader knows of. Unless the resource is up, there may be more. */
    uint32_t in_doubt;
    /* The age of the oldest branch in doubt, and the time since the agent's last message. */
    uint64_t oldest_ms, heard_ms;
    /* Progress of the running recovery, see struct wire_resource. All 0 unless the resource is up. */
    uint32_t found, resolved, rate;
    /* Branches that agents must prepare or finish, and have not reported on. */
    size_t unfinished;
    /* Why an agent that offers this resource may not serve it; NULL if there is no such agent. */
    const char *denied;
    const char *lacks;       /* why its server is not trusted to have all commits (lineage.h); may be NULL */
    bool is_loss_unproven;   /* see lineage_is_unproven() */
    bool is_witness_stalled; /* see leader_why_witness_stalls() */
};

void leader_each_resource(struct leader *ld, uint64_t now,
                          bool (*f)(void *arg, const struct leader_resource *r), void *arg);
/* Like leader_each_resource(), but only for the resources in the ledger. It does not walk the transactions, so
 * `unfinished` is not valid, and the branches in doubt are those of the last leader_count_doubts(). */
void leader_each_listed_resource(struct leader *ld, uint64_t now,
                                 bool (*f)(void *arg, const struct leader_resource *r), void *arg);

/* Calls f with the name of each live agent that serves the resource or tries to. For a broker it stops
 * at ASKED_INSTANCE_LIMIT. */
void leader_each_agent(struct leader *ld, uint64_t now, const char *resource,
                       void (*f)(void *arg, const char *agent), void *arg);

#endif
