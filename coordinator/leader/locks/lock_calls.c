/* lock_calls: see lock_calls.h. */
#include "coordinator/leader/locks/lock_calls.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/leader/base/readers.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/ledger/locks/lock_table.h"

struct lock_call {
    struct reply_to to;
    uint64_t session, sequence, number;
    enum lock_op op;
    uint64_t ticket; /* for a logged request: the log entry that it waits for */
    uint64_t due_ms; /* for a watch: when to answer even if the lock has not changed */
    /* The lock that a logged request will claim, for counting against the limits; "" if none. */
    char claimed[LOCK_NAME_LIMIT + 1];
    struct lock_call *prev, *next;
};

/* Answers */

static struct wire_locked state_of_call(const struct leader *ld, const struct lock_call *c)
{
    const struct locker *k = locker_find(ledger_locks(ld->ledger), c->session, c->sequence);

    if (k != NULL && k->state == LOCK_BROKEN)
        return (struct wire_locked){.state = LOCK_BROKEN, .text = k->broken};
    if (k == NULL || k->request != c->number)
        return (struct wire_locked){.state = LOCK_GONE};
    return (struct wire_locked){.state = (uint8_t)k->state, .token = k->claims != NULL ? k->claims->token : 0};
}

/* A client takes an answer as proof that its request has renewed the session. So it gets TX_EUNKNOWN while the
 * session's expiry is proposed and not yet logged. */
static void answer_lock_call(struct leader *ld, const struct lock_call *c)
{
    const struct wire_message m = {.type = WIRE_LOCKED, .locked = state_of_call(ld, c)};
    const struct lease *lease = leader_find_lease(ld, c->session);

    if (lease == NULL)
        leader_reply_error(ld, &c->to, TX_ESESSION, "session %" PRIu64 " has ended", c->session);
    else if (lease->expiring)
        leader_reply_unknown(ld, &c->to);
    else
        leader_reply(ld, &c->to, &m);
}

static void keep_lock_call(struct leader *ld, struct lock_call **list, const struct lock_call *from)
{
    struct lock_call *c = leader_alloc(1, sizeof *c);

    *c = *from;
    DL_APPEND(*list, c);
    ld->locks.n_calls++;
}

static void drop_lock_call(struct leader *ld, struct lock_call **list, struct lock_call *c)
{
    DL_DELETE(*list, c);
    ld->locks.n_calls--;
    free(c);
}

void lock_calls_proposed(struct leader *ld, uint64_t ticket, bool committed)
{
    struct lock_call *c, *next;

    lock_calls_flush(ld); /* answer the lock's new owner before the one that released it */
    DL_FOREACH_SAFE(ld->locks.logged, c, next)
    {
        if (c->ticket != ticket)
            continue;
        if (committed)
            answer_lock_call(ld, c);
        else
            leader_reply_unknown(ld, &c->to);
        drop_lock_call(ld, &ld->locks.logged, c);
    }
}

static bool keeps_watching(const struct leader *ld, const struct lock_call *c)
{
    return c->op != LOCK_CHECK && ld->now < c->due_ms &&
           state_of_call(ld, c).state == (c->op == LOCK_AWAIT_GRANT ? LOCK_QUEUED : LOCK_GRANTED);
}

void lock_calls_flush(struct leader *ld)
{
    uint64_t wakeups = ledger_locks(ld->ledger)->wakeups;
    struct lock_call *c, *next;

    DL_FOREACH_SAFE(ld->locks.watches, c, next)
    {
        if (wakeups == ld->locks.wakeups && ld->now < c->due_ms)
            break;
        if (keeps_watching(ld, c))
            continue;
        answer_lock_call(ld, c);
        drop_lock_call(ld, &ld->locks.watches, c);
    }
    ld->locks.wakeups = wakeups;
}

static void drop_lock_calls(struct leader *ld, struct lock_call **list, bool notify)
{
    struct lock_call *c, *next;

    DL_FOREACH_SAFE(*list, c, next)
    {
        if (notify)
            leader_reply_deposed(ld, &c->to);
        drop_lock_call(ld, list, c);
    }
}

void lock_calls_clear(struct leader *ld, bool notify)
{
    drop_lock_calls(ld, &ld->locks.logged, notify);
    drop_lock_calls(ld, &ld->locks.watches, notify);
}

/* Requests */

struct lock_usage {
    size_t of_group, of_session, of_lock;
};

/* Counts the claims in the ledger, and those that are proposed. */
static struct lock_usage count_lock_usage(const struct leader *ld, uint64_t session, const char *name)
{
    const struct lock_table *t = ledger_locks(ld->ledger);
    const struct lock_session *s = lock_table_session(t, session);
    const struct named_lock *lock = lock_table_find(t, name);
    size_t n_lockers = HASH_COUNT(t->lockers);
    struct lock_usage used = {MAX(t->n_claims, n_lockers), s != NULL ? MAX(s->n_claims, s->n_lockers) : 0,
                              lock != NULL ? lock->n_claims : 0};

    for (const struct lock_call *c = ld->locks.logged; c != NULL; c = c->next) {
        if (*c->claimed == '\0')
            continue;
        used.of_group++;
        used.of_session += c->session == session;
        used.of_lock += strcmp(c->claimed, name) == 0;
    }
    return used;
}

/* Returns whether the request adds no claim or locker to the ledger: it is a duplicate, is late, or is a known
 * locker's withdrawal. */
