/* replog: opens and closes the replicated log, and batches proposals. step.c runs the log while it is open. */
#include "coordinator/raft/replog.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "coordinator/raft/install_snapshot.h"
#include "coordinator/raft/library_check.h"
#include "coordinator/raft/membership.h"
#include "coordinator/raft/receive.h"
#include "coordinator/raft/step.h"
#include "libtx/shared/util/log.h"

enum {
    INSTALL_ELECTIONS = 4,
    CATCH_UP_ROUNDS = 50,
    RAFT_HEARTBEAT_MS = 50,
    ELECTION_MS = 500,
};

/* Proposals */

static void refuse_proposal(struct replog_proposal *p)
{
    free(p->data);
    p->cb(p->arg, REPLOG_REFUSED, 0);
}

/* Moves the gathered proposals to `submitted`, and writes them to `batch` in libraft's format. */
static int prepare_batch(struct replog *r)
{
    struct replog_proposals empty = r->submitted;

    assert(empty.n == 0);
    r->submitted = r->gathered;
    r->gathered = empty;
    if (replog_reserve(r, r->submitted.n) != 0)
        return TX_ENOMEM;
    for (size_t i = 0; i < r->submitted.n; i++) {
        struct replog_proposal *p = &r->submitted.items[i];

        r->batch[i] = (struct raft_entry){.term = raft_current_term(&r->raft),
                                          .type = RAFT_COMMAND,
                                          .buf = {.base = p->data, .len = p->len},
                                          .batch = p->data};
    }
    return 0;
}

static void submit_gathered(struct replog *r)
{
    struct raft_event event = {.type = RAFT_SUBMIT};
    size_t n = r->gathered.n;

    if (prepare_batch(r) != 0) {
        replog_die_no_memory(r);
        return;
    }
    event.submit.entries = r->batch;
    event.submit.n = (unsigned)n;
    if (r->role == REPLOG_LEADER && !membership_refuses_entries(r) && step_event(r, &event) == 0)
        return;
    if (r->fatal)
        return;
    r->submitted.n = 0;
    for (size_t i = 0; i < n; i++)
        refuse_proposal(&r->submitted.items[i]);
}

/* Runs after the callbacks of a loop turn, before the loop waits for new events. */
static void on_turn(uv_idle_t *turn)
{
    struct replog *r = turn->data;

    uv_idle_stop(turn);
    if (!r->started && r->identity.group != 0)
        step_start(r);
    if (r->gathered.n > 0 && !r->fatal)
        submit_gathered(r);
}

static int grow_proposals(struct replog_proposals *g)
{
    size_t cap = g->cap == 0 ? 64 : g->cap * 2;
    struct replog_proposal *grown;

    if (g->n < g->cap)
        return 0;
    grown = realloc(g->items, cap * sizeof *grown);
    if (grown == NULL)
        return TX_ENOMEM;
    g->items = grown;
    g->cap = cap;
    return 0;
}

void replog_propose(struct replog *r, uint8_t *data, size_t len, replog_propose_cb cb, void *arg)
{
    struct replog_proposals *g = &r->gathered;

    assert(data != NULL && len <= r->max_entry);
    if (r->fatal || r->closing) {
        free(data);
        return;
    }
    if (grow_proposals(g) != 0) {
        free(data);
        replog_die_no_memory(r);
        return;
    }
    g->items[g->n++] = (struct replog_proposal){.data = data, .len = len, .cb = cb, .arg = arg};
    /* An idle handle runs after everything else in this turn that could propose an entry. */
    uv_idle_start(&r->turn, on_turn);
}

/* Opening */

static int on_recovered(void *ctx, uint64_t index, const struct wal_entry *entry)
{
    struct replog *r = ctx;
    struct replog_entry e = {.term = entry->term, .type = entry->type, .len = entry->len};

    if (r->log.n > 0 && index <= log_cache_last(&r->log) &&
        log_cache_truncate(&r->log, index > r->log.first ? index : r->log.first) != 0)
        return TX_ENOMEM;
    log_cache_free_replaced(&r->log);
    if (r->log.n == 0)
        r->log.first = index;
    e.data = malloc(entry->len + 1);
    if (e.data == NULL)
        return TX_ENOMEM;
    memcpy(e.data, entry->data, entry->len);
    return log_cache_add(&r->log, &e);
}

