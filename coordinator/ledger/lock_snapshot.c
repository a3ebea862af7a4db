/* lock_snapshot: the locks' part of a snapshot: the next token, the lockers, and the claims. Both tables have
 * their count in front. Claims are grouped by lock, owners first, and keep their order. See lock_table.h. */
#include <stdio.h>

#include "coordinator/ledger/lock_table.h"
#include "libtx/libtx.h"

static void put_locker(struct buf *b, const struct locker *k)
{
    buf_put_u64(b, k->session);
    buf_put_u64(b, k->sequence);
    buf_put_u64(b, k->request);
    buf_put_u64(b, k->thread);
    buf_put_u8(b, (uint8_t)k->state);
    buf_put_u8(b, k->is_handle);
    buf_put_str(b, k->broken);
}

static void put_claims(struct buf *b, const struct lock_claim *c)
{
    for (; c != NULL; c = c->next) {
        buf_put_str(b, c->lock->name);
        buf_put_u64(b, c->locker->session);
        buf_put_u64(b, c->locker->sequence);
        buf_put_u64(b, c->request);
        buf_put_u64(b, c->token);
        buf_put_u64(b, c->since_ms);
        buf_put_u8(b, c->is_shared);
    }
}

void lock_snapshot_put(const struct lock_table *t, struct buf *b)
{
    buf_put_u64(b, t->next_token);
    buf_put_u64(b, HASH_COUNT(t->lockers));
    for (const struct locker *k = t->lockers; k != NULL; k = k->hh.next)
        put_locker(b, k);
    buf_put_u64(b, t->n_claims);
    for (const struct named_lock *lock = t->locks; lock != NULL; lock = lock->hh.next) {
        put_claims(b, lock->owners);
        put_claims(b, lock->waiters);
    }
}

static int get_locker(struct lock_table *t, struct cur *c)
{
    uint64_t session = cur_u64(c), sequence = cur_u64(c), request = cur_u64(c), thread = cur_u64(c);
    uint8_t state = cur_u8(c), is_handle = cur_u8(c);
    const char *broken = cur_str_required(c, LOCK_NAME_LIMIT);
    struct locker *k;

    if (c->bad || state > LOCK_BROKEN || is_handle > 1 || (state == LOCK_BROKEN) != (*broken != '\0') ||
        locker_find(t, session, sequence) != NULL)
        return TX_ECORRUPT;
    k = locker_add(t, session, sequence);
    if (k == NULL)
        return TX_ENOMEM;
    k->request = request;
    k->thread = thread;
    k->is_handle = is_handle;
    snprintf(k->broken, sizeof k->broken, "%s", broken);
    locker_set_state(k, (enum lock_state)state);
    return 0;
}

/* Returns whether a claim comes in the order in which snapshots are written: grouped by lock, owners first.
 * `lock` is NULL for a lock's first claim. */
static bool is_in_written_order(const struct named_lock *lock, bool is_owner)
{
    return lock == NULL ? is_owner : lock->hh.next == NULL && (!is_owner || lock->waiters == NULL);
}

static int get_claim(struct lock_table *t, struct cur *c)
{
    const char *name = cur_str_required(c, LOCK_NAME_LIMIT);
    uint64_t session = cur_u64(c), sequence = cur_u64(c);
    struct lock_claim claim = {.locker = locker_find(t, session, sequence), .request = cur_u64(c)};
    uint8_t is_shared;

    claim.token = cur_u64(c);
    claim.since_ms = cur_u64(c);
    is_shared = cur_u8(c);
    claim.is_shared = is_shared == 1;
    if (c->bad || *name == '\0' || claim.locker == NULL || is_shared > 1 || claim.token >= t->next_token ||
        !is_in_written_order(lock_table_find(t, name), claim.token != 0))
        return TX_ECORRUPT;
    return lock_claim_add(t, name, &claim) == NULL ? TX_ENOMEM : 0;
}

static bool locker_plausible(const struct locker *k)
{
    uint64_t request = 0;

    for (const struct lock_claim *c = k->claims; c != NULL; c = c->locker_next) {
        if (c->request <= request || (c->token == 0) != (k->state == LOCK_QUEUED && c->locker_next == NULL))
            return false;
        request = c->request;
    }
    return request <= k->request && (k->state != LOCK_QUEUED || k->claims != NULL);
}

int lock_snapshot_get(struct lock_table *t, struct cur *c)
{
    int rc = 0;

    t->next_token = cur_u64(c);
    for (uint64_t n = cur_u64(c); n > 0 && rc == 0; n--)
        rc = get_locker(t, c);
    for (uint64_t n = cur_u64(c); n > 0 && rc == 0; n--)
        rc = get_claim(t, c);
    for (const struct locker *k = t->lockers; k != NULL && rc == 0; k = k->hh.next)
        rc = locker_plausible(k) ? 0 : TX_ECORRUPT;
    return rc == 0 && (c->bad || t->next_token == 0 || t->next_token > INT64_MAX) ? TX_ECORRUPT : rc;
}
