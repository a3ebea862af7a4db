/* history: collects items into batches, and hands those and other jobs to the history's thread. */
#include "coordinator/history/history.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "coordinator/leader/txn/decision_notes.h"
#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/thread.h"

enum {
    FLUSH_MS = 1000,
    BATCH_BYTES = 120 << 10,  /* a batch ends with the entry that fills this */
    BACKLOG_BYTES = 32 << 20, /* of batches that wait for the thread; further ones become a gap */
    STALL_MS = 3000,
};

struct history {
    uv_timer_t timer;
    uv_async_t finished;
    const struct replog *replog; /* NULL: not started, or stopped */
    struct history_limits limits;
    struct history_status status;

    /* The batch that is being collected. Its from_ms is 0 until it has a record. */
    struct history_span span;
    struct buf items;
    uint32_t n_in_entry; /* items of the entry span.last */
    uint64_t latest_ms;
    bool awaits_install;

    size_t n_jobs, backlog_bytes;
    uint64_t progress_ms; /* when a job last ended, or the first of the waiting ones was submitted */

    pthread_t thread;
    pthread_mutex_t mutex; /* protects the next three fields */
    struct history_job *waiting, *done;
    bool is_closing;
    pthread_cond_t has_work;

    /* Only the thread uses these after the start. */
    struct history_store store;
    uint64_t first_index; /* the snapshot that this process has started from */
};

/* The thread */

static void run_job(struct history *h, struct history_job *job)
{
    h->store.applied_index = job->applied_index;
    if (h->store.log_id == 0 && job->log_id != 0)
        history_store_load(&h->store, job->log_id, h->first_index);
    job->run(job, &h->store);
    history_store_get_status(&h->store, &job->status);
}

static void *run_jobs(void *arg)
{
    struct history *h = arg;

    pthread_mutex_lock(&h->mutex);
    while (h->waiting != NULL || !h->is_closing) {
        struct history_job *job = h->waiting;

        if (job == NULL) {
            pthread_cond_wait(&h->has_work, &h->mutex);
            continue;
        }
        DL_DELETE(h->waiting, job);
        pthread_mutex_unlock(&h->mutex);
        run_job(h, job);
        pthread_mutex_lock(&h->mutex);
        DL_APPEND(h->done, job);
        uv_async_send(&h->finished);
    }
    pthread_mutex_unlock(&h->mutex);
    return NULL;
}

static void on_finished(uv_async_t *async)
{
    struct history *h = async->data;
    struct history_job *done, *job, *next;

    pthread_mutex_lock(&h->mutex);
    done = h->done;
    h->done = NULL;
    pthread_mutex_unlock(&h->mutex);
    DL_FOREACH_SAFE(done, job, next)
    {
        h->n_jobs--;
        h->progress_ms = uv_now(async->loop);
        h->status = job->status;
        job->done(job);
    }
}

static void queue_job(struct history *h, struct history_job *job)
{
    job->log_id = replog_log_id(h->replog);
    job->applied_index = h->span.after;
    if (h->n_jobs++ == 0)
        h->progress_ms = uv_now(h->timer.loop);
    pthread_mutex_lock(&h->mutex);
    DL_APPEND(h->waiting, job);
    pthread_mutex_unlock(&h->mutex);
    pthread_cond_signal(&h->has_work);
}

/* Batches */

struct write_job {
    struct history_job job; /* must be first, because it is cast to this struct */
    struct history *history;
    struct history_span span; /* may be empty */
    struct buf items;
    size_t snapshot_bytes; /* 0: no snapshot is being taken */
};

static void write_run(struct history_job *job, struct history_store *store)
{
    const struct write_job *w = (struct write_job *)job;

    if (store->log_id == 0)
        return;
    /* The next snapshot needs room beside this one. */
    if (w->snapshot_bytes != 0)
        store->limits.reserve_bytes = w->history->limits.reserve_bytes + 2 * w->snapshot_bytes;
    (void)history_store_add(store, &(struct history_batch){w->span, w->items.data, w->items.len});
    history_store_prune(store, clock_wall_ms());
    if (w->snapshot_bytes != 0)
        history_store_sync(store);
}

