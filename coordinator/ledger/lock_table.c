/* lock_table: see lock_table.h. This file stores locks, lockers and claims. */
#define HASH_NONFATAL_OOM 1
#include "coordinator/ledger/lock_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

struct named_lock *lock_table_find(const struct lock_table *t, const char *name)
{
    struct named_lock *lock;

    HASH_FIND_STR(t->locks, name, lock);
    return lock;
}

struct lock_session *lock_table_session(const struct lock_table *t, uint64_t id)
{
    struct lock_session *s;

    HASH_FIND(hh, t->sessions, &id, sizeof id, s);
    return s;
}

struct locker *locker_find(const struct lock_table *t, uint64_t session, uint64_t sequence)
{
    const uint64_t key[2] = {session, sequence};
    struct locker *k;

    HASH_FIND(hh, t->lockers, key, sizeof key, k);
    return k;
}

static struct lock_session *lock_session_get(struct lock_table *t, uint64_t id)
{
    struct lock_session *s = lock_table_session(t, id);

    if (s != NULL || (s = calloc(1, sizeof *s)) == NULL)
        return s;
    s->id = id;
    HASH_ADD(hh, t->sessions, id, sizeof id, s);
    if (s->hh.tbl != NULL)
        return s;
    free(s);
    return NULL;
}

struct locker *locker_add(struct lock_table *t, uint64_t session, uint64_t sequence)
{
    struct locker *k = malloc(sizeof *k);

    if (k == NULL)
        return NULL;
    *k = (struct locker){.session = session, .sequence = sequence, .state = LOCK_GONE};
    HASH_ADD(hh, t->lockers, session, 2 * sizeof session, k);
    if (k->hh.tbl != NULL && (k->home = lock_session_get(t, session)) == NULL)
        HASH_DEL(t->lockers, k);
    if (k->home == NULL) {
        free(k);
        return NULL;
    }
    DL_APPEND(k->home->lockers, k);
    k->home->n_lockers++;
    return k;
}

void locker_set_state(struct locker *k, enum lock_state state)
{
    if (k->state == LOCK_QUEUED)
        DL_DELETE2(k->home->waiting, k, wait_prev, wait_next);
    k->state = state;
    if (k->state == LOCK_QUEUED)
        DL_APPEND2(k->home->waiting, k, wait_prev, wait_next);
}

struct lock_claim *locker_last_claim(const struct locker *k)
{
    return k->claims != NULL ? k->claims->locker_prev : NULL;
}

void locker_remove(struct lock_table *t, struct locker *k)
{
    struct lock_session *s = k->home;

    assert(k->claims == NULL);
    locker_set_state(k, LOCK_GONE);
    DL_DELETE(s->lockers, k);
    HASH_DEL(t->lockers, k);
    free(k);
    if (--s->n_lockers > 0)
        return;
    HASH_DEL(t->sessions, s);
    free(s);
}

static struct named_lock *named_lock_get(struct lock_table *t, const char *name)
{
    struct named_lock *lock = lock_table_find(t, name);
    size_t size = strlen(name) + 1;

    if (lock != NULL || (lock = calloc(1, sizeof *lock + size)) == NULL)
        return lock;
    memcpy(lock->name, name, size);
    HASH_ADD_STR(t->locks, name, lock);
    if (lock->hh.tbl != NULL)
        return lock;
    free(lock);
    return NULL;
}

static struct lock_claim **list_of_claim(const struct lock_claim *c)
{
    return c->token != 0 ? &c->lock->owners : &c->lock->waiters;
}

/* Inserts the claim into the locker's list, sorted by request number. Claims arrive out of order only from a
 * snapshot. */
static void insert_by_request(struct locker *k, struct lock_claim *c)
{
    struct lock_claim *next;

    DL_APPEND2(k->claims, c, locker_prev, locker_next);
    for (struct lock_claim *other = k->claims; other != c; other = next) {
        next = other->locker_next;
        if (other->request < c->request)
            continue;
        DL_DELETE2(k->claims, other, locker_prev, locker_next);
        DL_APPEND2(k->claims, other, locker_prev, locker_next);
    }
}

struct lock_claim *lock_claim_add(struct lock_table *t, const char *name, const struct lock_claim *from)
{
    struct lock_claim *c = malloc(sizeof *c);
    struct named_lock *lock = c != NULL ? named_lock_get(t, name) : NULL;

    if (lock == NULL) {
        free(c);
        return NULL;
    }
    *c = *from;
    c->lock = lock;
    DL_APPEND(*list_of_claim(c), c);
    insert_by_request(c->locker, c);
    lock->n_claims++;
    c->locker->home->n_claims++;
    t->n_claims++;
    return c;
}

struct named_lock *lock_claim_remove(struct lock_table *t, struct lock_claim *c)
{
    struct named_lock *lock = c->lock;

    DL_DELETE(*list_of_claim(c), c);
    DL_DELETE2(c->locker->claims, c, locker_prev, locker_next);
    c->locker->home->n_claims--;
    t->n_claims--;
    free(c);
    if (--lock->n_claims > 0)
        return lock;
    HASH_DEL(t->locks, lock);
    free(lock);
    return NULL;
}

void lock_table_clear(struct lock_table *t)
{
    struct locker *k, *next;
    struct lock_claim *c, *next_claim;

    HASH_ITER(hh, t->lockers, k, next)
    {
        DL_FOREACH_SAFE2(k->claims, c, next_claim, locker_next)
        {
            (void)lock_claim_remove(t, c);
        }
        locker_remove(t, k);
    }
}
