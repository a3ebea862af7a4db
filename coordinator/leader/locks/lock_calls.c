/* lock_calls: see lock_calls.h. */
#include "coordinator/leader/locks/lock_calls.h"

#include <inttypes.h>
#include <stdlib.h>

#include "coordinator/leader/base/readers.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/ledger/locks/lock_table.h"

struct lock_call {
    struct reply_to to;
    uint64_t session, sequence, number;
    enum lock_op op;
    uint64_t ticket; /* in locks.logged: the entry that it waits for */
    uint64_t due_ms; /* in locks.watches */
    struct lock_call *prev, *next;
};

/* Answers */

static struct wire_locked state_of_call(const struct driver *d, const struct lock_call *c)
{
    const struct locker *k = locker_find(ledger_locks(d->ledger), c->session, c->sequence);

    if (k != NULL && k->state == LOCK_BROKEN)
        return (struct wire_locked){.state = LOCK_BROKEN, .text = k->broken};
    if (k == NULL || k->request != c->number)
        return (struct wire_locked){.state = LOCK_GONE};
    return (struct wire_locked){.state = (uint8_t)k->state, .token = k->claims != NULL ? k->claims->token : 0};
}

/* A client takes an answer as proof that its request has renewed the session. So it gets none while the
 * session's expiry is on its way into the log. */
static void answer_lock_call(struct driver *d, const struct lock_call *c)
{
    const struct wire_message m = {.type = WIRE_LOCKED, .locked = state_of_call(d, c)};
    const struct lease *lease;

    HASH_FIND(hh, d->leases, &c->session, sizeof c->session, lease);
    if (lease == NULL)
        driver_reply_error(d, &c->to, TX_ESESSION, "session %" PRIu64 " has ended", c->session);
    else if (lease->expiring)
        driver_reply_unknown(d, &c->to);
    else
        driver_reply(d, &c->to, &m);
}

static void keep_lock_call(struct driver *d, struct lock_call **list, const struct lock_call *from)
{
    struct lock_call *c = driver_alloc(1, sizeof *c);

    *c = *from;
    DL_APPEND(*list, c);
    d->locks.n_calls++;
}

static void drop_lock_call(struct driver *d, struct lock_call **list, struct lock_call *c)
{
    DL_DELETE(*list, c);
    d->locks.n_calls--;
    free(c);
}

void lock_calls_proposed(struct driver *d, uint64_t ticket, bool committed)
{
    struct lock_call *c, *next;

    lock_calls_flush(d); /* the next owner is in a greater hurry than the last one */
    DL_FOREACH_SAFE(d->locks.logged, c, next)
    {
        if (c->ticket != ticket)
            continue;
        if (committed)
            answer_lock_call(d, c);
        else
            driver_reply_unknown(d, &c->to);
        drop_lock_call(d, &d->locks.logged, c);
    }
}

static bool keeps_watching(const struct driver *d, const struct lock_call *c)
{
    return c->op != LOCK_CHECK && d->now < c->due_ms &&
           state_of_call(d, c).state == (c->op == LOCK_AWAIT_GRANT ? LOCK_QUEUED : LOCK_GRANTED);
}

void lock_calls_flush(struct driver *d)
{
    uint64_t wakeups = ledger_locks(d->ledger)->wakeups;
    struct lock_call *c, *next;

    DL_FOREACH_SAFE(d->locks.watches, c, next)
    {
        if (wakeups == d->locks.wakeups && d->now < c->due_ms)
            break;
        if (keeps_watching(d, c))
            continue;
        answer_lock_call(d, c);
        drop_lock_call(d, &d->locks.watches, c);
    }
    d->locks.wakeups = wakeups;
}

static void drop_lock_calls(struct driver *d, struct lock_call **list, bool tell)
{
    struct lock_call *c, *next;

    DL_FOREACH_SAFE(*list, c, next)
    {
        if (tell)
            driver_reply_error(d, &c->to, TX_ENOTLEADER, "this coordinator has lost the lead");
        drop_lock_call(d, list, c);
    }
}

void lock_calls_clear(struct driver *d, bool tell)
{
    drop_lock_calls(d, &d->locks.logged, tell);
    drop_lock_calls(d, &d->locks.watches, tell);
}

/* Requests */

