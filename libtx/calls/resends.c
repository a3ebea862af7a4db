/* owed: see resends.h. */
#include "libtx/calls/resends.h"

#include <stdlib.h>

enum { OWED_MOMENT_MS = 20 };

/* A kept request: a call without a waiter and without a deadline. */
struct debt {
    TAILQ_ENTRY(debt) link;
    struct txid id;
    enum verdict verdict;
    uint64_t since_ms;
    size_t bytes;
    struct call call;
};

void owed_open(struct owed *o, struct calls *calls)
{
    *o = (struct owed){.calls = calls};
    TAILQ_INIT(&o->debts);
    pthread_mutex_init(&o->mutex, NULL);
}

/* The caller must hold the mutex. */
static void debt_remove(struct owed *o, struct debt *d)
{
    TAILQ_REMOVE(&o->debts, d, link);
    o->n--;
    o->bytes -= d->bytes;
    call_end(&d->call);
    free(d);
}

void owed_close(struct owed *o)
{
    while (!TAILQ_EMPTY(&o->debts))
        debt_remove(o, TAILQ_FIRST(&o->debts));
    pthread_mutex_destroy(&o->mutex);
}

static bool debt_is_answered(const struct debt *d)
{
    return call_due_ms(&d->call) == UINT64_MAX;
}

/* Removes the oldest requests as long as they are answered or the limits are exceeded. */
static void owed_trim(struct owed *o)
{
    struct debt *d;

    while ((d = TAILQ_FIRST(&o->debts)) != NULL &&
           (o->n > OWED_LIMIT || o->bytes > OWED_BYTES || debt_is_answered(d)))
        debt_remove(o, d);
}

void owed_add(struct owed *o, const struct wire_message *m)
{
    struct debt *d = calloc(1, sizeof *d);
    enum wire_type want = m->type == WIRE_LOCK ? WIRE_LOCKED : WIRE_DECIDED;

    if (d == NULL || call_start(&d->call, o->calls, NULL, m, NULL, want, UINT64_MAX - 1, NULL) != TX_OK) {
        free(d);
        return;
    }
    if (m->type == WIRE_DECIDE) {
        d->id = m->decide.id;
        d->verdict = (enum verdict)m->decide.verdict;
    }
    d->since_ms = call_now_ms();
    d->bytes = d->call.request.len;
    pthread_mutex_lock(&o->mutex);
    TAILQ_INSERT_TAIL(&o->debts, d, link);
    o->n++;
    o->bytes += d->bytes;
    owed_trim(o);
    pthread_mutex_unlock(&o->mutex);
}

enum verdict owed_verdict(struct owed *o, const struct txid *id)
{
    enum verdict verdict = VERDICT_NONE;
    struct debt *d;

    pthread_mutex_lock(&o->mutex);
    TAILQ_FOREACH(d, &o->debts, link)
    {
        if (txid_equal(&d->id, id))
            verdict = d->verdict;
    }
    pthread_mutex_unlock(&o->mutex);
    return verdict;
}

uint64_t owed_due_ms(struct owed *o)
{
    uint64_t from = UINT64_MAX - OWED_MS;

    pthread_mutex_lock(&o->mutex);
    if (!TAILQ_EMPTY(&o->debts))
        from = TAILQ_FIRST(&o->debts)->since_ms;
    if (from < o->asked_ms)
        from = o->asked_ms;
    pthread_mutex_unlock(&o->mutex);
    return from + OWED_MS;
}

static void owed_listen(struct owed *o)
{
    uint64_t until_ms = call_now_ms() + OWED_MOMENT_MS;
    struct waiter *w = calls_waiter_take(o->calls);

    if (w != NULL)
        calls_wait(o->calls, w, NULL, 0, until_ms);
    else
        (void)poll(NULL, 0, OWED_MOMENT_MS);
    calls_waiter_give(o->calls, w);
}

/* Returns true if all requests are answered. */
static bool owed_step(struct owed *o)
{
    struct debt *d, *next;
    bool none;

    pthread_mutex_lock(&o->mutex);
    for (d = TAILQ_FIRST(&o->debts); d != NULL; d = next) {
        next = TAILQ_NEXT(d, link);
        if (call_step(&d->call))
            debt_remove(o, d);
    }
    o->asked_ms = call_now_ms();
    none = TAILQ_EMPTY(&o->debts);
    pthread_mutex_unlock(&o->mutex);
    return none;
}

/* Reads first, because an unread answer may already be there. Only then resends. */
void owed_ask(struct owed *o)
{
    owed_listen(o);
    (void)owed_step(o);
}

void owed_settle(struct owed *o, uint64_t until_ms)
{
    while (!owed_step(o) && call_now_ms() < until_ms)
        owed_listen(o);
}
