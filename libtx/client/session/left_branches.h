/* left_branches: the branches in brokers that this client could not finish. ◆ Their transactions stay
 * unacknowledged, so that the ledger keeps the decision for whichever instance discovers the branch. Pure; the
 * session's mutex protects it. */
#ifndef ASSENT_LIBTX_CLIENT_LEFT_BRANCHES_H
#define ASSENT_LIBTX_CLIENT_LEFT_BRANCHES_H

#include <stddef.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"

struct left_branch {
    struct txid id;
    uint16_t number;
    char resource[NAME_LIMIT + 1];
    char identity[NAME_LIMIT + 1]; /* of the server that has prepared it; "": unknown */
    uint64_t due_ms;               /* only a scan that begins later shows that it is finished */
};

/* Returns whether a scan has shown that the branch is no longer prepared. */
typedef bool (*left_branch_test)(void *arg, const struct left_branch *b);

/* It starts zeroed. A transaction's branches are adjacent. */
struct left_branches {
    struct left_branch *items; /* owned */
    size_t n;
};

/* Adds all branches of one transaction. Adds none and returns false if the list is full or memory runs out. */
bool left_branches_add(struct left_branches *all, const struct left_branch *branches, size_t n);
/* Removes the branches that were due at `scan_ms` and are gone. Calls `on_finished` for each transaction that
 * has none left. */
void left_branches_sweep(struct left_branches *all, uint64_t scan_ms, left_branch_test is_gone, void *test_arg,
                         void (*on_finished)(void *arg, const struct txid *id), void *arg);
/* Frees the memory, and leaves an empty list. */
void left_branches_release(struct left_branches *all);

#endif
