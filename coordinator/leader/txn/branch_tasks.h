/* branch_tasks: gives agents the tasks on a transaction's branches. A task that was queued recently is not
 * queued again. No function here frees a transaction. */
#ifndef ASSENT_LEADER_TXN_BRANCH_TASKS_H
#define ASSENT_LEADER_TXN_BRANCH_TASKS_H

#include "coordinator/leader/txn/leader_txn.h"

/* Asks for the votes that are missing. */
void branch_tasks_ask_votes(struct leader *ld, struct leader_txn *t);
/* Asks agents to resolve the branches that are not yet known to be prepared. */
void branch_tasks_inspect(struct leader *ld, struct leader_txn *t);
/* Queues the commit or rollback of each branch that agents may finish now. */
void branch_tasks_hand_out(struct leader *ld, struct leader_txn *t);
/* Does the same for one branch, if the transaction is decided. */
void branch_tasks_hand_out_one(struct leader *ld, struct leader_txn *t, struct commit_branch *b);
/* From now on, agents finish the direct branches, too. */
void branch_tasks_leave_to_agents(struct leader *ld, struct leader_txn *t);
/* Notes which agent owns a remote branch, unless that is known, and sends it the decision if there is one. The
 * log does not name these agents, so a new leader learns them this way. */
void branch_tasks_learn_agent(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                              const char *address);
/* Returns the resource of a branch that a commit at this place in the order must wait for, or NULL. An
 * operator's decision may not list all branches, so this also checks the ones that scans discovered later. */
const char *branch_tasks_awaited(const struct leader *ld, const struct leader_txn *t, enum commit_order order);

#endif