static void write_done(struct history_job *job)
{
    struct write_job *w = (struct write_job *)job;

    w->history->backlog_bytes -= sizeof *w + w->items.cap;
    buf_release(&w->items);
    free(w);
}

/* Extends the batch to the last applied entry, because Raft's own entries have no records. */
static void batch_catch_up(struct history *h)
{
    struct replog_status log;

    replog_get_status(h->replog, &log);
    if (h->awaits_install)
        h->span = (struct history_span){.after = log.snapshot_index};
    h->awaits_install = false;
    h->span.last = log.applied_index;
}

/* Ends the batch, and has the thread write it. Drops it if memory is short, or the thread is too far behind. */
static void batch_flush(struct history *h, size_t snapshot_bytes)
{
    struct write_job *w = h->backlog_bytes < BACKLOG_BYTES && !h->items.failed ? calloc(1, sizeof *w) : NULL;
    struct history_span span;

    batch_catch_up(h);
    span = h->span;
    if (span.from_ms == 0)
        span.from_ms = span.until_ms = clock_wall_ms();
    h->span = (struct history_span){.after = span.last, .last = span.last};
    if (w == NULL) {
        buf_release(&h->items);
    } else {
        *w = (struct write_job){{.run = write_run, .done = write_done}, h, span, h->items, snapshot_bytes};
        h->backlog_bytes += sizeof *w + w->items.cap;
        queue_job(h, &w->job);
    }
    buf_init(&h->items);
}

static void on_timer(uv_timer_t *timer)
{
    batch_flush(timer->data, 0);
}

void history_note_snapshot(struct history *h, size_t size_bytes)
{
    if (h != NULL && h->replog != NULL)
        batch_flush(h, size_bytes);
}

void history_note_install(struct history *h)
{
    if (h == NULL || h->replog == NULL)
        return;
    batch_flush(h, 0);
    h->awaits_install = true;
}

/* Items */

static void add_item(struct history *h, uint64_t at_ms, struct history_item *item)
{
    item->place = (struct history_place){h->span.last, h->n_in_entry++, at_ms};
    history_put_item(&h->items, item);
}

static void add_decision(struct history *h, const struct ledger *l, const struct decision *d)
{
    const struct session *s = ledger_session(l, d->id.session);
    struct branch_ref branches[BRANCH_LIMIT];
    struct decision_notes notes;

    decision_notes_parse(d->reason, &notes);
    for (size_t i = 0; i < d->n_branches; i++) {
        const struct decision_branch *b = &d->branches[i];

        branches[i] = (struct branch_ref){
            .number = b->number, .kind = b->kind, .resource = b->resource, .evidence = b->evidence};
    }
    add_item(h, d->at_ms,
             &(struct history_item){.id = d->id,
                                    .verdict = (uint8_t)d->verdict,
                                    .origin = (uint8_t)d->origin,
                                    .application = s != NULL && *s->name != '\0' ? s->name : NULL,
                                    .name = *notes.label != '\0' ? notes.label : NULL,
                                    .reason = notes.reason,
                                    .n_branches = d->n_branches,
                                    .branches = branches});
}

static void add_event(struct history *h, uint64_t at_ms, const char *resource, const char *event)
{
    const struct branch_ref branch = {.resource = resource};

    add_item(h, at_ms, &(struct history_item){.reason = event, .n_branches = 1, .branches = &branch});
}

/* `txadmin forget` removes a leftover staged record by such an abort. The transaction may have committed. */
static bool only_drops_record(const struct record *r)
{
    return r->decide.origin == ORIGIN_OPERATOR && r->decide.n_branches == 0 && r->decide.reason == NULL;
}

static void begin_entry(struct history *h, uint64_t index)
{
    if (h->awaits_install)
        batch_catch_up(h);
    if (h->items.len >= BATCH_BYTES)
        batch_flush(h, 0);
    h->span.last = index;
    h->n_in_entry = 0;
}

