/* replog: the replicated log, a Raft group of one, three or five nodes. Only the files of this
 * folder use libraft.
 *
 * The leader proposes entries, the wal (wal.h) writes them to disk, and libraft's raft_step() decides what is
 * committed. A group of one node takes the same path as a group of five.
 *
 * Events come from the program (replog.c), from other nodes (receive.c) and from the disk. step.c passes them
 * to libraft, and carries out its updates.
 */
#ifndef ASSENT_RAFT_REPLOG_H
#define ASSENT_RAFT_REPLOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "coordinator/raft/watermark_list.h"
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
typedef void (*replog_membership_cb)(void *arg, int rc, const char *why);

struct replog_options {
    const char *data_dir; /* must exist; this process locks it until replog_close() */
    uint64_t node_id;     /* 1 or higher */
    const char *address;  /* where other nodes reach this one */
    /* If data_dir is empty, true creates a group with only this node, and false waits to be added to a
     * group. */
    bool bootstrap;
    uint64_t group;                     /* the id for a bootstrapped group; 0: a random one */
    unsigned heartbeat_ms, election_ms; /* 0 selects the defaults, 50 and 500 */
    size_t segment_bytes;               /* size of a log file, see struct wal_options */
    unsigned in_loop_us;                /* see struct wal_options */
    size_t snapshot_bytes; /* write the next snapshot when the log has grown by this much since the last */
};

struct replog_status {
    enum replog_role role;
    bool removed;         /* a leader has reported that this node is no longer a member */
    bool is_behind;       /* the log lacks an entry that this node once had, so the node has no vote */
    bool is_old_copy;     /* this node is behind, and about to stop because of that */
    bool is_transferring; /* this node hands the leadership over, and refuses proposals meanwhile */
    uint64_t term, leader_id, node_id;
    uint64_t last_index, commit_index, applied_index, snapshot_index;
    uint64_t stored_index;                      /* the last entry on this node's disk */
    uint64_t appends, forced_writes, snapshots; /* counted since the start */
    uint64_t forced_ns;                         /* total time of the forced writes */
    uint64_t installs;                          /* snapshots received from a leader since start */
    uint64_t other_log_messages;                /* refused messages that belong to another log, since start */
    uint64_t log_bytes;                         /* size of the log on disk, including spare segments */
};

/* Opens the log in data_dir. If the directory is empty, begins a group or waits to be added to one; otherwise
 * recovers the last snapshot and the entries after it. A torn last write is cut off and reported in the
 * daemon's log. Any other damage is TX_ECORRUPT, and the message says what to do. Callbacks run only from the
 * loop, except `restore`, which this function may already call. `callbacks` is copied. Errors: TX_EINVAL (the
 * directory belongs to another node), TX_EIO, TX_ECORRUPT, TX_EBUSY (another process has locked it),
 * TX_ENOMEM. */
int replog_open(struct replog **out, uv_loop_t *loop, const struct replog_options *options,
                const struct replog_callbacks *callbacks, struct tx_error *e);

/* Returns the group's random id, which is the same on every node and never changes. It is 0 while this node
 * waits to be added to a group, and is set before the first entry is applied or restored. */
uint64_t replog_group(const struct replog *r);
/* Creates a group with only this node, which must be waiting to be added. TX_EREFUSED: the node already has a
 * group, or has just heard from a node that counts it as a member. After any other error the log calls
 * `fatal`. */
int replog_bootstrap(struct replog *r, struct tx_error *e);
/* Returns the log's random id, which is the same on every node. Restoring a backup changes it, but not
 * replog_group(). It is 0 while this node waits to be added. Nodes ignore messages that belong to another
 * log. */
uint64_t replog_log_id(const struct replog *r);

/* Proposes one entry. Always takes ownership of `data`, which must come from malloc(). The entry must fit into
 * a segment (len < segment_bytes - 8 KiB) and into a message (len <= REPLOG_ENTRY_BYTES). Proposals of one loop
 * turn share a write. Calls `cb` once, never from inside this function. It never calls `cb` if the log fails
 * first, or is already closing. */
void replog_propose(struct replog *r, uint8_t *data, size_t len, replog_propose_cb cb, void *arg);

/* Processes a message from another node's `send` callback. Drops it and returns false if it is malformed, is
 * addressed to another node, or belongs to another log. Must not be called from a callback of replog. */
bool replog_receive(struct replog *r, const void *data, size_t len);

/* Watermarks expose a node that runs on an old copy of its data directory; see watermarks.h. */

/* Returns the watermarks for a message to node `to`: its own and this node's, or all. */
void replog_get_watermarks(struct replog *r, uint64_t to, bool wants_all, struct watermark_list *out);
/* Takes the watermarks of a message from node `from`. ◆ Call it before replog_receive() gets that message. */
void replog_take_watermarks(struct replog *r, uint64_t from, const struct watermark_list *list);
/* Saves the watermarks if that is due. Call it several times a second. */
void replog_save_watermarks(struct replog *r);
/* Makes a restarted node that is its group's only voter wait this long before it leads. Nodes that joined after
 * its directory was copied can then expose it. Call it before the loop runs. */
void replog_listen_first(struct replog *r, unsigned duration_ms);

/* Reports that another node is down (transport.h), or is back. If the leader is down, its followers elect a new
 * one before their timeout. Must not be called from a callback of replog. */
void replog_note_node(struct replog *r, uint64_t id, bool is_down);

/* Changes of the group's members. The leader makes them, one at a time. `done` gets the result: TX_OK;
 * TX_EREFUSED, with the reason in `why`; TX_EBUSY (another change is under way); TX_ENOTLEADER; TX_ETIMEOUT
 * (the new node did not catch up); TX_EUNKNOWN (this node lost its leadership meanwhile). */

struct replog_newcomer {
    uint64_t id;
    const char *address;
    uint64_t replaces; /* the voter whose place the new node takes; 0: none */
};
/* Adds a node with an empty data directory. The node first catches up from a snapshot and the log, and then
 * becomes a voter. It starts over if an interrupted addition has left it as a non-voter, or if it loses its
 * data while catching up. Once it has caught up, the voter `replaces` is removed as by replog_remove(); that
 * must not be the leader. If this removal is refused, the new node is removed again. */
void replog_add(struct replog *r, const struct replog_newcomer *n, replog_membership_cb done, void *arg);
/* Removes a node. TX_EREFUSED, and nothing has changed, if no majority of the remaining nodes has answered
 * since the request. The removed node is notified and stays a follower that never starts an election. The
 * leader may remove itself if more than one node remains (otherwise TX_EREFUSED), and then stops leading. */
void replog_remove(struct replog *r, uint64_t id, replog_membership_cb done, void *arg);
/* Hands the leadership over to node `id`, or with 0 to the follower that is most up to date. Refuses new
 * proposals until the transfer has ended or failed. */
void replog_transfer(struct replog *r, uint64_t id, replog_membership_cb done, void *arg);

void replog_get_status(const struct replog *r, struct replog_status *out);
/* Calls `f` for each entry on this node that is not applied yet, in order. Such an entry may or may not become
 * committed. `data` is borrowed. */
void replog_each_ahead(const struct replog *r,
                       void (*f)(void *arg, uint64_t index, const void *data, size_t len), void *arg);
/* Writes at most `cap` of the current members to `out` and returns how many. Their addresses are borrowed until
 * the next turn of the loop. */
size_t replog_members(const struct replog *r, struct replog_member *out, size_t cap);

/* Finishes the write in flight, marks the log as cleanly closed, and calls `closed` when all memory is freed.
 */
void replog_close(struct replog *r, void (*closed)(void *arg), void *arg);

#endif
