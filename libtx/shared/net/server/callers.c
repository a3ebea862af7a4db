/* callers: keeps the lists of a front's connections, and frees one only when the loop cannot be using it. */
#include "libtx/shared/net/server/callers.h"

#include <stdlib.h>
#include <utlist.h>

#include "libtx/shared/net/server/listener.h"
#include "libtx/shared/util/clock.h"

/* The open connections of one key. */
struct key_holder {
    uint8_t key[KEY_SIZE];
    struct caller *callers; /* the one silent longest comes first */
    unsigned n;
    UT_hash_handle hh;
};

static void enter_state(struct callers *t, struct caller *c, enum caller_state state)
{
    DL_APPEND(t->in[state], c);
    t->n_in[state]++;
    c->state = state;
    c->since_ms = clock_now_ms();
}

void callers_add(struct callers *t, struct caller *c)
{
    enter_state(t, c, CALLER_NEW);
}

/* Moves the caller to the end of its key's list, or takes a closed one out of it. */
static void update_holder(struct callers *t, struct caller *c)
{
    struct key_holder *h = c->holder;

    DL_DELETE2(h->callers, c, same_key_prev, same_key_next);
    if (c->state != CALLER_CLOSED) {
        DL_APPEND2(h->callers, c, same_key_prev, same_key_next);
        return;
    }
    c->holder = NULL;
    if (--h->n > 0)
        return;
    HASH_DEL(t->holders, h);
    free(h);
}

void callers_move(struct callers *t, struct caller *c, enum caller_state state)
{
    DL_DELETE(t->in[c->state], c);
    t->n_in[c->state]--;
    enter_state(t, c, state);
    if (c->holder != NULL)
        update_holder(t, c);
}

bool callers_publish(struct callers *t, struct caller *c)
{
    pthread_mutex_lock(&t->lock);
    c->number = ++t->last_number;
    HASH_ADD(hh, t->by_number, number, sizeof c->number, c);
    if (c->hh.tbl == NULL)
        c->number = 0;
    pthread_mutex_unlock(&t->lock);
    return c->number != 0;
}

static struct key_holder *get_holder(struct callers *t, const uint8_t key[KEY_SIZE])
{
    struct key_holder *h;

    HASH_FIND(hh, t->holders, key, KEY_SIZE, h);
    if (h != NULL)
        return h;
    h = calloc(1, sizeof *h);
    if (h == NULL)
        return NULL;
    memcpy(h->key, key, KEY_SIZE);
    HASH_ADD(hh, t->holders, key, KEY_SIZE, h);
    if (h->hh.tbl != NULL)
        return h;
    free(h);
    return NULL;
}

bool callers_count_key(struct callers *t, struct caller *c, unsigned limit)
{
    struct key_holder *h = c->holder = get_holder(t, c->key);

    if (h == NULL)
        return false;
    DL_APPEND2(h->callers, c, same_key_prev, same_key_next);
    if (++h->n > limit)
        callers_move(t, h->callers, CALLER_CLOSED);
    return true;
}

/* The loop locks a link before it releases the table. So it has finished with the caller once this has held
 * both locks. */
static void withdraw(struct callers *t, struct caller *c)
{
    pthread_mutex_lock(&t->lock);
    HASH_DEL(t->by_number, c);
    pthread_mutex_unlock(&t->lock);
    pthread_mutex_lock(&c->link.lock);
    pthread_mutex_unlock(&c->link.lock);
}

void callers_free_closed(struct callers *t)
{
    struct caller *c, *next;

    DL_FOREACH_SAFE(t->in[CALLER_CLOSED], c, next)
    {
        if (c->number != 0)
            withdraw(t, c);
        link_release(&c->link);
        listener_note_closed(c->was_silent);
        free(c);
    }
    t->in[CALLER_CLOSED] = NULL;
    t->n_in[CALLER_CLOSED] = 0;
}

struct caller *callers_lock(struct callers *t, uint64_t number)
{
    struct caller *c;

    pthread_mutex_lock(&t->lock);
    HASH_FIND(hh, t->by_number, &number, sizeof number, c);
    if (c != NULL)
        pthread_mutex_lock(&c->link.lock);
    pthread_mutex_unlock(&t->lock);
    return c;
}

void callers_visit(struct callers *t, void (*visit)(struct caller *c, void *arg), void *arg)
{
    pthread_mutex_lock(&t->lock);
    for (struct caller *c = t->by_number; c != NULL; c = c->hh.next) {
        pthread_mutex_lock(&c->link.lock);
        visit(c, arg);
        pthread_mutex_unlock(&c->link.lock);
    }
    pthread_mutex_unlock(&t->lock);
}
