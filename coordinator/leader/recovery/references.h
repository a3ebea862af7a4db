/* references: a resource's commits that no check of its server has covered yet (lineage.h). Pure.
 *
 * The newest commit stands for the others only if all were made on one server. A report does not say on which
 * one, so the set keeps the last commit of each short slice of time. A failover interrupts the commits, and so
 * ends a slice with the old server's last one. */
#ifndef ASSENT_LEADER_RECOVERY_REFERENCES_H
#define ASSENT_LEADER_RECOVERY_REFERENCES_H

#include <stddef.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"

enum { REFERENCE_LIMIT = 64, REFERENCE_SLICE_MS = 25 };

/* A branch that is known to be committed. A check asks whether the server has it. */
struct reference_commit {
    uint64_t at_ms; /* about when it was committed, on the leader's clock */
    char gid[GID_SIZE];
    char evidence[EVIDENCE_LIMIT + 1];
};

/* A zeroed set is empty. */
struct references {
    size_t n;
    struct reference_commit items[REFERENCE_LIMIT]; /* the oldest first */
};

/* Adds a copy, unless its slice has a later commit. A full set first drops the commit that the shortest pause
 * follows. */
void references_add(struct references *set, const struct reference_commit *commit);
/* Adds all of `from` to `to`, and empties `from`. */
void references_move(struct references *to, struct references *from);
/* Returns NULL if the set is empty. */
const struct reference_commit *references_get_newest(const struct references *set);

#endif
