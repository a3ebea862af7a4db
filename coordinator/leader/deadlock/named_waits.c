/* named_waits: matches the ledger's lock queues with the waits that clients have reported. */
#include "coordinator/leader/deadlock/named_waits.h"

static const struct locker *locker_of_txn(const struct leader *ld, const struct open_txn *t)
{
    return locker_find(ledger_locks(ld->ledger), t->id.session, t->id.sequence);
}

const struct lock_claim *named_waits_claim(const struct leader *ld, const struct open_txn *t)
{
    const struct locker *k = t->lock_request != 0 ? locker_of_txn(ld, t) : NULL;

    return k != NULL && k->state == LOCK_QUEUED && k->request == t->lock_request ? locker_last_claim(k) : NULL;
}

struct txid named_waits_id(const struct leader *ld, const struct locker *k)
{
    const struct client_session *cs = leader_find_session(ld, k->session);

    return (struct txid){ld->group, k->session, k->sequence, cs != NULL ? cs->nonce : 0};
}

/* Counts a shared claim as blocked by shared owners only if an exclusive claim comes before it, and that
 * claim's client reports it. */
bool named_waits_is_blocked(const struct leader *ld, struct open_txn *txns, const struct lock_claim *c,
                            uint64_t since_ms)
{
    if (!c->is_shared)
        return true;
    for (const struct lock_claim *o = c->lock->owners; o != NULL; o = o->next)
        if (!o->is_shared)
            return true;
    for (const struct lock_claim *before = c->lock->waiters; before != c; before = before->next) {
        const struct txid id = named_waits_id(ld, before->locker);
        const struct open_txn *t = before->is_shared ? NULL : open_txn_find(txns, &id);

        if (t != NULL && t->heard_ms > since_ms && named_waits_claim(ld, t) == before)
            return true;
    }
    return false;
}

/* Extends the rule of locker_is_stalled_by() to a thread in a remote statement. */
bool named_waits_stalls(const struct leader *ld, const struct open_txn *t, const struct locker *k)
{
    const struct locker *waiter = t->thread != 0 && t->thread == k->thread ? locker_of_txn(ld, t) : NULL;

    if (t->thread == 0 || t->thread != k->thread || waiter == k)
        return false;
    return k->is_handle || (waiter != NULL && waiter->is_handle);
}

bool named_waits_has_handle(const struct lock_claim *owner)
{
    for (const struct lock_claim *o = owner->lock->owners; o != NULL; o = o->next)
        if (o->token == owner->token && o->locker->is_handle)
            return true;
    return false;
}