/* Counts what is in the ledger, so the requests of one log write can exceed a limit together. */
static int check_lock_limits(const struct lock_table *t, const struct wire_lock *m, struct tx_error *e)
{
    const struct locker *k = locker_find(t, m->id.session, m->id.sequence);
    const struct lock_session *s = lock_table_session(t, m->id.session);
    const struct named_lock *lock = lock_table_find(t, m->request.name);

    if (k != NULL && (m->request.number <= k->request || m->request.op == LOCK_WITHDRAW))
        return TX_OK;
    if (t->n_claims >= LOCK_GROUP_LIMIT || HASH_COUNT(t->lockers) >= LOCK_GROUP_LIMIT)
        return err_set(e, TX_EBUSY, "the group has reached its limit of %d locks and waiters",
                       LOCK_GROUP_LIMIT);
    if (s != NULL && (s->n_claims >= LOCK_SESSION_LIMIT || s->n_lockers >= LOCK_SESSION_LIMIT))
        return err_set(e, TX_EBUSY, "this client has reached its limit of %d locks", LOCK_SESSION_LIMIT);
    if (lock != NULL && lock->n_claims >= LOCK_QUEUE_LIMIT && m->request.op != LOCK_REQUIRE)
        return err_set(e, TX_EBUSY, "it has reached its limit of %d owners and waiters", LOCK_QUEUE_LIMIT);
    return TX_OK;
}

/* Right after a start, the other nodes may not have reported their versions yet. The client then asks again. */
static int check_lock_readers(const struct driver *d, struct tx_error *e)
{
    int rc = readers_check(d, RECORD_LOCKS, e);

    if (rc != TX_OK && d->now - d->leading_since < APPEAR_MS)
        rc = e->code = TX_EUNKNOWN;
    return rc;
}

static void log_lock_request(struct driver *d, struct lock_call *c, const struct wire_lock *m)
{
    struct record r = {.type = RECORD_LOCK, .session = c->session, .sequence = c->sequence, .lock = m->request};
    struct tx_error e;

    if (lock_name_check(r.lock.name, &e) != TX_OK || check_lock_readers(d, &e) != TX_OK) {
        driver_reply_error(d, &c->to, e.code, "%s", e.msg);
    } else if (check_lock_limits(ledger_locks(d->ledger), m, &e) != TX_OK) {
        driver_reply(d, &c->to, &(struct wire_message){.type = WIRE_LOCKED, .locked = {LOCK_FULL, 0, e.msg}});
    } else {
        flights_flush(d); /* finished transactions release their locks first */
        c->ticket = driver_log(d, &r);
        keep_lock_call(d, &d->locks.logged, c);
    }
}

static void log_lock_release(struct driver *d, struct lease *lease, struct lock_call *c)
{
    const struct range number = {c->sequence, c->sequence};
    struct record r = {.type = RECORD_ACKNOWLEDGE, .session = c->session, .acknowledge = {1, &number}};

    if (c->op == LOCK_FINISHED)
        flights_resolved(d, lease, &number);
    c->ticket = driver_log(d, &r);
    keep_lock_call(d, &d->locks.logged, c);
}

int lock_calls_may_break(const struct driver *d, const char *name, uint64_t token, struct tx_error *e)
{
    const struct lock_table *t = ledger_locks(d->ledger);
    const struct named_lock *lock = token < t->next_token ? lock_table_find(t, name) : NULL;
    const struct decision *decision = NULL;
    char id[TXID_TEXT_SIZE];

    for (const struct lock_claim *c = lock != NULL ? lock->owners : NULL; c != NULL; c = c->next)
        if (c->token <= token &&
            (decision = ledger_decision(d->ledger, c->locker->session, c->locker->sequence)) == NULL)
            return TX_OK;
    if (decision == NULL)
        return err_set(e, TX_ENOTFOUND, "%s; see txadmin locks",
                       lock == NULL ? "nobody holds this lock" : "the lock has changed its owner meanwhile");
    txid_format(&decision->id, id);
    return err_set(e, TX_EREFUSED,
                   "a decided transaction keeps the lock until its branches are finished; see txadmin show %s",
                   id);
}

void lock_calls_request(struct driver *d, struct lease *lease, const struct reply_to *from,
                        const struct wire_lock *m)
{
    struct lock_call c = {.to = *from,
                          .session = m->id.session,
                          .sequence = m->id.sequence,
                          .number = m->request.number,
                          .op = (enum lock_op)m->request.op,
                          .due_ms = d->now + LOCK_WATCH_MS};

    if (d->locks.n_calls >= 2 * LOCK_GROUP_LIMIT)
        driver_reply_error(d, from, TX_EBUSY, "too many requests for locks are under way");
    else if (c.op <= LOCK_WITHDRAW)
        log_lock_request(d, &c, m);
    else if (c.op >= LOCK_RELEASE)
        log_lock_release(d, lease, &c);
    else if (keeps_watching(d, &c))
        keep_lock_call(d, &d->locks.watches, &c);
    else
        answer_lock_call(d, &c);
}
