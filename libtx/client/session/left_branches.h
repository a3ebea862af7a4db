/* left_branches: the branches in brokers that this client could not finish. ◆ Their transactions stay
 * unacknowledged, so that the ledger keeps the decision for whichever instance discovers the branch.
 *
 * ◆ A branch stays here until scans have lacked it for a day. Artemis stops listing a branch before its end is
 * on the disk, so the branch can return when the broker restarts.
 *
 * Pure; the session's mutex protects it. */
#ifndef ASSENT_LIBTX_CLIENT_LEFT_BRANCHES_H
#define ASSENT_LIBTX_CLIENT_LEFT_BRANCHES_H

#include <stddef.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"

enum {
    LEFT_BRANCHES_LIMIT = 4096,
    LEFT_BRANCH_HOLD_MS = 24 * 3600 * 1000,
};

struct left_branch {
    struct txid id;
    uint16_t number;
    char resource[NAME_LIMIT + 1];
    char identity[NAME_LIMIT + 1]; /* of the server that has prepared it; "": unknown */
    uint64_t due_ms;               /* only a scan that is requested later shows that it is missing */
    uint64_t missing_ms;           /* since when all such scans have lacked it; 0: it may be prepared */
};

/* It starts zeroed. The oldest branch comes first, and a transaction's branches are adjacent. */
struct left_branches {
    struct left_branch *items; /* owned */
    size_t n;
};

/* A complete list of one broker's prepared branches. */
struct left_scan {
    const char *resource;
    uint64_t requested_ms;
    /* Returns whether the list shows that this branch of the resource is no longer prepared. */
    bool (*lacks)(void *arg, const struct left_branch *b);
    void *arg;
};

/* Gets each transaction whose branches have all left the list. */
typedef void (*left_branches_callback)(void *arg, const struct txid *id);

/* Adds all branches of one transaction. If the list is full, it drops the oldest transactions whose branches
 * are all missing. Adds none and returns false if that makes no room, or if memory runs out. */
bool left_branches_add(struct left_branches *all, const struct left_branch *branches, size_t n,
                       left_branches_callback on_dropped, void *arg);
/* Notes which branches the scan lacks, and drops those that have been missing for LEFT_BRANCH_HOLD_MS. */
void left_branches_sweep(struct left_branches *all, const struct left_scan *scan,
                         left_branches_callback on_dropped, void *arg);
/* Frees the memory, and leaves an empty list. */
void left_branches_release(struct left_branches *all);

#endif
