/* step: runs libraft's core. It passes events to raft_step() and carries out the updates that this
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
#ifndef ASSENT_RAFT_STEP_H
#define ASSENT_RAFT_STEP_H

#include "coordinator/raft/replog_internal.h"

/* Passes an event to libraft and carries out the update. Returns 0, or a raft error code: RAFT_NOTLEADER or
 * RAFT_CANTCHANGE for a refused SUBMIT; RAFT_NOTLEADER, RAFT_NOTFOUND or RAFT_BADID for a refused TRANSFER. Any
 * other error is fatal. After a fatal error, this does nothing and returns 0. */
int step_event(struct replog *r, struct raft_event *event);

/* After an event, reports a new role or new members, sets the timer, and continues a membership change. */
void step_advance(struct replog *r);

/* Appends one of replog's own entries: a barrier or a configuration. Takes ownership of `data`, which must come
 * from malloc(). Returns what step_event() returns. */
int step_submit(struct replog *r, enum raft_entry_type type, void *data, size_t len);

/* Starts libraft with the recovered snapshot and log, once the node has a group. A lone voter may start
 * later (replog_listen_first()), and an old copy stops. */
void step_start(struct replog *r);

/* The wal's callbacks. `ctx` is the struct replog. */
void step_on_persisted(void *ctx, uint64_t index);
void step_on_snapshotted(void *ctx, struct snapshot *s);
void step_on_installed(void *ctx, uint64_t index);
void step_on_failed(void *ctx, const struct tx_error *e);

#endif
