/* replog_core: runs libraft's core. It passes events to raft_step() and carries out the updates that this
 * returns. Internal to replog.
 *
 * raft_step() does no I/O: it takes an event, and its update says what to store, send and commit. An entry
 * takes this path:
 *
 *   replog_propose ─ end of loop turn ─▶ SUBMIT ─▶ update.entries ─▶ wal_append ─ disk ─▶ PERSISTED_ENTRIES
 *     ─▶ update.commit_index ─▶ apply, then the proposal's callback
 *
 * If there are several voters, the same update also has the messages to the followers, and the entry is
 * committed when a majority has stored it. A follower gets its entries from the leader; they may replace
 * entries that it had.
 */
#ifndef ASSENT_REPLOG_CORE_H
#define ASSENT_REPLOG_CORE_H

#include <raft.h>

#include "coordinator/raft/replog_admit.h"
#include "coordinator/raft/replog_change.h"
#include "coordinator/raft/replog_log.h"
#include "coordinator/raft/replog_ship.h"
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

/* The last entry that was sent to a node. */
struct replog_sent {
    uint64_t id, end;
};

/* The address that a node has given in its messages. */
struct replog_place {
    uint64_t id;
    char address[REPLOG_MESSAGE_ADDRESS + 1];
    bool moved;          /* it has given another address before, which the configuration may still have */
    uint64_t written_ms; /* when the configuration was last changed for this; 0: never */
};

struct replog {
    uv_loop_t *loop;
    struct replog_callbacks cb;
    struct raft raft;
    struct wal *wal;
    struct replog_log log;
    struct wal_identity identity; /* zeros: the node has no group yet */
    uint64_t term, vote;          /* as recovered from the disk */
    bool guest;                   /* the group existed before this node joined it */
    unsigned election_ms;
    uv_timer_t timer; /* calls libraft when raft_timeout() has passed */
    uv_idle_t turn;   /* runs once at the end of a loop turn, to submit what has gathered */
    unsigned handles; /* not closed yet */

    struct replog_proposals gathered;  /* proposals of this loop turn */
    struct replog_proposals submitted; /* proposals in the current SUBMIT event that are not in the log yet */
    struct raft_entry *batch;          /* the same, in libraft's format */
    struct wal_entry *wal_batch;       /* the same, in the wal's format */
    size_t batch_cap;                  /* of both arrays */

    enum replog_role role;
    uint64_t leader_id;                        /* as last reported to the `role` callback */
    uint64_t leading_term;                     /* the term in which libraft leads; 0: it does not lead */
    uint64_t noop_index;                       /* first entry of this term if this node leads; 0: none */
    uint64_t told_committed, told_uncommitted; /* the configurations' indexes when `members` was last called */
    uint64_t commit, applied, snapshot_index;
    size_t snapshot_bytes, bytes_since_snapshot;
    size_t max_entry;
    uint64_t appends, snapshots, installs;

    struct snapshot recovered;     /* its state is restored already; libraft gets the rest in its first event */
    uint64_t snapshot_keep;        /* first log entry to keep when the snapshot in progress is stored */
    struct replog_arrival arrival; /* a snapshot that is being received; complete while `installing` */
    struct raft_snapshot_metadata installing_metadata;

    struct replog_sent sent[REPLOG_MESSAGE_NODES];
    struct replog_place places[REPLOG_MESSAGE_NODES]; /* index: a node's number modulo the size */
    struct replog_ships ships;
    struct replog_change change;
    uint64_t warned_ms[REPLOG_MESSAGE_NODES]; /* when a refused message was last logged; index: as above */
    uint64_t strangers;
    struct replog_claim claim; /* another node counts this one, which has no data, as a member */
    bool receiving;            /* the entries of the current step come from the leader's message */
    bool removed;              /* the leader has reported that this node is no longer a member */
    bool started, applying, snapshotting, installing, settling, fatal, closing;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Starts libraft with the recovered snapshot and log, once the node has a group. Defined in replog.c. */
void replog_core_start(struct replog *r);

/* Passes an event to libraft and carries out the update. Returns 0, or a raft error code: RAFT_NOTLEADER or
 * RAFT_CANTCHANGE for a refused SUBMIT; RAFT_NOTLEADER, RAFT_NOTFOUND or RAFT_BADID for a refused TRANSFER. Any
 * other error makes the log fatal. Once the log is fatal, does nothing and returns 0. */
int replog_core_step(struct replog *r, struct raft_event *event);

/* Finishes a step: reports a new role or new members, sets the timer, and continues a change of members. */
void replog_core_settle(struct replog *r);

/* Makes the log fatal. Only the first error is reported. After it, nothing is stepped, applied or answered. */
void replog_core_die(struct replog *r, const struct tx_error *e);
void replog_core_die_raft(struct replog *r, int rv, const char *what);

/* Index of the first log entry that is not applied. While a snapshot is being installed, the log begins after
 * the snapshot.
 */
uint64_t replog_core_unapplied(const struct replog *r);
/* Ends all proposals that are not applied yet as REPLOG_UNKNOWN: the next leader may commit them, or not. */
void replog_core_give_up(struct replog *r);

/* Makes room for n entries in `batch` and `wal_batch`. TX_ENOMEM. */
int replog_core_reserve(struct replog *r, size_t n);

/* Appends the first entry of this term. When it is committed, all entries before it are, too. */
void replog_core_submit_noop(struct replog *r);
/* Appends an entry that this leader makes itself. Takes ownership of `data`, which must come from malloc().
 * Returns what replog_core_step() returns. */
int replog_core_submit(struct replog *r, enum raft_entry_type type, void *data, size_t len);

/* Decodes a snapshot's configuration. Returns a raft error code. */
int replog_core_decode_config(const struct buf *config, struct raft_configuration *out);

/* The wal's callbacks. `ctx` is the struct replog. */
void replog_core_persisted(void *ctx, uint64_t index);
void replog_core_snapshotted(void *ctx, struct snapshot *s);
void replog_core_installed(void *ctx, uint64_t index);
void replog_core_failed(void *ctx, const struct tx_error *e);

#endif
