/* replog_snapshot: see replog_snapshot.h. */
#include "coordinator/raft/replog_snapshot.h"

#include "libtx/shared/util/log.h"

enum { TRAILING = 64 /* smallest number of entries to keep before a snapshot */ };

/* Returns the first entry to keep after taking a snapshot at `index`. A group of several nodes keeps one
 * snapshot interval of log, so that a slow or restarted node can catch up without a snapshot. */
static uint64_t keep_from(const struct replog *r, uint64_t index)
{
    uint64_t keep = index < TRAILING ? 1 : index - TRAILING + 1;
    size_t bytes = 0;

    if (r->raft.configuration.n > 1) {
        for (uint64_t i = index; i >= r->log.first && bytes <= r->snapshot_bytes; i--) {
            bytes += wal_format_entry_size(replog_log_at(&r->log, i)->len);
            keep = i < keep ? i : keep;
        }
    }
    return keep < r->log.first ? r->log.first : keep;
}

static int encode_config(struct replog *r, struct buf *out)
{
    struct raft_buffer b;
    int rv = raft_configuration_encode(&r->raft.configuration_committed, &b);

    if (rv != 0)
        return TX_ENOMEM;
    buf_put_bytes(out, b.base, b.len);
    raft_free(b.base);
    return out->failed ? TX_ENOMEM : 0;
}

void replog_snapshot_if_due(struct replog *r)
{
    struct snapshot s;
    struct tx_error e;

    if (r->bytes_since_snapshot < r->snapshot_bytes || r->applied == r->snapshot_index)
        return;
    if (r->snapshotting || r->installing || r->fatal || r->closing)
        return;
    /* A majority may have stored an entry that is not on this node's disk yet. A snapshot is valid only if the
     * log on disk reaches its index, and if it covers its own configuration entry. So wait for both. */
    if (r->applied > r->raft.last_stored || r->applied < r->raft.configuration_committed_index)
        return;
    snapshot_init(&s);
    s.index = r->applied;
    s.term = replog_log_at(&r->log, r->applied)->term;
    s.config_index = r->raft.configuration_committed_index;
    r->cb.snapshot(r->cb.ctx, &s.data);
    if (s.data.failed || encode_config(r, &s.config) != 0) {
        err_set(&e, TX_ENOMEM, "no memory for a snapshot");
        replog_die(r, &e);
    } else {
        r->snapshot_keep = keep_from(r, s.index);
        r->snapshotting = wal_snapshot(r->wal, &s, r->snapshot_keep);
        r->bytes_since_snapshot = 0;
    }
    snapshot_release(&s);
}

void replog_snapshot_install(struct replog *r, const struct raft_update *u)
{
    r->installing = true;
    r->installing_metadata = u->snapshot.metadata;
    raft_free(u->snapshot.chunk.base);
    log_line(LOG_INFO, "snapshot_install", "index=%llu bytes=%zu", u->snapshot.metadata.index,
             r->arrival.file.len);
    if (replog_log_restart(&r->log, u->snapshot.metadata.index + 1) != 0) {
        replog_die_no_memory(r);
        return;
    }
    wal_install(r->wal, u->snapshot.metadata.index, &r->arrival.file);
}
