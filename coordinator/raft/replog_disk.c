/* replog_disk: see replog_disk.h. */
#include "coordinator/raft/replog_disk.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/raft/replog_arrival.h"
#include "coordinator/raft/replog_core.h"
#include "libtx/shared/util/log.h"

/* Describes the recovered snapshot and log for libraft's first event. */
static int fill_start(struct replog *r, struct raft_event *event, struct raft_snapshot_metadata *m)
{
    int rv;

    if (r->recovered.index > 0) {
        m->index = r->recovered.index;
        m->term = r->recovered.term;
        m->configuration_index = r->recovered.config_index;
        rv = replog_decode_config(&r->recovered.config, &m->configuration);
        if (rv != 0)
            return rv;
        event->start.metadata = m;
    }
    event->start.entries = calloc(r->log.n + 1, sizeof *event->start.entries);
    if (event->start.entries == NULL)
        return RAFT_NOMEM;
    event->start.start_index = r->log.first;
    event->start.n_entries = (unsigned)r->log.n;
    for (size_t i = 0; i < r->log.n; i++) {
        const struct replog_entry *e = &r->log.entries[i];

        event->start.entries[i] =
            (struct raft_entry){.term = e->term, .type = e->type, .buf = {e->data, e->len}, .batch = e->data};
    }
    return 0;
}

/* Finds out whether the newest recovered configuration gives only this node a vote. */
static int find_lone_voter(const struct replog *r, bool *is_lone)
{
    struct buf config = r->recovered.config;
    struct raft_configuration c;
    int rv;

    for (const struct replog_entry *e = r->log.entries; r->log.n > 0 && e < r->log.entries + r->log.n; e++) {
        if (e->type == RAFT_CHANGE)
            config = (struct buf){.data = e->data, .len = e->len};
    }
    *is_lone = false;
    if (config.len == 0)
        return 0;
    rv = replog_decode_config(&config, &c);
    if (rv != 0)
        return rv;
    for (unsigned i = 0; i < c.n; i++) {
        if (c.servers[i].role != RAFT_VOTER)
            continue;
        *is_lone = c.servers[i].id == r->raft.id;
        if (!*is_lone)
            break;
    }
    raft_configuration_close(&c);
    return 0;
}

/* libraft lets a lone voter lead in its old term. But a leader sends entries while it still writes them, so a
 * node that was being added may have entries of that term that a crash took from this log. Other entries with
 * the same index and term would make the two logs differ for good. A log of one entry has never had a second
 * node. */
static void begin_term_if_lone(struct replog *r)
{
    struct tx_error e;
    bool is_lone;
    int rv = find_lone_voter(r, &is_lone);

    if (rv != 0) {
        replog_die_raft(r, rv, "start");
    } else if (is_lone && replog_log_last(&r->log) > 1) {
        r->term++;
        r->vote = r->raft.id;
        if (wal_set_vote(r->wal, r->term, r->vote, &e) != 0)
            replog_die(r, &e);
    }
}

static void start_libraft(struct replog *r)
{
    struct raft_event event = {.type = RAFT_START, .start = {.term = r->term, .voted_for = r->vote}};
    struct raft_snapshot_metadata m;
    int rv = fill_start(r, &event, &m);

    if (rv != 0) {
        if (event.start.metadata != NULL)
            raft_configuration_close(&m.configuration);
        replog_die_raft(r, rv, "start");
        return;
    }
    /* After an error it is unknown whether libraft has freed the entries. Leak them, since the process is about
     * to exit. */
    if (replog_core_step(r, &event) == 0)
        free(event.start.entries);
    else
        r->log.n = 0;
}

void replog_disk_start(struct replog *r)
{
    r->started = true;
    begin_term_if_lone(r);
    if (!r->fatal)
        start_libraft(r);
}

void replog_disk_persisted(void *ctx, uint64_t index)
{
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES, .persisted_entries = {.index = index}};
    struct replog *r = ctx;

    replog_log_free_replaced(&r->log);
    /* Skip libraft if all written entries were replaced meanwhile, or if a snapshot is about to replace the
     * whole log. */
    if (!r->installing && index > r->raft.last_stored)
        replog_core_step(r, &event);
}

/* The wal has stored the snapshot. Now libraft and replog_log can drop the entries that it contains. */
void replog_disk_snapshotted(void *ctx, struct snapshot *s)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT};
    struct replog *r = ctx;
    int rv;

    /* A newer snapshot from the leader may have arrived meanwhile. */
    if (r->fatal || r->installing || s->index <= r->snapshot_index) {
        r->snapshotting = false;
        return;
    }
    event.snapshot.trailing = (unsigned)(s->index - r->snapshot_keep + 1);
    event.snapshot.metadata.index = s->index;
    event.snapshot.metadata.term = s->term;
    event.snapshot.metadata.configuration_index = s->config_index;
    rv = replog_decode_config(&s->config, &event.snapshot.metadata.configuration);
    if (rv != 0) {
        replog_die_raft(r, rv, "snapshot");
        return;
    }
    replog_core_step(r, &event);
    /* Clear `snapshotting` only now. Otherwise replog_core_step() could have started the next snapshot. */
    r->snapshotting = false;
    r->snapshot_index = s->index;
    r->snapshots++;
    replog_log_drop_before(&r->log, r->snapshot_keep);
    log_line(LOG_INFO, "snapshot", "index=%" PRIu64 " bytes=%zu", s->index, s->data.len);
}

void replog_disk_installed(void *ctx, uint64_t index)
{
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT, .persisted_snapshot = {.last = true}};
    struct replog *r = ctx;
    struct snapshot *s = &r->arrival.snapshot;
    struct tx_error e;
    int rc;

    if (r->fatal || r->closing)
        return;
    rc = r->cb.restore(r->cb.ctx, s->data.data, s->data.len, &e);
    if (rc != 0) {
        err_wrap(&e, rc, "snapshot %" PRIu64 " from the leader", index);
        replog_die(r, &e);
        return;
    }
    replog_arrival_forget(r);
    r->installing = false;
    r->commit = r->applied = r->snapshot_index = index;
    r->bytes_since_snapshot = 0;
    r->installs++;
    event.persisted_snapshot.metadata = r->installing_metadata;
    memset(&r->installing_metadata, 0, sizeof r->installing_metadata);
    replog_core_step(r, &event);
}

void replog_disk_failed(void *ctx, const struct tx_error *e)
{
    replog_die(ctx, e);
}
