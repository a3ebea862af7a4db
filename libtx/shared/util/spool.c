/* spool: two buffers of lines. Callers fill one while the thread writes the other. */
#include "libtx/shared/util/spool.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/thread.h"

struct spool {
    struct spool_ops ops;
    pthread_t thread;
    pthread_mutex_t mutex; /* guards the fields below, but is free during a callback */
    pthread_cond_t filled, written;
    char *filling; /* one of `buffers`: lines with their NULs */
    size_t len;
    uint64_t n_put, n_written; /* these also number the lines, from 1 */
    uint64_t n_dropped;
    uint64_t n_unreported;         /* lines that did not fit into `filling` */
    uint64_t last_late;            /* the newest line that its caller has left unwritten */
    uint64_t last_vital;           /* the newest vital line */
    uint64_t vital_since_ms;       /* since when vital lines have been waiting */
    uint64_t progress_ms;          /* when the oldest unwritten line became the oldest */
    uint64_t second_ms, waited_us; /* how long callers have waited since second_ms */
    bool is_stopping;
    char buffers[2][SPOOL_BYTES + SPOOL_RESERVE_BYTES];
};

/* The thread */

static void spool_write_buffer(struct spool *s)
{
    const char *line = s->filling, *end = line + s->len;
    uint64_t n_dropped = s->n_unreported;

    s->filling = line == s->buffers[0] ? s->buffers[1] : s->buffers[0];
    s->len = 0;
    s->n_unreported = 0;
    while (line < end) {
        pthread_mutex_unlock(&s->mutex);
        s->ops.write(s->ops.arg, line);
        line += strlen(line) + 1;
        /* Report before the last line counts as written, so that a drain includes the report. */
        if (line == end && n_dropped > 0)
            s->ops.report_dropped(s->ops.arg, n_dropped);
        pthread_mutex_lock(&s->mutex);
        s->n_written++;
        s->progress_ms = clock_now_ms();
        pthread_cond_broadcast(&s->written);
    }
}

static void *spool_run(void *arg)
{
    struct spool *s = arg;

    pthread_mutex_lock(&s->mutex);
    while (s->len > 0 || !s->is_stopping) {
        if (s->len > 0)
            spool_write_buffer(s);
        else
            pthread_cond_wait(&s->filled, &s->mutex);
    }
    pthread_mutex_unlock(&s->mutex);
    return NULL;
}

struct spool *spool_start(const struct spool_ops *ops)
{
    struct spool *s = malloc(sizeof *s);

    if (s == NULL)
        return NULL;
    memset(s, 0,
           offsetof(struct spool, buffers)); /* leave the buffers untouched, so that they take no memory */
    s->ops = *ops;
    s->filling = s->buffers[0];
    pthread_mutex_init(&s->mutex, NULL);
    thread_init_condition(&s->filled);
    thread_init_condition(&s->written);
    if (thread_start(&s->thread, spool_run, s) == 0)
        return s;
    spool_free(s);
    return NULL;
}

/* Adding lines */

/* After a drop, refuses shorter lines too, so that there is one gap for one report. */
static bool spool_has_room(const struct spool *s, size_t size, bool is_vital)
{
    if (is_vital)
        return s->len + size <= sizeof s->buffers[0];
    return s->n_unreported == 0 && s->len + size <= SPOOL_BYTES;
}

static void spool_append(struct spool *s, const char *line, size_t size, bool is_vital)
{
    if (s->n_written == s->n_put)
        s->progress_ms = clock_now_ms();
    memcpy(s->filling + s->len, line, size);
    s->len += size;
    s->n_put++;
    if (is_vital) {
        if (s->n_written >= s->last_vital)
            s->vital_since_ms = clock_now_ms();
        s->last_vital = s->n_put;
    }
    pthread_cond_signal(&s->filled);
}

/* Returns how long a caller may wait. It does not wait behind a backlog, so a lasting stall delays it only
 * once. */
static uint64_t spool_allowance_ms(struct spool *s, uint64_t now_ms)
{
    if (now_ms - s->second_ms >= 1000) {
        s->second_ms = now_ms;
        s->waited_us = 0;
    }
    if (s->n_written < s->last_late || s->waited_us / 1000 >= SPOOL_WAIT_MS)
        return 0;
    return SPOOL_WAIT_MS - s->waited_us / 1000;
}

static void spool_await_newest(struct spool *s)
{
    uint64_t number = s->n_put, began_us = clock_now_us();
    uint64_t until_ms = began_us / 1000 + spool_allowance_ms(s, began_us / 1000);

    while (s->n_written < number && clock_now_ms() < until_ms)
        thread_wait_until(&s->written, &s->mutex, until_ms);
    s->waited_us += clock_now_us() - began_us;
    if (s->n_written < number)
        s->last_late = number;
}

void spool_put(struct spool *s, const char *line, bool is_vital)
{
    size_t size = strlen(line) + 1;
    int cancel_state = thread_block_cancel();

    pthread_mutex_lock(&s->mutex);
    if (!s->is_stopping && spool_has_room(s, size, is_vital)) {
        spool_append(s, line, size, is_vital);
        spool_await_newest(s);
    } else {
        s->n_dropped++;
        s->n_unreported++;
    }
    pthread_mutex_unlock(&s->mutex);
    thread_restore_cancel(cancel_state);
}

static bool spool_is_overdue(const struct spool *s, uint64_t number, uint64_t since_ms)
{
    return s->n_written < number && clock_now_ms() - since_ms >= SPOOL_WAIT_MS;
}

bool spool_is_stalled(struct spool *s)
{
    bool is_stalled;

    pthread_mutex_lock(&s->mutex);
    is_stalled =
        spool_is_overdue(s, s->n_put, s->progress_ms) || spool_is_overdue(s, s->last_vital, s->vital_since_ms);
    pthread_mutex_unlock(&s->mutex);
    return is_stalled;
}

uint64_t spool_count_dropped(struct spool *s)
{
    uint64_t n;

    pthread_mutex_lock(&s->mutex);
    n = s->n_dropped;
    pthread_mutex_unlock(&s->mutex);
    return n;
}

/* Ending */

bool spool_drain(struct spool *s, unsigned patience_ms)
{
    uint64_t number, until_ms = clock_now_ms() + patience_ms;
    int cancel_state = thread_block_cancel();
    bool is_drained;

    pthread_mutex_lock(&s->mutex);
    number = s->n_put;
    while (s->n_written < number && clock_now_ms() < until_ms) {
        thread_wait_until(&s->written, &s->mutex, until_ms);
        until_ms = MAX(until_ms, s->progress_ms + patience_ms);
    }
    is_drained = s->n_written >= number;
    pthread_mutex_unlock(&s->mutex);
    thread_restore_cancel(cancel_state);
    return is_drained;
}

bool spool_stop(struct spool *s, unsigned patience_ms)
{
    pthread_mutex_lock(&s->mutex);
    s->is_stopping = true;
    pthread_cond_signal(&s->filled);
    pthread_mutex_unlock(&s->mutex);
    if (!spool_drain(s, patience_ms)) {
        pthread_detach(s->thread);
        return false;
    }
    pthread_join(s->thread, NULL);
    return true;
}

void spool_free(struct spool *s)
{
    pthread_cond_destroy(&s->filled);
    pthread_cond_destroy(&s->written);
    pthread_mutex_destroy(&s->mutex);
    free(s);
}
