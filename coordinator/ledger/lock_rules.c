/* lock_rules: grants, queues, upgrades and deadlocks. See lock_table.h. */
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "coordinator/ledger/lock_table.h"
#include "libtx/libtx.h"

/* Grants */

static bool has_conflict(const struct lock_claim *c)
{
    for (const struct lock_claim *o = c->lock->owners; o != NULL; o = o->next)
        if (o->locker != c->locker && !(o->is_shared && c->is_shared))
            return true;
    return false;
}

/* Grants the lock to waiters in queue order, up to the first conflict. Nobody overtakes, so readers cannot
 * starve a writer. */
static void grant_waiters(struct lock_table *t, struct named_lock *lock)
{
    struct lock_claim *c;

    while ((c = lock->waiters) != NULL && !has_conflict(c)) {
        DL_DELETE(lock->waiters, c);
        DL_APPEND(lock->owners, c);
        c->token = t->next_token++;
        c->since_ms = t->now_ms;
        locker_set_state(c->locker, LOCK_GRANTED);
    }
}

static void give_up_claim(struct lock_table *t, struct lock_claim *c)
{
    struct named_lock *lock = lock_claim_remove(t, c);

    if (lock == NULL)
        return;
    t->wakeups++;
    grant_waiters(t, lock);
}

static void stop_waiting(struct lock_table *t, struct locker *k, enum lock_state state)
{
    if (k->state == LOCK_QUEUED)
        give_up_claim(t, locker_last_claim(k));
    locker_set_state(k, state);
}

void lock_rules_break(struct lock_table *t, struct lock_claim *c)
{
    struct locker *k = c->locker;
    struct lock_claim *next;

    if (k->state != LOCK_BROKEN)
        snprintf(k->broken, sizeof k->broken, "%s", c->lock->name);
    stop_waiting(t, k, LOCK_BROKEN);
    for (struct lock_claim *upgrade = c->locker_next; upgrade != NULL; upgrade = next) {
        next = upgrade->locker_next;
        if (upgrade->lock == c->lock)
            give_up_claim(t, upgrade);
    }
    give_up_claim(t, c);
    t->wakeups++;
}

void lock_rules_release(struct lock_table *t, struct locker *k)
{
    while (k->claims != NULL)
        give_up_claim(t, locker_last_claim(k));
    locker_remove(t, k);
}

/* Deadlocks. A waiter depends on every owner of its lock, directly or through the waiters before it. Only a new
 * waiter can close a cycle, so the search starts there. */

bool locker_is_stalled_by(const struct locker *owner, const struct locker *waiter)
{
    return owner == waiter || (owner->thread == waiter->thread && (owner->is_handle || waiter->is_handle));
}

/* Adds the locks that `owner` is blocked on to *todo. Returns true if the waiting request `start` is what
 * stalls `owner`, which closes a cycle. */
static bool follow_owner(const struct lock_table *t, const struct locker *owner, const struct locker *start,
                         struct named_lock **todo)
{
    for (const struct locker *w = owner->home->waiting; w != NULL; w = w->wait_next) {
        struct named_lock *lock = locker_last_claim(w)->lock;

        if (!locker_is_stalled_by(owner, w))
            continue;
        if (w == start)
            return true;
        if (lock->search == t->searches)
            continue;
        lock->search_next = *todo;
        *todo = lock;
        lock->search = t->searches;
    }
    return false;
}

static bool closes_cycle(struct lock_table *t, const struct lock_claim *c)
{
    /* A locker that upgrades does not wait for itself, but others may wait for it. */
    const struct locker *upgrader = c->locker;
    struct named_lock *todo = c->lock;

    t->searches++;
    for (todo->search_next = NULL; todo != NULL; upgrader = NULL) {
        const struct lock_claim *o = todo->owners;

        for (todo = todo->search_next; o != NULL; o = o->next)
            if (o->locker != upgrader && follow_owner(t, o->locker, c->locker, &todo))
                return true;
    }
    return false;
}

