/* ledger_locks: grants, queues, breaks and releases named locks, and detects deadlocks among their waiters
 * (docs/internals/architecture.md, "Locks").
 *
 * There is no record type for releasing a lock. A locker with a decision ends when all its branches are
 * finished. Any other locker ends when it can no longer commit: its client has acknowledged its number, or its
 * session is over. */
#define HASH_NONFATAL_OOM 1 /* before any header includes uthash.h */
#include "coordinator/ledger/ledger_locks.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "coordinator/ledger/ledger_table.h"
#include "libtx/libtx.h"

/* Storage of locks, lockers and claims */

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

/* Frees the locker, which must have no claims. */
static void locker_remove(struct lock_table *t, struct locker *k)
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

/* Removes the claim. Returns its lock, or NULL if the lock had no other claim and is gone. */
static struct named_lock *lock_claim_remove(struct lock_table *t, struct lock_claim *c)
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

/* Takes the lock away from this owner, and grants it to the next waiters. */
static void break_claim(struct lock_table *t, struct lock_claim *c)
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

void locker_release(struct lock_table *t, struct locker *k)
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

/* Makes the transaction a second owner of the lock that a tx_lock handle holds, with the same token. */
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

/* Applies a LOCK_ACQUIRE, LOCK_TRY, LOCK_REQUIRE or LOCK_WITHDRAW request. Returns 0 or TX_ENOMEM. */
static int apply_request(struct lock_table *t, uint64_t session, uint64_t sequence,
                         const struct lock_request *r)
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

/* Applying records */

const struct lock_table *ledger_locks(const struct ledger *l)
{
    return &l->locks;
}

bool ledger_uses_locks(const struct ledger *l)
{
    return l->locks.next_token != 0;
}

static bool is_number_open(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    const struct session_entry *s = ledger_find_session(l, session);

    return s != NULL && s->s.state == SESSION_OPEN && !ranges_contains(&s->acknowledged, sequence);
}

/* ◆ A decided or staged transaction keeps its locks whatever happens to its session. Otherwise the next owner
 * could read a database in which the commit is not visible yet. */
static bool locker_is_over(const struct ledger *l, const struct locker *k)
{
    const struct decision_entry *e = ledger_find_decision(l, k->session, k->sequence);

    return e != NULL ? e->d.ended : !is_number_open(l, k->session, k->sequence);
}

/* Returns the fencing token for the first lock. After a restore, the lost log may have issued tokens already.
 * The next session number is then a safe start, because the restore has moved it beyond all those tokens. */
static uint64_t first_token(const struct ledger *l)
{
    return l->lost.n > 0 ? l->next_session : 1;
}

int ledger_apply_lock(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result)
{
    (void)index;
    (void)result;
    if (!ledger_uses_locks(l))
        l->locks.next_token = first_token(l);
    if (!is_number_open(l, r->session, r->sequence) || ledger_find_decision(l, r->session, r->sequence) != NULL)
        return 0;
    return apply_request(&l->locks, r->session, r->sequence, &r->lock);
}

static struct lock_claim *breakable_owner(const struct ledger *l, const char *name, uint64_t token)
{
    const struct named_lock *lock = lock_table_find(&l->locks, name);

    for (struct lock_claim *c = lock != NULL ? lock->owners : NULL; c != NULL; c = c->next)
        if (c->token <= token && ledger_find_decision(l, c->locker->session, c->locker->sequence) == NULL)
            return c;
    return NULL;
}

/* Owners with a newer token than the record's keep the lock, so a duplicate record does no harm. */
int ledger_apply_break(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result)
{
    struct lock_claim *c;

    (void)index;
    (void)result;
    if (r->break_lock.token >= l->locks.next_token)
        return 0;
    while ((c = breakable_owner(l, r->break_lock.name, r->break_lock.token)) != NULL)
        break_claim(&l->locks, c);
    return 0;
}

const char *ledger_lost_lock(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    const struct locker *k = locker_find(&l->locks, session, sequence);

    return k != NULL && k->state == LOCK_BROKEN ? k->broken : NULL;
}

static void collect_locker(struct ledger *l, struct locker *k)
{
    if (k != NULL && locker_is_over(l, k))
        locker_release(&l->locks, k);
    else if (k != NULL && ledger_find_decision(l, k->session, k->sequence) != NULL)
        k->thread = 0;
}

static void collect_lockers_of(struct ledger *l, uint64_t session)
{
    const struct lock_session *s = lock_table_session(&l->locks, session);
    struct locker *first = s != NULL ? s->lockers : NULL, *k, *next;

    DL_FOREACH_SAFE(first, k, next)
    {
        collect_locker(l, k);
    }
}

static void collect_all_lockers(struct ledger *l)
{
    struct locker *k, *next;

    HASH_ITER(hh, l->locks.lockers, k, next)
    {
        collect_locker(l, k);
    }
}

static void collect_acknowledged(struct ledger *l, const struct record *r)
{
    const struct range *first = r->acknowledge.ranges;

    if (r->acknowledge.n_ranges == 1 && first->from == first->to)
        collect_locker(l, locker_find(&l->locks, r->session, first->from));
    else
        collect_lockers_of(l, r->session);
}

void ledger_collect_locks(struct ledger *l, const struct record *r)
{
    switch (r->type) {
    case RECORD_ACKNOWLEDGE:
        collect_acknowledged(l, r);
        break;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
        l->locks.wakeups++;
        collect_lockers_of(l, r->session);
        break;
    case RECORD_REVOKE_KEY:
    case RECORD_RESTORE:
    case RECORD_OLD_IMAGE:
        l->locks.wakeups++;
        collect_all_lockers(l);
        break;
    default:
        collect_locker(l, locker_find(&l->locks, r->session, r->sequence));
    }
}

bool ledger_locks_collected(const struct ledger *l)
{
    for (const struct locker *k = l->locks.lockers; k != NULL; k = k->hh.next)
        if (locker_is_over(l, k))
            return false;
    return true;
}
