/* open_branches: the open remote branches that agents have reported (wire_list.h).
 *
 * An agent repeats its list at least every second while it is not empty, so an entry can be that much out of
 * date. A new leader gets the lists when the agents connect. */
#ifndef ASSENT_LEADER_AGENTS_OPEN_BRANCHES_H
#define ASSENT_LEADER_AGENTS_OPEN_BRANCHES_H

#include "coordinator/leader/core/interface.h"

struct known_agent;
struct unprepared_branch;

/* An open branch, valid until the next call into the leader. */
struct unprepared_view {
    const struct known_agent *agent; /* the agent that has reported it */
    uint16_t number;
    uint64_t age_ms, heard_ms; /* the branch's age at its latest report, and the time of that report */
    const char *resource, *label;
};

extern const struct leader_part open_branches_part;

/* Replaces the agent's branches by those in the PULL, if that lists its resources. Call it after
 * resources_take_list(): branches in other resources are ignored. */
void open_branches_take(struct leader *ld, struct known_agent *a, const struct wire_pull *m);
void open_branches_forget(struct leader *ld, struct known_agent *a);
/* Return the transaction's first branch, and the one after `b`; NULL if there is none. */
const struct unprepared_branch *open_branches_of(const struct leader *ld, const struct txid *id);
const struct unprepared_branch *open_branches_next(const struct unprepared_branch *b);
struct unprepared_view open_branches_view(const struct unprepared_branch *b);
/* Calls f with the id of each transaction that has an open branch. */
void open_branches_each_txn(const struct leader *ld, void (*f)(void *arg, const struct txid *id), void *arg);
/* Returns the branches that the agent must roll back, valid until the next call. The list is empty if the
 * agent's branches were checked a moment ago. */
struct wire_list open_branches_abandoned(struct leader *ld, struct known_agent *a);
/* Writes to `why` why branches in some resource cannot be seen now. Returns false if all can. */
bool open_branches_find_unseen(const struct leader *ld, char why[TEXT_LIMIT + 1]);

#endif