/* Requests */

/* Returns the locker's granted claim on `name`, or NULL. A shared claim counts only if `is_shared` is set. */
static const struct lock_claim *owned_claim(const struct locker *k, const char *name, bool is_shared)
{
    for (const struct lock_claim *c = k->claims; c != NULL; c = c->locker_next)
        if (c->token != 0 && (is_shared || !c->is_shared) && strcmp(c->lock->name, name) == 0)
            return c;
    return NULL;
}

static struct lock_claim *make_claim(struct lock_table *t, struct locker *k, const struct lock_request *r,
                                     uint64_t token)
{
    const struct lock_claim c = {
        .locker = k, .request = r->number, .token = token, .since_ms = t->now_ms, .is_shared = r->is_shared};

    return lock_claim_add(t, r->name, &c);
}

static int enqueue_claim(struct lock_table *t, struct locker *k, const struct lock_request *r)
{
    struct lock_claim *c = make_claim(t, k, r, 0);

    if (c == NULL)
        return TX_ENOMEM;
    if (owned_claim(k, r->name, true) != NULL) { /* an upgrade goes first: all others wait for this owner */
        DL_DELETE(c->lock->waiters, c);
        DL_PREPEND(c->lock->waiters, c);
    }
    locker_set_state(k, LOCK_QUEUED);
    grant_waiters(t, c->lock);
    if (c->token == 0 && r->op == LOCK_TRY)
        stop_waiting(t, k, LOCK_TAKEN);
    else if (c->token == 0 && closes_cycle(t, c))
        stop_waiting(t, k, LOCK_DEADLOCK);
    return 0;
}

/* The transaction becomes an owner beside the handle, with the same token. */
static int join_handle(struct lock_table *t, struct locker *k, const struct lock_request *r)
{
    const struct locker *handle = locker_find(t, k->session, r->handle);
    const struct lock_claim *held = handle != NULL ? owned_claim(handle, r->name, r->is_shared) : NULL;

    if (held == NULL) {
        snprintf(k->broken, sizeof k->broken, "%s", r->name);
        locker_set_state(k, LOCK_BROKEN);
        return 0;
    }
    locker_set_state(k, LOCK_GRANTED);
    if (owned_claim(k, r->name, r->is_shared) != NULL)
        return 0;
    return make_claim(t, k, r, held->token) == NULL ? TX_ENOMEM : 0;
}

/* A withdrawal has the number of the request that it undoes, and may arrive before it. */
static bool is_outdated(const struct locker *k, const struct lock_request *r)
{
    return k->state == LOCK_BROKEN || r->number < k->request ||
           (r->number == k->request && r->op != LOCK_WITHDRAW);
}

static int serve_request(struct lock_table *t, struct locker *k, const struct lock_request *r)
{
    struct lock_claim *last = locker_last_claim(k);

    if (r->op == LOCK_REQUIRE)
        return join_handle(t, k, r);
    if (r->op != LOCK_WITHDRAW && owned_claim(k, r->name, r->is_shared) == NULL)
        return enqueue_claim(t, k, r);
    if (r->op != LOCK_WITHDRAW)
        locker_set_state(k, LOCK_GRANTED);
    else if (last != NULL && last->request == r->number)
        give_up_claim(t, last);
    return 0;
}

int lock_rules_request(struct lock_table *t, uint64_t session, uint64_t sequence, const struct lock_request *r)
{
    struct locker *k = locker_find(t, session, sequence);

    if (k == NULL && (k = locker_add(t, session, sequence)) == NULL)
        return TX_ENOMEM;
    if (is_outdated(k, r))
        return 0;
    stop_waiting(t, k, LOCK_GONE);
    k->request = r->number;
    k->thread = r->thread;
    k->is_handle = r->handle == sequence;
    return serve_request(t, k, r);
}