/* Writes the first entry of a group: a configuration with only this node. */
static int begin_log(struct replog *r, struct tx_error *e)
{
    struct replog_entry entry = {.term = 1, .type = RAFT_CHANGE};
    struct raft_configuration c;
    struct raft_buffer b;
    struct wal_entry w;
    int rv;

    raft_configuration_init(&c);
    rv = raft_configuration_add(&c, r->raft.id, r->raft.address, RAFT_VOTER);
    if (rv == 0)
        rv = raft_configuration_encode(&c, &b);
    raft_configuration_close(&c);
    if (rv != 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    entry.data = b.base;
    entry.len = (uint32_t)b.len;
    w = (struct wal_entry){entry.term, RAFT_CHANGE, entry.len, b.base};
    if (log_cache_add(&r->log, &entry) != 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    log_line(LOG_INFO, "bootstrap", "group=%016" PRIx64 " log=%016" PRIx64 " node=%llu", r->identity.group,
             r->identity.log, r->raft.id);
    return wal_bootstrap(r->wal, &w, e);
}

static int begin_group(struct replog *r, struct tx_error *e)
{
    int rc = wal_create(r->wal, &r->identity, false, e);

    r->term = 1;
    return rc == 0 ? begin_log(r, e) : rc;
}

int replog_bootstrap(struct replog *r, struct tx_error *e)
{
    int rc;

    if (r->identity.group != 0)
        return err_set(e, TX_EREFUSED, "this node belongs to group %016" PRIx64, r->identity.group);
    if (r->fatal || r->closing)
        return err_set(e, TX_EREFUSED, "this node is being stopped");
    rc = receive_check_bootstrap(r, e);
    if (rc != 0)
        return rc;
    rc = begin_group(r, e);
    if (rc != 0)
        replog_die(r, e);
    else
        uv_idle_start(&r->turn, on_turn);
    return rc;
}

static int restore_recovered(struct replog *r, struct wal_state *state, struct tx_error *e)
{
    struct snapshot *s = &r->recovered;
    int rc;

    *s = state->snapshot;
    if (s->index > 0) {
        rc = r->cb.restore(r->cb.ctx, s->data.data, s->data.len, e);
        if (rc != 0)
            return err_wrap(e, rc, "snapshot %" PRIu64, s->index);
        buf_release(&s->data);
    }
    r->commit = r->applied = r->snapshot_index = s->index;
    if (r->log.n == 0)
        r->log.first = s->index + 1;
    r->bytes_since_snapshot = 0;
    for (uint64_t i = s->index + 1; i <= log_cache_last(&r->log); i++)
        r->bytes_since_snapshot += wal_format_entry_size(log_cache_at(&r->log, i)->len);
    return 0;
}

static int open_wal(struct replog *r, const struct replog_options *options, struct tx_error *e)
{
    const struct wal_options wo = {.dir = options->data_dir,
                                   .node_id = options->node_id,
                                   .segment_bytes = options->segment_bytes,
                                   .in_loop_us = options->in_loop_us};
    const struct wal_callbacks callbacks = {
        .ctx = r,
        .recovered = on_recovered,
        .persisted = step_on_persisted,
        .snapshotted = step_on_snapshotted,
        .installed = step_on_installed,
        .read = install_snapshot_read,
        .failed = step_on_failed,
    };
    struct wal_state state;
    int rc = wal_open(&r->wal, r->loop, &wo, &callbacks, &state, e);

    if (rc != 0)
        return rc;
    r->max_entry = wal_max_entry(r->wal);
    if (r->max_entry > REPLOG_ENTRY_BYTES)
        r->max_entry = REPLOG_ENTRY_BYTES;
    r->identity = state.identity;
    r->guest = state.guest;
    r->term = state.term;
    r->vote = state.vote;
    rc = restore_recovered(r, &state, e);
    if (rc == 0 && r->identity.group == 0 && options->bootstrap) {
        r->identity.group = options->group;
        rc = begin_group(r, e);
    } else if (rc == 0 && r->identity.group != 0 && !r->guest && r->log.n == 0 && r->snapshot_index == 0) {
        /* The last run died after it had created the directory's files and before it had written the first
         * entry. */
        rc = begin_log(r, e);
    }
    if (rc == 0)
        log_line(LOG_INFO, "recovered", "term=%" PRIu64 " snapshot=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64,
                 r->term, r->snapshot_index, r->log.first, log_cache_last(&r->log));
    if (rc == 0)
        watermarks_load(r);
    return rc;
}

static int open_raft(struct replog *r, const struct replog_options *options, struct tx_error *e)
{
    int rc = library_check_raft(e);
    unsigned seed;

    if (rc != 0)
        return rc;
    if (getrandom(&seed, sizeof seed, 0) != (ssize_t)sizeof seed)
        return err_set(e, TX_EIO, "getrandom() failed");
    if (raft_init(&r->raft, NULL, NULL, options->node_id, options->address) != 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    raft_seed(&r->raft, seed);
    raft_set_pre_vote(&r->raft, true);
    raft_set_max_catch_up_rounds(&r->raft, CATCH_UP_ROUNDS);
    r->election_ms = options->election_ms != 0 ? options->election_ms : ELECTION_MS;
    raft_set_election_timeout(&r->raft, r->election_ms);
    /* After this time libraft asks whether the follower still needs a snapshot. A running transfer continues;
     * one that the follower lost in a crash starts again. */
    raft_set_install_snapshot_timeout(&r->raft, INSTALL_ELECTIONS * r->election_ms);
    raft_set_heartbeat_timeout(&r->raft,
                               options->heartbeat_ms != 0 ? options->heartbeat_ms : RAFT_HEARTBEAT_MS);
    return 0;
}

static void replog_free(struct replog *r)
{
    for (size_t i = 0; i < r->gathered.n; i++)
        free(r->gathered.items[i].data);
    for (size_t i = 0; i < r->submitted.n; i++)
        free(r->submitted.items[i].data);
    log_cache_release(&r->log);
    free(r->gathered.items);
    free(r->submitted.items);
    free(r->batch);
    free(r->wal_batch);
    snapshot_release(&r->recovered);
    install_snapshot_discard(r);
    raft_configuration_close(&r->installing_metadata.configuration);
    raft_close(&r->raft, NULL);
    free(r);
}

static void ignore_closed(void *arg)
{
    (void)arg;
}

int replog_open(struct replog **out, uv_loop_t *loop, const struct replog_options *options,
                const struct replog_callbacks *callbacks, struct tx_error *e)
{
    struct replog *r = calloc(1, sizeof *r);
    int rc;

    if (r == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    r->loop = loop;
    r->cb = *callbacks;
    log_cache_init(&r->log);
    r->snapshot_bytes = options->snapshot_bytes;
    rc = open_raft(r, options, e);
    if (rc != 0) {
        free(r);
        return rc;
    }
    rc = open_wal(r, options, e);
    if (rc != 0) {
        /* Prevents a call of the `fatal` callback: the caller gets the error from this function. */
        r->fatal = true;
        if (r->wal != NULL)
            wal_close(r->wal, ignore_closed, NULL);
        replog_free(r);
        return rc;
    }
    uv_timer_init(loop, &r->timer);
    uv_idle_init(loop, &r->turn);
    uv_timer_init(loop, &r->senders.timer);
    r->timer.data = r->turn.data = r->senders.timer.data = r;
    uv_idle_start(&r->turn, on_turn);
    *out = r;
    return 0;
}

/* Status and closing */

uint64_t replog_group(const struct replog *r)
{
    return r->identity.group;
}

uint64_t replog_log_id(const struct replog *r)
{
    return r->identity.log;
}

void replog_listen_first(struct replog *r, unsigned duration_ms)
{
    r->listen_ms = duration_ms;
}

void replog_note_node(struct replog *r, uint64_t id, bool is_down)
{
    if (!r->started || r->closing)
        return;
    early_election_note_node(r, id, is_down);
    step_advance(r);
}

void replog_get_status(const struct replog *r, struct replog_status *out)
{
    struct wal_counters c;

    wal_get_counters(r->wal, &c);
    *out = (struct replog_status){.role = r->role,
                                  .removed = r->removed,
                                  .is_behind = old_copy_is_behind(r),
                                  .is_old_copy = r->copy.is_stopping,
                                  .is_transferring = membership_refuses_entries(r),
                                  .term = raft_current_term(&r->raft),
                                  .leader_id = r->leader_id,
                                  .node_id = r->raft.id,
                                  .last_index = log_cache_last(&r->log),
                                  .stored_index = r->installing ? r->applied : r->raft.last_stored,
                                  .commit_index = r->commit,
                                  .applied_index = r->applied,
                                  .snapshot_index = r->snapshot_index,
                                  .appends = r->appends,
                                  .forced_writes = c.forced_writes,
                                  .forced_ns = c.forced_ns,
                                  .snapshots = r->snapshots,
                                  .installs = r->installs,
                                  .other_log_messages = r->other_log_messages,
                                  .log_bytes = c.disk_bytes};
}

void replog_each_ahead(const struct replog *r,
                       void (*f)(void *arg, uint64_t index, const void *data, size_t len), void *arg)
{
    for (uint64_t i = replog_unapplied(r); i <= log_cache_last(&r->log); i++) {
        const struct replog_entry *e = log_cache_at(&r->log, i);

        if (e->type == RAFT_COMMAND)
            f(arg, i, e->data, e->len);
    }
}

size_t replog_members(const struct replog *r, struct replog_member *out, size_t cap)
{
    return replog_list_members(r, out, cap);
}

/* Ends every proposal that still waits. After a fatal error nobody may get an answer, so the callbacks are not
 * called. */
static void on_wal_closed(void *arg)
{
    struct replog *r = arg;
    void (*closed)(void *) = r->closed;
    void *closed_arg = r->closed_arg;

    if (!r->fatal) {
        membership_abandon(r);
        replog_give_up(r);
        for (size_t i = 0; i < r->gathered.n; i++)
            refuse_proposal(&r->gathered.items[i]);
        r->gathered.n = 0;
    }
    replog_free(r);
    closed(closed_arg);
}

/* Closes the wal after the last handle. This runs from the event loop, so it is safe even if replog_close() was
 * called from a callback of replog or the wal. */
static void on_handle_closed(uv_handle_t *handle)
{
    struct replog *r = handle->data;

    if (--r->handles == 0)
        wal_close(r->wal, on_wal_closed, r);
}

void replog_close(struct replog *r, void (*closed)(void *arg), void *arg)
{
    assert(!r->closing);
    if (!r->fatal)
        watermarks_save(r);
    r->closing = true;
    r->closed = closed;
    r->closed_arg = arg;
    r->handles = 3;
    install_snapshot_stop(r);
    uv_close((uv_handle_t *)&r->timer, on_handle_closed);
    uv_close((uv_handle_t *)&r->turn, on_handle_closed);
    uv_close((uv_handle_t *)&r->senders.timer, on_handle_closed);
}
