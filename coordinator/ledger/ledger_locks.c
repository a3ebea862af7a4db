/* ledger_locks: ties named locks to decisions and sessions (docs/architecture.md, "Locks").
 *
 * There is no record type for releasing a lock. A locker with a decision ends when all its branches are
 * finished. Any other ends when it can no longer commit: its client has acknowledged its number, or its session
 * is over. */
#include "coordinator/ledger/ledger_table.h"

#include <utlist.h>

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
    return lock_rules_request(&l->locks, r->session, r->sequence, &r->lock);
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
        lock_rules_break(&l->locks, c);
    return 0;
}

const char *ledger_lost_lock(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    const struct locker *k = locker_find(&l->locks, session, sequence);

    return k != NULL && k->state == LOCK_BROKEN ? k->broken : NULL;
}

static void settle_locker(struct ledger *l, struct locker *k)
{
    if (k != NULL && locker_is_over(l, k))
        lock_rules_release(&l->locks, k);
    else if (k != NULL && ledger_find_decision(l, k->session, k->sequence) != NULL)
        k->thread = 0;
}

static void settle_lockers_of(struct ledger *l, uint64_t session)
{
    const struct lock_session *s = lock_table_session(&l->locks, session);
    struct locker *first = s != NULL ? s->lockers : NULL, *k, *next;

    DL_FOREACH_SAFE(first, k, next)
    {
        settle_locker(l, k);
    }
}

static void settle_all_lockers(struct ledger *l)
{
    struct locker *k, *next;

    HASH_ITER(hh, l->locks.lockers, k, next)
    {
        settle_locker(l, k);
    }
}

static void settle_acknowledged(struct ledger *l, const struct record *r)
{
    const struct range *first = r->acknowledge.ranges;

    if (r->acknowledge.n_ranges == 1 && first->from == first->to)
        settle_locker(l, locker_find(&l->locks, r->session, first->from));
    else
        settle_lockers_of(l, r->session);
}

void ledger_settle_locks(struct ledger *l, const struct record *r)
{
    switch (r->type) {
    case RECORD_ACKNOWLEDGE:
        settle_acknowledged(l, r);
        break;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
        l->locks.wakeups++;
        settle_lockers_of(l, r->session);
        break;
    case RECORD_REVOKE_KEY:
    case RECORD_RESTORE:
        l->locks.wakeups++;
        settle_all_lockers(l);
        break;
    default:
        settle_locker(l, locker_find(&l->locks, r->session, r->sequence));
    }
}

bool ledger_locks_settled(const struct ledger *l)
{
    for (const struct locker *k = l->locks.lockers; k != NULL; k = k->hh.next)
        if (locker_is_over(l, k))
            return false;
    return true;
}
