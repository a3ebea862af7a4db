/* resends: keeps decisions and releases of locks, and resends them until a coordinator answers. */
#include "libtx/client/session/resends.h"

#include <stdlib.h>

enum { RESENDS_MOMENT_MS = 20 };

/* A kept request: a call without a waiter and without a deadline. */
struct resend {
    TAILQ_ENTRY(resend) link;
    struct txid id;
    enum verdict verdict;
    bool is_undo;    /* withdraws a lock request, or releases a handle */
    uint64_t number; /* counts the requests, from 1 */
    uint64_t since_ms;
    size_t bytes;
    struct rpc rpc;
};

void resends_open(struct resends *all, struct rpcs *rpcs)
{
    *all = (struct resends){.rpcs = rpcs};
    TAILQ_INIT(&all->requests);
    pthread_mutex_init(&all->mutex, NULL);
}

/* The caller must hold the mutex. */
static void resend_remove(struct resends *all, struct resend *r)
{
    TAILQ_REMOVE(&all->requests, r, link);
    all->n--;
    all->bytes -= r->bytes;
    rpc_end(&r->rpc);
    free(r);
}

void resends_close(struct resends *all)
{
    while (!TAILQ_EMPTY(&all->requests))
        resend_remove(all, TAILQ_FIRST(&all->requests));
    pthread_mutex_destroy(&all->mutex);
}

/* Removes the oldest requests as long as they are answered or the limits are exceeded. */
static void resends_trim(struct resends *all)
{
    struct resend *r;

    while ((r = TAILQ_FIRST(&all->requests)) != NULL &&
           (all->n > RESENDS_LIMIT || all->bytes > RESENDS_BYTES || rpc_is_over(&r->rpc)))
        resend_remove(all, r);
}

void resends_add(struct resends *all, const struct wire_message *m)
{
    struct resend *r = calloc(1, sizeof *r);

    if (r == NULL || rpc_start(&r->rpc, all->rpcs, NULL, m, NULL, UINT64_MAX - 1, NULL) != TX_OK) {
        free(r);
        return;
    }
    if (m->type == WIRE_DECIDE) {
        r->id = m->decide.id;
        r->verdict = (enum verdict)m->decide.verdict;
    }
    r->is_undo = m->type == WIRE_LOCK && m->lock.request.number != 0;
    r->since_ms = clock_now_ms();
    r->bytes = r->rpc.request.len;
    pthread_mutex_lock(&all->mutex);
    TAILQ_INSERT_TAIL(&all->requests, r, link);
    r->number = ++all->n_added;
    all->n++;
    all->bytes += r->bytes;
    resends_trim(all);
    pthread_mutex_unlock(&all->mutex);
}

enum verdict resends_verdict(struct resends *all, const struct txid *id)
{
    enum verdict verdict = VERDICT_NONE;
    struct resend *r;

    pthread_mutex_lock(&all->mutex);
    TAILQ_FOREACH(r, &all->requests, link)
    {
        if (txid_equal(&r->id, id))
            verdict = r->verdict;
    }
    pthread_mutex_unlock(&all->mutex);
    return verdict;
}

uint64_t resends_due_ms(struct resends *all)
{
    uint64_t from = UINT64_MAX - RESENDS_MS;

    pthread_mutex_lock(&all->mutex);
    if (!TAILQ_EMPTY(&all->requests))
        from = TAILQ_FIRST(&all->requests)->since_ms;
    if (from < all->asked_ms)
        from = all->asked_ms;
    pthread_mutex_unlock(&all->mutex);
    return from + RESENDS_MS;
}

static void resends_listen(struct resends *all, int ms)
{
    uint64_t until_ms = clock_now_ms() + (uint64_t)ms;
    struct waiter *w = rpcs_waiter_take(all->rpcs);

    if (w != NULL)
        rpcs_wait(all->rpcs, w, NULL, 0, until_ms);
    else
        (void)poll(NULL, 0, ms);
    rpcs_waiter_give(all->rpcs, w);
}

/* Resends what is due, and drops the requests that are over. Returns true if none is left. */
static bool resends_step(struct resends *all)
{
    struct resend *r, *next;
    bool none;

    pthread_mutex_lock(&all->mutex);
    for (r = TAILQ_FIRST(&all->requests); r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        if (rpc_step(&r->rpc))
            resend_remove(all, r);
    }
    all->asked_ms = clock_now_ms();
    none = TAILQ_EMPTY(&all->requests);
    pthread_mutex_unlock(&all->mutex);
    return none;
}

/* Polls before it resends, because an answer may have arrived that no thread has read yet. */
void resends_ask(struct resends *all)
{
    resends_listen(all, RESENDS_MOMENT_MS);
    (void)resends_step(all);
}

/* Returns the number of the newest unanswered request up to `last`; 0: there is none. */
static uint64_t resends_newest(struct resends *all, bool only_undos, uint64_t last)
{
    uint64_t newest = 0;
    struct resend *r;

    pthread_mutex_lock(&all->mutex);
    TAILQ_FOREACH(r, &all->requests, link)
    {
        if (r->number <= last && (r->is_undo || !only_undos) && !rpc_is_over(&r->rpc))
            newest = r->number;
    }
    pthread_mutex_unlock(&all->mutex);
    return newest;
}

bool resends_are_answered(struct resends *all, bool only_undos, uint64_t *last)
{
    if (*last != UINT64_MAX)
        (void)resends_step(all);
    *last = resends_newest(all, only_undos, *last);
    return *last == 0;
}

void resends_drain(struct resends *all, uint64_t until_ms)
{
    while (!resends_step(all) && clock_now_ms() < until_ms)
        resends_listen(all, RESENDS_MOMENT_MS);
}
