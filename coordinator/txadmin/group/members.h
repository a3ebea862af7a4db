/* members: what the running group reports, and whether this machine reaches the ports of the others. */
#ifndef ASSENT_TXADMIN_GROUP_MEMBERS_H
#define ASSENT_TXADMIN_GROUP_MEMBERS_H

#include "coordinator/txadmin/group/machines.h"

/* The leader's answers. A zeroed struct is empty. */
struct members {
    cJSON *nodes, *keys, *resources;
};

enum members_task { MEMBERS_INVITING, MEMBERS_JOINING, MEMBERS_REPLACING };

/* Replaces the answers with new ones. Release them also after an error. */
enum exit_status members_fetch(struct members *g, const struct arguments *a);
void members_release(struct members *g);
/* Returns the leader's entry for the node, or NULL if it is no member. */
const cJSON *members_find_node(const struct members *g, uint64_t node_id);
/* Finds the key nodeN that best fits the node, perhaps by chance. Returns N, or `node_id` if none fits. */
unsigned members_match_key(const struct members *g, uint64_t node_id);
/* Returns the number of the node's machine. It differs from the node's own after --replace. */
unsigned members_machine_of(const struct members *g, uint64_t node_id);
/* Whether the key of the machine's coordinator is revoked. */
bool members_is_retired(const struct members *g, unsigned number);
/* Returns another machine with valid keys that would draw the same node numbers as this one, or 0. */
unsigned members_find_rival(const struct members *g, unsigned number);
/* Rewrites the list as this machine and the members. Other machines stay only to fill the list up to its old
 * length, and only while their keys are valid. */
void members_update_machines(const struct members *g, struct machines *m);
/* Returns NULL if the coordinator gives no status. The caller frees it. */
cJSON *members_ask_status(const struct arguments *a, const char *address);
/* These read a status, which may be NULL. An empty node has never been in a group. */
bool members_is_empty(const cJSON *status);
bool members_knows_leader(const cJSON *status);
/* Returns the leader's entry for the machine's node, or NULL if it has no vote. */
const cJSON *members_find_voter(const struct members *g, uint64_t number);
/* Returns the number of the trusted coordinator that runs at this address, or 0. Sets *is_empty if it has never
 * been in a group. */
unsigned members_identify(const struct arguments *a, const char *address, bool *is_empty);
/* Returns true if a connection to this address succeeds, whichever program listens there. */
bool members_is_open(const char *address);
/* Returns another machine whose coordinator's port accepts a connection, or NULL. */
const struct machine *members_find_running(const struct machines *m);

/* Fails if a running machine has a closed port. Writes the hosts that have not joined yet to `missing`.
 * A replacement checks only the voters, because it adds no other machine. */
int members_check_ports(const struct members *g, const struct machines *m, const struct arguments *a,
                        enum members_task task, char missing[MACHINE_LIST_SIZE], struct tx_error *e);
/* Warns if the group has two voters, or a member that is down or is none of the machines. A folder's list may
 * be old, so a live member that it lacks gets no advice to remove it. */
void members_warn(const struct members *g, const struct machines *m, enum members_task task);

#endif
