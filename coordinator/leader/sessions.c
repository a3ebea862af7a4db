/* sessions: see sessions.h. */
#include "coordinator/leader/sessions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/deadlock.h"
#include "coordinator/leader/leader_internal.h"
#include "coordinator/leader/quota.h"
#include "coordinator/leader/transactions.h"
#include "coordinator/leader/txn_name.h"
#include "libtx/shared/util/crash_point.h"

enum {
    /* How often the leader looks for sessions whose retention time is over. */
    RETENTION_CHECK_MS = 1000,
};

/* A session that is proposed for the log and not open yet. */
struct opening {
    uint64_t nonce, ticket;
    uint8_t key[KEY_SIZE]; /* zeros: opened without a key */
    struct owner *owner;
    struct reply_to to;
    UT_hash_handle hh;
};

/* Removes one session from the client's count. `o` may be NULL. */
static void owner_leave(struct leader *ld, struct owner *o)
{
    if (o == NULL)
        return;
    o->n--;
    owners_free_if_unused(ld, o);
}

static void lease_add(struct leader *ld, const struct session *s)
{
    struct lease *lease = leader_alloc(1, sizeof *lease);

    lease->id = s->id;
    lease->nonce = s->nonce;
    lease->timeout_ms = s->session_timeout_ms;
    lease->heard_ms = ld->now;
    if (ledger_session_owned(s)) {
        lease->owner = owners_get(ld, s->owner);
        lease->owner->n++;
    }
    ranges_init(&lease->acks);
    HASH_ADD(hh, ld->leases, id, sizeof lease->id, lease);
}

/* Acknowledgements */

static bool covered(const struct ranges *set, const struct range *r)
{
    for (size_t i = 0; i < set->n; i++)
        if (set->items[i].from <= r->from && set->items[i].to >= r->to)
            return true;
    return false;
}

static void unqueue_acks(struct leader *ld, struct lease *lease)
{
    if (lease->has_acks)
        DL_DELETE2(ld->sessions.with_acks, lease, ack_prev, ack_next);
    lease->has_acks = false;
}

static void log_acks(struct leader *ld, struct lease *lease)
{
    struct record r = {.type = RECORD_ACKNOWLEDGE, .session = lease->id};
    uint64_t ticket;

    r.acknowledge.n_ranges = lease->acks.n;
    r.acknowledge.ranges = lease->acks.items;
    ticket = leader_log(ld, &r);
    if (lease->heartbeat_waits && !lease->heartbeat_sent) {
        lease->heartbeat_sent = true;
        lease->heartbeat_ticket = ticket;
    }
    lease->acks.n = 0;
    unqueue_acks(ld, lease);
}

bool sessions_take_acks(struct leader *ld, struct lease *lease, const struct wire_acks *acks)
{
    const struct session *s = ledger_session(ld->ledger, lease->id);

    for (size_t i = 0; i < acks->n_resolved; i++)
        flights_resolved(ld, lease, &acks->resolved[i]);
    for (size_t i = 0; i < acks->n_acknowledged; i++) {
        const struct range *r = &acks->acknowledged[i];

        if (r->from > r->to || (s != NULL && covered(s->acknowledged, r)))
            continue;
        if (lease->acks.n >= RANGE_LIMIT)
            log_acks(ld, lease);
        if (ranges_add(&lease->acks, r->from, r->to) && !lease->has_acks) {
            lease->has_acks = true;
            DL_APPEND2(ld->sessions.with_acks, lease, ack_prev, ack_next);
            leader_propose_soon(ld);
        }
    }
    return lease->has_acks;
}

void sessions_flush(struct leader *ld)
{
    while (ld->sessions.with_acks != NULL)
        log_acks(ld, ld->sessions.with_acks);
}

/* Requests */

struct lease *sessions_touch(struct leader *ld, uint64_t session, uint64_t nonce)
{
    struct lease *lease = leader_find_lease(ld, session);

    if (lease == NULL || lease->nonce != nonce)
        return NULL;
    lease->heard_ms = ld->now;
    return lease;
}

static struct wire_message opened_message(struct leader *ld, uint64_t session)
{
    return (struct wire_message){.type = WIRE_SESSION,
                                 .session = {ld->group, session, nodes_list(ld), open_txns_answer(ld, NULL)}};
}

static struct wire_message alive_message(struct leader *ld, const struct lease *lease)
{
    return (struct wire_message){.type = WIRE_HEARTBEAT_OK,
                                 .heartbeat_ok = {nodes_list(ld), open_txns_answer(ld, lease)}};
}

/* Records that the answer to the request `to` carries the list of coordinators. */
static void note_listed(const struct leader *ld, struct lease *lease, const struct reply_to *to, bool opening)
{
    lease->node_keys_sent = ld->trust.node_keys_version;
    lease->listed = *to;
    lease->listed_at_opening = opening;
}

