/* replog_internal: the state of the replicated log, and the small functions on it that all its parts use.
 * Internal to replog. */
#ifndef ASSENT_RAFT_REPLOG_INTERNAL_H
#define ASSENT_RAFT_REPLOG_INTERNAL_H

#include <raft.h>

#include "coordinator/raft/early_election.h"
#include "coordinator/raft/install_snapshot.h"
#include "coordinator/raft/log_cache.h"
#include "coordinator/raft/old_copy.h"
#include "coordinator/raft/watermarks.h"
#include "coordinator/wal/snapshot.h"
#include "coordinator/wal/wal.h"

struct replog_proposal {
    uint8_t *data; /* owned */
    size_t len;
    replog_propose_cb cb;
    void *arg;
};

struct replog_proposals {
    struct replog_proposal *items;
    size_t n, cap;
};

/* `end` is the index of the last entry that was sent to node `id`. */
struct replog_sent {
    uint64_t id, end;
};

/* The address that a node advertises in its messages. */
struct replog_address {
    uint64_t id;
    char address[REPLOG_MESSAGE_ADDRESS + 1];
    bool moved;          /* the address has changed, so the configuration may be out of date */
    uint64_t written_ms; /* when the configuration was last updated with it; 0: never */
};

/* Records that another node considers this one a voter, although this one has no data. */
struct replog_claim {
    uint64_t by, group, heard_ms; /* heard_ms is 0 if no node has made this claim */
};

/* The snapshot that a follower is receiving. */
struct snapshot_receiver {
    uint64_t from, term, index, total; /* `from` is 0 if no snapshot is being received */
    struct buf file;
    struct snapshot snapshot; /* decoded from the complete file */
};

/* The stages of a membership change. membership.h shows their order. */
enum replog_membership_stage {
    MEMBERSHIP_NONE,
    MEMBERSHIP_JOINING,
    MEMBERSHIP_CATCHING_UP,
    MEMBERSHIP_PROMOTING,
    MEMBERSHIP_WITHDRAWING,
    MEMBERSHIP_CLEARING,
    MEMBERSHIP_PROBING,
    MEMBERSHIP_REMOVING,
    MEMBERSHIP_MOVING,
    MEMBERSHIP_SYNCING,
    MEMBERSHIP_TRANSFERRING,
};

struct replog_membership {
    enum replog_membership_stage stage;
    uint64_t id; /* the node that the change is about */
    char address[REPLOG_MESSAGE_ADDRESS + 1];
    uint64_t leaving; /* the node to remove: `id` itself, or the node that it replaces; 0: none */
    char leaving_address[REPLOG_MESSAGE_ADDRESS + 1];
    uint64_t index;       /* the log entry that this stage waits for */
    uint64_t term;        /* the term in which the change takes place */
    uint64_t heard_ms;    /* time of the joining node's last message, or of the start of the stage */
    bool has_foreign_log; /* the joining node has the data of another log */
    bool emptied;         /* the joining node has lost data that it had acknowledged */
    int rc;               /* in the stage WITHDRAWING, the result to report once the node is removed */
    const char *why;
    replog_membership_cb done;
    void *arg;
};

struct replog {
    uv_loop_t *loop;
    struct replog_callbacks cb;
    struct raft raft;
    struct wal *wal;
    struct log_cache log;
    struct wal_identity identity; /* zeros: the node has no group yet */
    uint64_t term, vote;          /* as recovered from the disk */
    bool guest;                   /* the group existed before this node joined it */
    unsigned election_ms;
    struct early_election early;
    struct watermarks watermarks;
    struct old_copy copy;
    unsigned listen_ms; /* see replog_listen_first(); 0 once that time is over */
    uv_timer_t timer;   /* sends RAFT_TIMEOUT to libraft */
    uv_idle_t turn;     /* runs at the end of a loop turn, to submit that turn's proposals */
    unsigned handles;   /* libuv handles that are not closed yet */

    struct replog_proposals gathered;  /* proposals of this loop turn */
    struct replog_proposals submitted; /* proposals in the current SUBMIT event that are not in the log yet */
    struct raft_entry *batch;          /* a batch of entries in libraft's format */
    struct wal_entry *wal_batch;       /* a batch of entries in the wal's format */
    size_t batch_cap;                  /* capacity of `batch` and `wal_batch` */

    enum replog_role role;
    uint64_t leader_id;    /* the leader that was last reported to the `role` callback */
    uint64_t leading_term; /* the term in which this node leads; 0: it does not lead */
    uint64_t noop_index;   /* first entry of this term if this node leads; 0: none */
    uint64_t announced_committed,
        announced_uncommitted; /* configuration indexes at the last `members` callback */
    uint64_t commit, applied, snapshot_index;
    size_t snapshot_bytes, bytes_since_snapshot;
    size_t max_entry;
    uint64_t appends, snapshots, installs;

    struct snapshot recovered; /* the snapshot loaded at start; libraft gets its metadata in RAFT_START */
    uint64_t snapshot_keep;    /* first log entry to keep when the snapshot in progress is stored */
    struct snapshot_receiver receiver; /* a snapshot that is being received; complete while `installing` */
    struct raft_snapshot_metadata installing_metadata;

    struct replog_sent sent[REPLOG_MESSAGE_NODES];
    struct replog_address addresses[REPLOG_MESSAGE_NODES]; /* indexed by node id modulo the size */
    struct replog_address own_address; /* its id is 0 until the configuration has listed this address */
    struct snapshot_senders senders;
    struct replog_membership change;
    uint64_t warned_ms[REPLOG_MESSAGE_NODES]; /* when a refused message was last logged, per sender */
    uint64_t other_log_messages;
    struct replog_claim claim; /* set if another node counts this empty node as a voter */
    bool receiving;            /* libraft is processing entries from the leader's message */
    bool removed;              /* the leader has reported that this node is no longer a member */
    bool started, applying, snapshotting, installing, advancing, fatal, closing;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Stops the log after a fatal error. Only the first error is reported. After it, libraft gets no more events,
 * and nothing is applied or answered. */
void replog_die(struct replog *r, const struct tx_error *e);
void replog_die_no_memory(struct replog *r);
void replog_die_raft(struct replog *r, int rv, const char *what);

/* Index of the first log entry that is not applied. While a snapshot is being installed, that is the first
 * entry after the snapshot.
 */
uint64_t replog_unapplied(const struct replog *r);
/* Ends all proposals that are not applied yet as REPLOG_UNKNOWN: the next leader may or may not commit them. */
void replog_give_up(struct replog *r);

/* Makes room for n entries in `batch` and `wal_batch`. May return TX_ENOMEM. */
int replog_reserve(struct replog *r, size_t n);

/* Decodes a snapshot's configuration. Returns a raft error code. */
int replog_decode_config(const struct buf *config, struct raft_configuration *out);

/* Returns the member with this id in the current configuration, or NULL. */
const struct raft_server *replog_find_server(const struct replog *r, uint64_t id);
/* Writes at most `cap` of the current members to `out` and returns how many. */
size_t replog_list_members(const struct replog *r, struct replog_member *out, size_t cap);

/* Limits log lines about refused messages: returns true at most once a minute for each sender. */
bool replog_may_warn(struct replog *r, uint64_t from);

#endif
