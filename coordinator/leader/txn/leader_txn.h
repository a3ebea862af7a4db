/* leader_txn: the parts of one transaction: its branches, their tasks, and the requests that wait for an
 * answer. There may be a hundred thousand transactions, so parts that a transaction with only direct branches
 * does not need are allocated on demand. No function here frees the transaction.
 */
#ifndef ASSENT_LEADER_TXN_LEADER_TXN_H
#define ASSENT_LEADER_TXN_LEADER_TXN_H

#include "coordinator/leader/core/state.h"

struct leader_txn_waiter {
    struct reply_to to;
    uint8_t wait; /* enum wire_wait */
};

/* What the leader keeps for a branch of a transaction, beside struct commit_branch. */
struct branch_task {
    /* `task.who` (owned here) is the address of the agent that has the branch's connection. */
    struct task task;
    struct leader_txn *leader_txn;
    char *problem;  /* the last error that an agent reported; may be NULL */
    char *evidence; /* from the branch's vote; may be NULL */
    /* For a joined branch, see struct branch_ref. They may be NULL. */
    char *service, *owner;
    /* When a hazard that lacks only a proof begins to count; 0: no agent has reported one. */
    uint64_t hazard_due_ms;
    uint8_t kind; /* enum task_kind */
    /* A heuristic outcome was proposed for this branch. It is not proposed again until the task is resent. */
    bool noted;
};

/* Replaces the transaction's branches by copies of `branches`. Direct branches and those with an early vote
 * start as BRANCH_VOTED_YES, the others as BRANCH_VOTING. */
void leader_txn_set_branches(struct leader_txn *t, const struct branch_ref *branches, size_t n);

/* Returns the address of the agent that owns a remote branch, or NULL if it is unknown. */
const char *leader_txn_get_owning_agent(const struct leader_txn *t, const struct commit_branch *b);
/* Returns the service that made a joined branch, or NULL if it is unknown. */
const char *leader_txn_get_service(const struct leader_txn *t, const struct commit_branch *b);
/* Copies the address, which may be NULL or empty. Returns whether the agent is known now and was not before. */
bool leader_txn_set_owning_agent(struct leader_txn *t, const struct commit_branch *b, const char *address);

/* Return the branch's task. If there is none, leader_txn_get_task() creates it and leader_txn_find_task()
 * returns NULL. Valid until the branches are replaced. */
struct branch_task *leader_txn_get_task(struct leader_txn *t, const struct commit_branch *b);
const struct branch_task *leader_txn_find_task(const struct leader_txn *t, const struct commit_branch *b);
/* Cancels the branch's task. An agent that has received it may still do it. */
void leader_txn_cancel_task(struct leader_txn *t, const struct commit_branch *b);

/* Copies the evidence that came with the branch's vote, and returns the copy. If there were several votes, the
 * first evidence stays. Valid until the branches are replaced. */
const char *leader_txn_keep_evidence(struct leader_txn *t, const struct commit_branch *b, const char *evidence);

/* Frees *to and replaces it by a copy of the text, or by NULL. */
void leader_txn_set_text(char **to, const char *text);

/* Adds a request that must be answered later. If there are WAITER_LIMIT already, the oldest is dropped. */
void leader_txn_add_waiter(struct leader_txn *t, const struct reply_to *to, uint8_t wait);
/* Keeps the first n waiting requests and removes the others. */
void leader_txn_keep_waiters(struct leader_txn *t, size_t n);

/* Frees everything that the transaction owns. */
void leader_txn_release(struct leader_txn *t);

#endif