static void reply_session(struct leader *ld, const struct reply_to *to, uint64_t session)
{
    struct wire_message m = opened_message(ld, session);
    struct lease *lease = leader_find_lease(ld, session);

    if (lease != NULL)
        note_listed(ld, lease, to, true);
    leader_reply(ld, to, &m);
}

static void reply_heartbeat(struct leader *ld, const struct reply_to *to, struct lease *lease)
{
    struct wire_message ok = alive_message(ld, lease);

    note_listed(ld, lease, to, false);
    leader_reply(ld, to, &ok);
}

/* Sends the list of coordinators as a second answer to each client's last opening or heartbeat. A client that
 * does not expect it treats it as a duplicate. The answer may be lost, so the client counts as informed only
 * after its next request. */
void sessions_list_nodes(struct leader *ld)
{
    struct lease *lease, *next;

    ld->sessions.nodes_changed = false;
    HASH_ITER(hh, ld->leases, lease, next)
    {
        struct wire_message m =
            lease->listed_at_opening ? opened_message(ld, lease->id) : alive_message(ld, lease);

        if (lease->listed.len > 0)
            leader_reply(ld, &lease->listed, &m);
    }
}

static struct lease *lease_of_nonce(struct leader *ld, uint64_t nonce)
{
    struct lease *lease, *next;

    HASH_ITER(hh, ld->leases, lease, next)
    {
        if (lease->nonce == nonce)
            return lease;
    }
    return NULL;
}

static void propose_open(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                         const struct wire_open_session *m)
{
    struct opening *o = leader_alloc(1, sizeof *o);
    struct record r = {.type = RECORD_OPEN_SESSION};

    r.open_session.nonce = m->nonce;
    r.open_session.session_timeout_ms = m->session_timeout_ms;
    r.open_session.transaction_timeout_ms = m->transaction_timeout_ms;
    r.open_session.name = m->name;
    if (caller->key != NULL) {
        memcpy(r.open_session.owner, caller->key, KEY_SIZE);
        memcpy(o->key, caller->key, KEY_SIZE);
        o->owner = owners_get(ld, caller->key);
        o->owner->n++;
    }
    o->nonce = m->nonce;
    o->to = *from;
    o->ticket = leader_log(ld, &r);
    HASH_ADD(hh, ld->sessions.openings, nonce, sizeof o->nonce, o);
}

static void opening_free(struct leader *ld, struct opening *o)
{
    owner_leave(ld, o->owner);
    HASH_DEL(ld->sessions.openings, o);
    free(o);
}

/* If a limit forbids another session, answers TX_EBUSY and returns true. */
static bool refuse_at_limit(struct leader *ld, const struct caller *caller, const struct reply_to *from)
{
    const struct owner *o = caller->key != NULL ? owners_find(ld, caller->key) : NULL;

    if (HASH_COUNT(ld->leases) + HASH_COUNT(ld->sessions.openings) >= ld->options.max_sessions) {
        leader_reply_error(ld, from, TX_EBUSY, "%zu sessions are open, and that is the limit (max_sessions)",
                           ld->options.max_sessions);
        return true;
    }
    if (o == NULL || o->n < ld->options.max_sessions_per_key)
        return false;
    leader_reply_error(
        ld, from, TX_EBUSY,
        "%zu sessions of client %s are open, and that is the limit for one (max_sessions_per_key)",
        ld->options.max_sessions_per_key, o->name);
    return true;
}

/* Returns whether the nonce belongs to another client's session, which is open or being opened. */
static bool is_nonce_taken(const struct leader *ld, const struct caller *caller, const struct lease *lease,
                           const struct opening *o)
{
    const struct session *s = lease == NULL ? NULL : ledger_session(ld->ledger, lease->id);

    if (caller->key == NULL)
        return false;
    return s != NULL ? !access_owns(ld->ledger, caller, s) : o != NULL && !key_equal(o->key, caller->key);
}

static void reply_nonce_taken(struct leader *ld, const struct reply_to *to)
{
    leader_reply_error(ld, to, TX_EDENIED, "cannot open a session: its nonce belongs to another client");
}

void sessions_open(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                   const struct wire_open_session *m)
{
    struct lease *lease = lease_of_nonce(ld, m->nonce);
    struct opening *o;

    HASH_FIND(hh, ld->sessions.openings, &m->nonce, sizeof m->nonce, o);
    if (is_nonce_taken(ld, caller, lease, o)) {
        reply_nonce_taken(ld, from);
    } else if (lease != NULL) {
        lease->heard_ms = ld->now;
        reply_session(ld, from, lease->id);
    } else if (o != NULL) {
        o->to = *from; /* a duplicate of a pending request: answer only the newest */
    } else if (m->session_timeout_ms == 0 || m->transaction_timeout_ms == 0) {
        leader_reply_error(ld, from, TX_EINVAL, "a session's timeouts must not be 0");
    } else if (!refuse_at_limit(ld, caller, from)) {
        propose_open(ld, caller, from, m);
    }
}