static bool adds_nothing(const struct leader *ld, const struct lock_call *c)
{
    const struct locker *k = locker_find(ledger_locks(ld->ledger), c->session, c->sequence);

    for (const struct lock_call *o = ld->locks.logged; o != NULL; o = o->next)
        if (o->session == c->session && o->sequence == c->sequence && o->number == c->number)
            return true;
    return k != NULL && (c->number <= k->request || c->op == LOCK_WITHDRAW);
}

/* Checks a request against the limits on locks. LOCK_REQUIRE passes even if the lock's queue is full, because
 * it only joins a handle that owns the lock. */
static int admit_lock_call(const struct leader *ld, struct lock_call *c, const char *name, struct tx_error *e)
{
    const struct lock_usage used = count_lock_usage(ld, c->session, name);

    if (adds_nothing(ld, c))
        return TX_OK;
    if (used.of_group >= LOCK_GROUP_LIMIT)
        return err_set(e, TX_EBUSY, "the group has reached its limit of %d locks and waiters",
                       LOCK_GROUP_LIMIT);
    if (used.of_session >= LOCK_SESSION_LIMIT)
        return err_set(e, TX_EBUSY, "this client has reached its limit of %d locks", LOCK_SESSION_LIMIT);
    if (used.of_lock >= LOCK_QUEUE_LIMIT && c->op != LOCK_REQUIRE)
        return err_set(e, TX_EBUSY, "the lock has reached its limit of %d owners and waiters",
                       LOCK_QUEUE_LIMIT);
    snprintf(c->claimed, sizeof c->claimed, "%s", name);
    return TX_OK;
}

/* Checks that all nodes can read lock records. They may not have reported their versions to a new leader yet,
 * so at first a failure is TX_EUNKNOWN, and the client asks again. */
static int check_lock_readers(const struct leader *ld, struct tx_error *e)
{
    int rc = readers_check(ld, RECORD_LOCKS, e);

    if (rc != TX_OK && ld->now - ld->leading_since < APPEAR_MS)
        rc = e->code = TX_EUNKNOWN;
    return rc;
}

static void log_lock_request(struct leader *ld, struct lock_call *c, const struct wire_lock *m)
{
    struct record r = {.type = RECORD_LOCK, .session = c->session, .sequence = c->sequence, .lock = m->request};
    struct tx_error e;

    if (lock_name_check(r.lock.name, &e) != TX_OK || check_lock_readers(ld, &e) != TX_OK) {
        leader_reply_error(ld, &c->to, e.code, "%s", e.msg);
    } else if (admit_lock_call(ld, c, r.lock.name, &e) != TX_OK) {
        leader_reply(ld, &c->to, &(struct wire_message){.type = WIRE_LOCKED, .locked = {LOCK_FULL, 0, e.msg}});
    } else {
        flights_flush(ld); /* finished transactions release their locks first */
        c->ticket = leader_log(ld, &r);
        keep_lock_call(ld, &ld->locks.logged, c);
    }
}

static void log_lock_release(struct leader *ld, struct lease *lease, struct lock_call *c)
{
    const struct range number = {c->sequence, c->sequence};
    struct record r = {.type = RECORD_ACKNOWLEDGE, .session = c->session, .acknowledge = {1, &number}};

    if (c->op == LOCK_FINISHED)
        flights_resolved(ld, lease, &number);
    c->ticket = leader_log(ld, &r);
    keep_lock_call(ld, &ld->locks.logged, c);
}

int lock_calls_may_break(const struct leader *ld, const char *name, uint64_t token, struct tx_error *e)
{
    const struct lock_table *t = ledger_locks(ld->ledger);
    const struct named_lock *lock = token < t->next_token ? lock_table_find(t, name) : NULL;
    const struct decision *decision = NULL;
    char id[TXID_TEXT_SIZE];

    for (const struct lock_claim *c = lock != NULL ? lock->owners : NULL; c != NULL; c = c->next)
        if (c->token <= token &&
            (decision = ledger_decision(ld->ledger, c->locker->session, c->locker->sequence)) == NULL)
            return TX_OK;
    if (decision == NULL)
        return err_set(e, TX_ENOTFOUND, "%s; see txadmin locks",
                       lock == NULL ? "nobody holds this lock" : "the lock has changed its owner meanwhile");
    txid_format(&decision->id, id);
    return err_set(e, TX_EREFUSED,
                   "a decided transaction keeps the lock until its branches are finished; see txadmin show %s",
                   id);
}

void lock_calls_request(struct leader *ld, struct lease *lease, const struct reply_to *from,
                        const struct wire_lock *m)
{
    struct lock_call c = {.to = *from,
                          .session = m->id.session,
                          .sequence = m->id.sequence,
                          .number = m->request.number,
                          .op = (enum lock_op)m->request.op,
                          .due_ms = ld->now + LOCK_WATCH_MS};

    if (ld->locks.n_calls >= 2 * LOCK_GROUP_LIMIT)
        leader_reply_error(ld, from, TX_EBUSY, "too many requests for locks are under way");
    else if (c.op <= LOCK_WITHDRAW)
        log_lock_request(ld, &c, m);
    else if (c.op >= LOCK_RELEASE)
        log_lock_release(ld, lease, &c);
    else if (keeps_watching(ld, &c))
        keep_lock_call(ld, &ld->locks.watches, &c);
    else
        answer_lock_call(ld, &c);
}
