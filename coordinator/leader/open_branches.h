/* open_branches: the open remote branches that agents have reported (wire_list.h).
 *
 * An agent repeats its list every second while it is not empty, so an entry can be that much out of date. A new
 * leader gets the lists when the agents connect. */
#ifndef ASSENT_LEADER_OPEN_BRANCHES_H
#define ASSENT_LEADER_OPEN_BRANCHES_H

#include "coordinator/leader/leader_internal.h"

struct unprepared_branch {
    struct unprepared_txn *parent;
    const struct known_agent *agent;
    uint16_t number;
    uint64_t age_ms, heard_ms; /* the branch's age at its latest report, and the time of that report */
    char resource[NAME_LIMIT + 1], label[NAME_LIMIT + 1];
    struct unprepared_branch *prev, *next; /* links in parent.branches */
    struct unprepared_branch *next_of_agent;
};

struct unprepared_txn {
    struct txid id;
    struct unprepared_branch *branches;
    UT_hash_handle hh;
};

/* Replaces the agent's branches by those in the PULL, if that lists its resources. Call it after
 * resources_bind_agent(): branches in other resources are ignored. */
void open_branches_take(struct leader *ld, struct known_agent *a, const struct wire_pull *m);
void open_branches_forget(struct leader *ld, struct known_agent *a);
/* Returns the transaction's branches, linked by `next`; may be NULL. */
const struct unprepared_branch *open_branches_of(const struct leader *ld, const struct txid *id);
/* Returns the branches that the agent must roll back, valid until the next call. The list is empty if the
 * agent's branches were checked a moment ago. */
struct wire_list open_branches_abandoned(struct leader *ld, struct known_agent *a);
/* Writes to `why` why branches in some resource cannot be seen now. Returns false if all can. */
bool open_branches_find_unseen(const struct leader *ld, char why[TEXT_LIMIT + 1]);

#endif