void sessions_not_open(struct leader *ld, const struct reply_to *to, uint64_t session)
{
    leader_reply_error(ld, to, TX_ESESSION,
                       ledger_session_lost(ld->ledger, session)
                           ? "session %llu is over: it is from before the group was restored from a backup"
                           : "session %llu has expired or is not known",
                       (unsigned long long)session);
}

static void stop_heartbeat(struct leader *ld, struct lease *lease)
{
    if (lease->heartbeat_waits)
        DL_DELETE2(ld->sessions.heartbeats, lease, beat_prev, beat_next);
    lease->heartbeat_waits = lease->heartbeat_sent = false;
}

/* The answer waits until the acknowledgements are in the log, because the client forgets them when it gets
 * the answer. */
void sessions_heartbeat(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m)
{
    struct lease *lease = sessions_touch(ld, m->session, m->nonce);

    if (lease == NULL) {
        sessions_not_open(ld, from, m->session);
        return;
    }
    naming_heard(lease, m);
    open_txns_report(ld, lease, m);
    open_txns_stamp(ld, lease, &m->stamps);
    if (!sessions_take_acks(ld, lease, &m->acks)) {
        reply_heartbeat(ld, from, lease);
        return;
    }
    if (!lease->heartbeat_waits)
        DL_APPEND2(ld->sessions.heartbeats, lease, beat_prev, beat_next);
    lease->heartbeat_waits = true;
    lease->heartbeat_sent = false;
    lease->heartbeat = *from;
}

void sessions_close(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m)
{
    const struct session *s = ledger_session(ld->ledger, m->session);
    struct lease *lease = sessions_touch(ld, m->session, m->nonce);
    struct wire_message closed = {.type = WIRE_CLOSED};
    struct record r = {.type = RECORD_CLOSE_SESSION, .session = m->session};

    if (lease == NULL) {
        if (s != NULL && s->state == SESSION_OPEN)
            sessions_not_open(ld, from, m->session); /* the session belongs to somebody else */
        else
            leader_reply(ld, from, &closed);
        return;
    }
    if (sessions_take_acks(ld, lease, &m->acks))
        log_acks(ld, lease);
    lease->closer = *from;
    if (lease->closing)
        return;
    lease->closing = true;
    lease->ticket = leader_log(ld, &r);
}

/* Applied records, and proposals that ended */

static bool begin_one(void *arg, const struct session *s)
{
    if (s->state == SESSION_OPEN)
        lease_add(arg, s);
    return true;
}

void sessions_begin(struct leader *ld)
{
    ledger_each_session(ld->ledger, begin_one, ld);
}

void sessions_opened(struct leader *ld, const struct record *r, uint64_t session)
{
    const struct ledger_key *key = ledger_get_key(ld->ledger, r->open_session.owner);
    const struct session *s = ledger_session(ld->ledger, session);
    struct opening *o;

    if (s != NULL && leader_find_lease(ld, session) == NULL)
        lease_add(ld, s);
    HASH_FIND(hh, ld->sessions.openings, &r->open_session.nonce, sizeof r->open_session.nonce, o);
    if (o == NULL)
        return;
    crash_point(CRASH_COORD_SESSION_OPENED);
    if (session != 0)
        reply_session(ld, &o->to, session);
    else if (key != NULL && key->revoked)
        leader_reply_error(ld, &o->to, TX_EDENIED, "cannot open a session: the key of %s is revoked",
                           key->name);
    else
        reply_nonce_taken(ld, &o->to);
    opening_free(ld, o);
}

static void lease_free(struct leader *ld, struct lease *lease)
{
    unqueue_acks(ld, lease);
    stop_heartbeat(ld, lease);
    open_txns_report(ld, lease, &(struct wire_heartbeat){0});
    ranges_release(&lease->acks);
    owner_leave(ld, lease->owner);
    HASH_DEL(ld->leases, lease);
    free(lease->labels);
    free(lease);
}

bool sessions_ending(const struct leader *ld, uint64_t session)
{
    const struct lease *lease = leader_find_lease(ld, session);

    return lease != NULL && (lease->expiring || lease->closing);
}

void sessions_ended(struct leader *ld, uint64_t session)
{
    struct lease *lease = leader_find_lease(ld, session);
    struct wire_message closed = {.type = WIRE_CLOSED};

    if (lease == NULL)
        return;
    flights_session_over(ld, lease);
    if (lease->closing)
        leader_reply(ld, &lease->closer, &closed);
    if (lease->heartbeat_waits)
        sessions_not_open(ld, &lease->heartbeat, session);
    lease_free(ld, lease);
}

