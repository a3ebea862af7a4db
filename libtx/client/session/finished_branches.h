/* finished_branches: the direct branches that this client has committed, in transactions whose other branches
 * are late. Without a report, an agent would find such a branch missing, and after a failover could not prove
 * its commit. Pure; the session's mutex protects it. */
#ifndef ASSENT_LIBTX_CLIENT_FINISHED_BRANCHES_H
#define ASSENT_LIBTX_CLIENT_FINISHED_BRANCHES_H

#include <stddef.h>

#include "libtx/shared/protocol/protocol.h"

enum { FINISHED_BRANCHES_LIMIT = 4096 };

struct finished_entry {
    struct finished_branch branch;
    uint64_t due_ms;
};

/* It starts zeroed. */
struct finished_branches {
    struct finished_entry *entries; /* owned; the oldest comes first */
    size_t n, capacity;
};

/* Frees the memory, and leaves an empty list. */
void finished_branches_release(struct finished_branches *all);
/* Adds a branch to report at `due_ms`. Beyond the limit, or without memory, leaves the branch to the agents. */
void finished_branches_add(struct finished_branches *all, struct finished_branch branch, uint64_t due_ms);
/* Removes a branch, or all of its transaction if its number is 0. */
void finished_branches_remove(struct finished_branches *all, struct finished_branch branch);
/* Returns when the next report is due, or UINT64_MAX. */
uint64_t finished_branches_due_ms(const struct finished_branches *all);
/* Copies the oldest branches, and returns their number. */
size_t finished_branches_copy(const struct finished_branches *all, struct finished_branch out[BRANCH_LIMIT]);

#endif
