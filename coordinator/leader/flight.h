/* flight: the memory of one transaction in flight: its branches, agents' work on them, and the callers that
 * wait for an answer. There may be a hundred thousand flights, so parts that a transaction with only direct
 * branches does not need are allocated on demand. */
#ifndef ASSENT_FLIGHT_H
#define ASSENT_FLIGHT_H

#include "coordinator/leader/leader_internal.h"

struct flight_waiter {
    struct reply_to to;
    uint8_t wait; /* enum wire_wait */
};

/* What the leader keeps for a branch of a flight, beside struct commit_branch. */
struct branch_work {
    /* `work.who` (owned here) is the address of the agent that holds the branch's connection. */
    struct work work;
    struct flight *flight;
    char *problem; /* the last error that an agent reported; may be NULL */
    char *proof;   /* from the branch's vote; may be NULL */
    uint8_t kind;  /* enum work_kind */
    /* A heuristic outcome was proposed for this branch. It is not proposed again until the work is resent. */
    bool noted;
};

/* Replaces the flight's branches by copies of `branches`. Direct branches and those with an early vote start as
 * BRANCH_VOTED_YES, the others as BRANCH_VOTING. */
void flight_set_branches(struct flight *f, const struct branch_ref *branches, size_t n);

/* Returns the address of the agent that holds a remote branch, or NULL if it is unknown. */
const char *flight_get_holder(const struct flight *f, const struct commit_branch *b);
/* Copies the address, which may be NULL or empty. Returns whether the holder is known now and was not before.
 */
bool flight_set_holder(struct flight *f, const struct commit_branch *b, const char *address);

/* Return the agents' work on the branch. If there is none, flight_get_work() creates it and flight_find_work()
 * returns NULL. Valid until the branches are replaced. */
struct branch_work *flight_get_work(struct flight *f, const struct commit_branch *b);
const struct branch_work *flight_find_work(const struct flight *f, const struct commit_branch *b);
/* Cancels the work on the branch. An agent that has received it may still do it. */
void flight_cancel(struct flight *f, const struct commit_branch *b);

/* Copies the proof that came with the branch's vote, and returns the copy. If there were several votes, the
 * first proof stays. Valid until the branches are replaced. */
const char *flight_keep_proof(struct flight *f, const struct commit_branch *b, const char *proof);

/* Frees *to and replaces it by a copy of the text, or by NULL. */
void flight_set_text(char **to, const char *text);

/* Adds a caller that must be answered later. If there are WAITER_LIMIT already, the oldest is dropped. */
void flight_wait(struct flight *f, const struct reply_to *to, uint8_t wait);
/* Keeps the first n waiting callers and removes the others. */
void flight_keep_waiters(struct flight *f, size_t n);

/* Frees everything that the flight owns, but not the flight. */
void flight_release(struct flight *f);

#endif