void sessions_revoked(struct leader *ld)
{
    struct lease *lease, *next;

    HASH_ITER(hh, ld->leases, lease, next)
    {
        const struct session *s = ledger_session(ld->ledger, lease->id);

        if (s == NULL || s->state != SESSION_OPEN)
            sessions_ended(ld, lease->id);
    }
}

void sessions_proposed(struct leader *ld, uint64_t ticket)
{
    struct lease *lease, *next;

    DL_FOREACH_SAFE2(ld->sessions.heartbeats, lease, next, beat_next)
    {
        if (!lease->heartbeat_sent || lease->heartbeat_ticket != ticket)
            continue;
        reply_heartbeat(ld, &lease->heartbeat, lease);
        stop_heartbeat(ld, lease);
    }
}

/* The entry may be lost. The clients repeat their requests, including the acknowledgements. */
void sessions_lost(struct leader *ld, uint64_t ticket)
{
    struct lease *lease, *next;
    struct opening *o, *next_opening;

    HASH_ITER(hh, ld->leases, lease, next)
    {
        if (lease->closing && lease->ticket == ticket)
            leader_reply_unknown(ld, &lease->closer);
        if ((lease->closing || lease->expiring) && lease->ticket == ticket)
            lease->closing = lease->expiring = false;
        if (lease->heartbeat_sent && lease->heartbeat_ticket == ticket) {
            leader_reply_unknown(ld, &lease->heartbeat);
            stop_heartbeat(ld, lease);
        }
    }
    HASH_ITER(hh, ld->sessions.openings, o, next_opening)
    {
        if (o->ticket != ticket)
            continue;
        leader_reply_unknown(ld, &o->to);
        opening_free(ld, o);
    }
}

/* Time */

struct session_sweep {
    struct leader *ld;
    size_t excess; /* how many more ended sessions there are than the limit allows */
};

/* Drops a session whose retention time is over. If there are more than max_sessions ended ones, it also drops
 * the oldest that left no decisions. Otherwise a client that keeps dying and coming back would fill the
 * ledger. */
static bool drop_one(void *arg, const struct session *s)
{
    struct session_sweep *sweep = arg;
    struct leader *ld = sweep->ld;
    struct record r = {.type = RECORD_DROP_SESSION, .session = s->id};
    uint64_t wall = leader_wall(ld);

    bool old = wall > s->ended_ms && wall - s->ended_ms > ld->options.retention_ms;
    bool spare = sweep->excess > 0 && s->n_decisions == 0;

    if (s->state == SESSION_OPEN || s->retention_over || !(old || spare))
        return true;
    if (sweep->excess > 0)
        sweep->excess--;
    (void)leader_log(ld, &r);
    return true;
}

static void drop_ended_sessions(struct leader *ld)
{
    struct session_sweep sweep = {.ld = ld};
    struct ledger_counts c;

    ledger_count(ld->ledger, &c);
    if (c.sessions - c.open_sessions > ld->options.max_sessions)
        sweep.excess = c.sessions - c.open_sessions - ld->options.max_sessions;
    ledger_each_session(ld->ledger, drop_one, &sweep);
}

/* The leader's process was suspended for a while, so the clients' silence does not mean that they are gone. */
void sessions_refresh(struct leader *ld)
{
    struct lease *lease, *next;

    HASH_ITER(hh, ld->leases, lease, next)
    {
        lease->heard_ms = ld->now;
    }
}

void sessions_tick(struct leader *ld)
{
    struct lease *lease, *next;

    HASH_ITER(hh, ld->leases, lease, next)
    {
        struct record r = {.type = RECORD_EXPIRE_SESSION, .session = lease->id};

        if (lease->expiring || lease->closing || ld->now - lease->heard_ms <= lease->timeout_ms)
            continue;
        crash_point(CRASH_COORD_BEFORE_EXPIRE);
        lease->expiring = true;
        lease->ticket = leader_log(ld, &r);
    }
    if (ld->now - ld->sessions.retention_checked_ms >= RETENTION_CHECK_MS) {
        ld->sessions.retention_checked_ms = ld->now;
        drop_ended_sessions(ld);
    }
}

void sessions_clear(struct leader *ld, bool notify)
{

    struct lease *lease, *next;
    struct opening *o, *next_opening;

    HASH_ITER(hh, ld->leases, lease, next)
    {
        if (notify && lease->closing)
            leader_reply_deposed(ld, &lease->closer);
        if (notify && lease->heartbeat_waits)
            leader_reply_deposed(ld, &lease->heartbeat);
        lease_free(ld, lease);
    }
    HASH_ITER(hh, ld->sessions.openings, o, next_opening)
    {
        if (notify)
            leader_reply_deposed(ld, &o->to);
        opening_free(ld, o);
    }
}
