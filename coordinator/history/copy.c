/* copy: asks other nodes for files of the history, answers them, and stores their answers.
 *
 * A request has the oldest time of interest (u64), and then the wanted entries as ranges (2 × u64 each). An
 * answer has a file's content, which may be empty. */
#include "coordinator/history/copy.h"

#include <stdlib.h>

#include "libtx/shared/util/clock.h"

enum { COPY_REQUEST = 1, COPY_ANSWER = 2 };

enum {
    IDLE_MS = 1000,       /* between two looks at the history's status */
    ANSWER_MS = 3000,     /* how long to wait for an answer */
    REST_MS = 30000,      /* after no node has had anything */
    BYTES_PER_MS = 16384, /* limits the rate to about 16 MB/s */
    JOB_LIMIT = PEER_NODES,
};

/* Asking */

/* Returns the n-th of the other nodes that are up, or 0. The leader comes last. */
static uint64_t find_source(const struct history_copy *c, size_t n)
{
    size_t n_nodes;
    const struct group_node *nodes = group_nodes(c->group, &n_nodes);
    struct replog_status log;

    replog_get_status(c->replog, &log);
    for (const struct group_node *node = nodes; node < nodes + n_nodes; node++) {
        if (node->id != log.node_id && node->id != log.leader_id && group_alive(c->group, node) && n-- == 0)
            return node->id;
    }
    return n == 0 && log.leader_id != log.node_id ? log.leader_id : 0;
}

static void send_request(struct history_copy *c, const struct history_status *status)
{
    uint64_t wall_ms = clock_wall_ms(), keep_ms = history_get_limits(c->history)->keep_ms;
    struct buf out;

    buf_init(&out);
    buf_put_u8(&out, COPY_REQUEST);
    buf_put_u64(&out, wall_ms > keep_ms ? wall_ms - keep_ms : 0);
    for (size_t i = 0; i < status->n_wanted; i++) {
        buf_put_u64(&out, status->wanted[i].from);
        buf_put_u64(&out, status->wanted[i].to);
    }
    group_send_history(c->group, c->asked_node, &out);
    buf_release(&out);
}

static bool is_resting(const struct history_copy *c, const struct history_status *status)
{
    return uv_now(c->timer.loop) < c->rest_until_ms && c->rested_on.from == status->wanted[0].from &&
           c->rested_on.to == status->wanted[0].to;
}

static void on_timer(uv_timer_t *timer)
{
    struct history_copy *c = timer->data;
    const struct history_status *status = history_get_status(c->history);
    bool wants = status->n_wanted > 0 && !is_resting(c, status);

    c->n_tried += c->asked_node != 0;
    c->asked_node = wants ? find_source(c, c->n_tried) : 0;
    if (c->asked_node != 0) {
        send_request(c, status);
    } else if (c->n_tried > 0) {
        c->n_tried = 0;
        c->rest_until_ms = uv_now(timer->loop) + REST_MS;
        c->rested_on = status->wanted[0];
    }
    uv_timer_start(timer, on_timer, c->asked_node != 0 ? ANSWER_MS : IDLE_MS, 0);
}

/* Jobs */

struct copy_job {
    struct history_job job; /* must be first, because it is cast to this struct */
    struct history_copy *copy;
    uint64_t from;
    struct buf answer;
    bool has_stored;
    size_t len;
    uint8_t message[]; /* without its type */
};

static const struct history_file *find_wanted(const struct history_store *store, struct cur request)
{
    uint64_t since_ms = cur_u64(&request);

    while (!request.bad && !cur_done(&request)) {
        uint64_t from = cur_u64(&request), to = cur_u64(&request);
        const struct history_file *f = history_store_find(store, to);

        if (f != NULL && f->span.last >= from && f->span.until_ms >= since_ms)
            return f;
    }
    return NULL;
}

static void serve_run(struct history_job *job, struct history_store *store)
{
    struct copy_job *j = (struct copy_job *)job;
    const struct history_file *f;
    struct cur request;
    uint8_t *data;
    size_t len;

    cur_init(&request, j->message, j->len);
    f = find_wanted(store, request);
    buf_put_u8(&j->answer, COPY_ANSWER);
    if (f != NULL && history_store_read(store, f, &data, &len) == TX_OK) {
        buf_put_bytes(&j->answer, data, len);
        free(data);
    }
}

static void serve_done(struct history_job *job)
{
    struct copy_job *j = (struct copy_job *)job;

    j->copy->n_jobs--;
    if (j->copy->history != NULL)
        group_send_history(j->copy->group, j->from, &j->answer);
    buf_release(&j->answer);
    free(j);
}

static void store_run(struct history_job *job, struct history_store *store)
{
    struct copy_job *j = (struct copy_job *)job;

    j->has_stored = store->log_id != 0 && history_store_add_file(store, j->message, j->len, clock_wall_ms());
}

static void store_done(struct history_job *job)
{
    struct copy_job *j = (struct copy_job *)job;
    struct history_copy *c = j->copy;

    c->n_jobs--;
    if (c->history != NULL && c->asked_node == j->from) {
        if (j->has_stored)
            c->asked_node = 0; /* ask the same node again */
        uv_timer_start(&c->timer, on_timer, j->len / BYTES_PER_MS, 0);
    }
    free(j);
}

void history_copy_take(struct history_copy *c, uint64_t from, const void *data, size_t len)
{
    const uint8_t *message = data;
    struct copy_job *j;

    if (c->history == NULL || len == 0 || c->n_jobs >= JOB_LIMIT || (j = calloc(1, sizeof *j + len)) == NULL)
        return;
    j->job.run = *message == COPY_REQUEST ? serve_run : store_run;
    j->job.done = *message == COPY_REQUEST ? serve_done : store_done;
    j->copy = c;
    j->from = from;
    j->len = len - 1;
    memcpy(j->message, message + 1, j->len);
    if (history_submit(c->history, &j->job))
        c->n_jobs++;
    else
        free(j);
}

void history_copy_start(struct history_copy *c, uv_loop_t *loop, struct history *history, struct group *group,
                        const struct replog *replog)
{
    if (history == NULL || !group_is_listening(group))
        return;
    *c = (struct history_copy){.history = history, .group = group, .replog = replog};
    uv_timer_init(loop, &c->timer);
    c->timer.data = c;
    uv_timer_start(&c->timer, on_timer, IDLE_MS, 0);
}

void history_copy_stop(struct history_copy *c)
{
    if (c->history != NULL)
        uv_close((uv_handle_t *)&c->timer, NULL);
    c->history = NULL;
}