void history_note_record(struct history *h, const struct ledger *l, uint64_t index, const struct record *r,
                         const struct ledger_result *result)
{
    if (h == NULL || h->replog == NULL)
        return;
    if (index != h->span.last)
        begin_entry(h, index);
    h->span.from_ms = h->span.from_ms == 0 ? r->at_ms : MIN(h->span.from_ms, r->at_ms);
    h->span.until_ms = MAX(h->span.until_ms, r->at_ms);
    h->latest_ms = r->at_ms;
    if (r->type == RECORD_DECIDE && result->first && result->verdict != VERDICT_STAGED && !only_drops_record(r))
        add_decision(h, l, ledger_decision(l, r->session, r->sequence));
    else if (r->type == RECORD_POSITION && (*r->position.problem != '\0' || *r->position.text == '\0'))
        add_event(h, r->at_ms, r->position.resource, HISTORY_DOUBT);
    else if (r->type == RECORD_REMOVE_RESOURCE)
        add_event(h, r->at_ms, r->resource.name, HISTORY_DOUBT);
    else if (r->type == RECORD_DRAIN && r->resource.drain == DRAIN_CHANGE_BEGIN)
        add_event(h, r->at_ms, r->resource.name, HISTORY_DRAIN);
}

/* For other jobs */

bool history_submit(struct history *h, struct history_job *job)
{
    if (h->replog == NULL || history_is_stalled(h))
        return false;
    batch_catch_up(h);
    if (h->span.last > h->span.after)
        batch_flush(h, 0);
    queue_job(h, job);
    return true;
}

bool history_is_stalled(const struct history *h)
{
    return h->n_jobs > 0 && uv_now(h->timer.loop) - h->progress_ms > STALL_MS;
}

const struct history_status *history_get_status(const struct history *h)
{
    return &h->status;
}

const struct history_limits *history_get_limits(const struct history *h)
{
    return &h->limits;
}

uint64_t history_get_latest_ms(const struct history *h)
{
    return h->latest_ms;
}

/* Opening and closing */

int history_open(struct history **out, uv_loop_t *loop, const char *data_dir,
                 const struct history_limits *limits, struct tx_error *e)
{
    struct history *h = calloc(1, sizeof *h);
    int rc =
        h != NULL ? history_store_open(&h->store, data_dir, limits, e) : err_set(e, TX_ENOMEM, "out of memory");

    *out = NULL;
    if (h == NULL || rc != TX_OK) {
        free(h);
        return rc;
    }
    h->limits = *limits;
    pthread_mutex_init(&h->mutex, NULL);
    pthread_cond_init(&h->has_work, NULL);
    if (limits->keep_ms == 0 || thread_start(&h->thread, run_jobs, h) != 0) {
        history_store_close(&h->store);
        free(h);
        return limits->keep_ms == 0 ? TX_OK : err_set(e, TX_ENOMEM, "cannot start a thread for the history");
    }
    uv_timer_init(loop, &h->timer);
    uv_async_init(loop, &h->finished, on_finished);
    h->timer.data = h->finished.data = h;
    *out = h;
    return TX_OK;
}

void history_start(struct history *h, const struct replog *replog)
{
    struct replog_status log;

    if (h == NULL)
        return;
    replog_get_status(replog, &log);
    h->replog = replog;
    h->first_index = h->span.after = h->span.last = log.applied_index;
    uv_timer_start(&h->timer, on_timer, 0, FLUSH_MS);
}

void history_stop(struct history *h)
{
    if (h == NULL || h->is_closing)
        return;
    if (h->replog != NULL)
        batch_flush(h, 0);
    uv_timer_stop(&h->timer);
    h->replog = NULL;
    pthread_mutex_lock(&h->mutex);
    h->is_closing = true;
    pthread_mutex_unlock(&h->mutex);
    pthread_cond_signal(&h->has_work);
    pthread_join(h->thread, NULL);
    on_finished(&h->finished);
}

/* on_finished() can run until its handle is closed. */
static void on_closed(uv_handle_t *handle)
{
    struct history *h = handle->data;

    pthread_cond_destroy(&h->has_work);
    pthread_mutex_destroy(&h->mutex);
    free(h);
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct history *h = handle->data;

    uv_close((uv_handle_t *)&h->finished, on_closed);
}

void history_close(struct history *h)
{
    if (h == NULL)
        return;
    history_stop(h);
    history_store_close(&h->store);
    uv_close((uv_handle_t *)&h->timer, on_timer_closed);
}
