/* resources: which agents serve which resource. A struct agent_resource, an "agent's resource", links one agent
 * to one resource. A resource lists its agents in the order in which they connected. */
#ifndef ASSENT_LEADER_CORE_RESOURCES_H
#define ASSENT_LEADER_CORE_RESOURCES_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part resources_part;

/* Returns the leader's state for the resource, or NULL. */
struct served_resource *resources_find(const struct leader *ld, const char *name);
/* Returns the leader's state for the resource, and creates it if necessary. */
struct served_resource *resources_get(struct leader *ld, const char *resource);
/* Returns zeroed memory for a part's state of this resource. It is freed with the resource. */
void *resources_attach(struct served_resource *s, size_t size);
/* Returns the live agent that connected first, whatever its state; NULL if no live agent has opened the
 * resource as the right kind. Agents that listen for statements come first. */
struct agent_resource *resources_oldest_agent(const struct leader *ld, const struct served_resource *s);
/* Returns the resource's "first agent": the oldest of those in the best state (balance.h), or NULL as above.
 * For a service it is the oldest of all, because the leader cannot know which process owns a branch. */
const struct agent_resource *resources_first_agent(const struct leader *ld, const char *resource);
struct agent_resource *resources_first_agent_of(const struct leader *ld, const struct served_resource *s);
/* Returns NULL if the agent does not serve the resource. */
struct agent_resource *resources_find_at_agent(const struct known_agent *a, const char *resource);
bool resources_is_service(const struct agent_resource *ar);
/* Returns when the resource's branches commit, by its kind in the registry. */
enum commit_order resources_commit_order(const struct leader *ld, const char *resource);
/* Proposes to add the resource to the ledger, or to change its kind, unless that is under way. */
void resources_register(struct leader *ld, struct served_resource *s, const char *kind);
/* Returns whether the agent's server has passed a check (lineage.h), and no agent has reconnected since. A
 * check counts only for the agent that ran it, because agents may reach different servers. */
bool resources_is_checked(const struct agent_resource *ar);
/* Likewise, for the check with this number or a later one. */
bool resources_has_passed(const struct agent_resource *ar, uint64_t check);
/* Returns what is wrong with the resource at this agent, or NULL. */
const char *resources_error(const struct agent_resource *ar);

/* Links the agent to each resource in its list that its key permits, and removes its other links. An empty
 * list changes nothing. */
void resources_take_list(struct leader *ld, struct known_agent *a, const struct sender *sender,
                         const struct wire_pull *m);
/* An agent gets no tasks for a resource that it has opened as another kind than the registered one, because
 * that could mix up the branches of two resources. If the agent has only corrected "mariadb" to "mysql" or the
 * reverse, this registers the new kind. */
void resources_correct_kinds(struct leader *ld, const struct known_agent *a);
/* Makes the agent the youngest for all its resources. Call it when the agent was gone, so that the one that
 * took its place stays the first. */
void resources_move_agent_last(struct known_agent *a);
void resources_forget_agent(struct known_agent *a);

void resources_added(struct leader *ld, const char *name);
/* An operator has declared or altered the resource. Sends the settings to the agents that need them. */
void resources_changed(struct leader *ld, const char *name);
/* Asks the resource's agents to send their lists of resources again. */
void resources_removed(struct leader *ld, const char *name);

/* Agents are sent the definition (kind and settings) of their resources from the registry, the ledger's table
 * of resources. The leader also checks that they have opened each resource as that kind. */

bool resources_definitions_due(const struct known_agent *a);
/* Puts the definitions that the agent must be sent into `out`, and returns how many there are. If
 * the message is lost, they are due again when the agent next sends its resources. */
size_t resources_take_definitions(const struct leader *ld, struct known_agent *a,
                                  struct wire_definition out[RESOURCE_LIMIT]);

#endif
