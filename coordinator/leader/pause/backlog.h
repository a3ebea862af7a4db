/* backlog: finds the transactions that a snapshot must wait for: those that are staged, and those that are
 * committed and have an unfinished branch in one of its resources. The simulator intercepts backlog_find(), so
 * it must not be in its caller's file. */
#ifndef ASSENT_LEADER_PAUSE_BACKLOG_H
#define ASSENT_LEADER_PAUSE_BACKLOG_H

#include "coordinator/leader/pause/active_pause.h"

struct leader_txn;

/* The transaction that last delayed a snapshot. The search starts there, to avoid walking all transactions. */
struct backlog {
    struct txid id;
    char resource[NAME_LIMIT + 1]; /* the resource that the transaction delays; "" if none */
};

/* Returns a transaction that was decided or staged by `until_ms` and delays the snapshot of `p`, or NULL. */
struct leader_txn *backlog_find(const struct leader *ld, const struct active_pause *p, uint64_t until_ms,
                                struct backlog *last);

#endif
