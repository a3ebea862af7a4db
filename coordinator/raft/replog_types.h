/* replog_types: the types that the replicated log (replog.h) and its user pass to each other. */
#ifndef ASSENT_REPLOG_TYPES_H
#define ASSENT_REPLOG_TYPES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

struct replog;

enum replog_role {
    REPLOG_FOLLOWER, /* also a new leader whose first entry is not committed yet */
    REPLOG_LEADER,   /* this term's first entry is applied, so this node may decide transactions */
};

/* How a proposal ended. */
enum replog_result {
    REPLOG_COMMITTED, /* applied at `index`; the apply callback has just run for it */
    REPLOG_REFUSED,   /* never appended: this node does not lead */
    REPLOG_UNKNOWN,   /* leadership was lost; only the ledger can show whether the entry was applied */
};

typedef void (*replog_propose_cb)(void *arg, enum replog_result result, uint64_t index);

/* A node of the group. */
struct replog_member {
    uint64_t id;         /* 1 or higher */
    const char *address; /* where it listens for other nodes; borrowed */
    bool voter;          /* false: it is still catching up */
    /* The last entry that the leader knows to be on the member's disk. Followers report 0. */
    uint64_t match_index;
};

enum {
    REPLOG_VOTERS = 5,              /* largest number of voters in a group */
    REPLOG_ENTRY_BYTES = 768 << 10, /* largest entry, which keeps messages between nodes below 1 MiB */
};

struct replog_callbacks {
    void *ctx;
    /* Sends Raft messages to another node. They may be lost, duplicated or reordered. Must not block. */
    void (*send)(void *ctx, uint64_t to, const char *address, const void *data, size_t len);
    /* The group's members have changed. Also called at start. */
    void (*members)(void *ctx, const struct replog_member *members, size_t n);
    /* Applies a committed entry. Called in log order, once for each entry since the last restore. `data` is
     * borrowed. An entry that cannot be applied means damage or a bug: return an error, and the node stops. */
    int (*apply)(void *ctx, uint64_t index, const void *data, size_t len, struct tx_error *e);
    /* Replaces the whole state with a snapshot, at start or when the leader sends one. `data` is borrowed. */
    int (*restore)(void *ctx, const void *data, size_t len, struct tx_error *e);
    /* Writes the state as of the last applied entry to `out`. */
    void (*snapshot)(void *ctx, struct buf *out);
    /* This node's role, or the leader, has changed. `leader_id` is 0 if the leader is unknown, and while this
     * node leads but may not act yet. */
    void (*role)(void *ctx, enum replog_role role, uint64_t term, uint64_t leader_id);
    /* The log cannot continue (disk full, I/O error, damage). It acknowledges nothing after this; the program
     * must exit. */
    void (*fatal)(void *ctx, const struct tx_error *e);
};

/* Receives the result of a membership change. */
typedef void (*replog_change_cb)(void *arg, int rc, const char *why);

#endif
