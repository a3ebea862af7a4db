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
    uint64_t nonce, proposal_id;
    uint8_t key[KEY_SIZE]; /* zeros: opened without a key */
    struct quota_client *owner;
    struct reply_to to;
    UT_hash_handle hh;
};

/* Removes one session from the client's count. `o` may be NULL. */
static void owner_leave(struct leader *ld, struct quota_client *o)
{
    if (o == NULL)
        return;
    o->n--;
    quota_client_free_if_unused(ld, o);
}

static void client_session_add(struct leader *ld, const struct session *s)
{
    struct client_session *client_session = leader_alloc(1, sizeof *client_session);

    client_session->id = s->id;
    client_session->nonce = s->nonce;
    client_session->timeout_ms = s->session_timeout_ms;
    client_session->heard_ms = ld->now;
    if (ledger_session_owned(s)) {
        client_session->owner = quota_client_get(ld, s->owner);
        client_session->owner->n++;
    }
    ranges_init(&client_session->acks);
    HASH_ADD(hh, ld->client_sessions, id, sizeof client_session->id, client_session);
}

/* Acknowledgements */

static bool covered(const struct ranges *set, const struct range *r)
{
    for (size_t i = 0; i < set->n; i++)
        if (set->items[i].from <= r->from && set->items[i].to >= r->to)
            return true;
    return false;
}

static void unqueue_acks(struct leader *ld, struct client_session *client_session)
{
    if (client_session->has_acks)
        DL_DELETE2(ld->sessions.with_acks, client_session, ack_prev, ack_next);
    client_session->has_acks = false;
}

static void log_acks(struct leader *ld, struct client_session *client_session)
{
    struct record r = {.type = RECORD_ACKNOWLEDGE, .session = client_session->id};
    uint64_t proposal_id;

    r.acknowledge.n_ranges = client_session->acks.n;
    r.acknowledge.ranges = client_session->acks.items;
    proposal_id = leader_log(ld, &r);
    if (client_session->heartbeat_waits && !client_session->heartbeat_sent) {
        client_session->heartbeat_sent = true;
        client_session->heartbeat_proposal_id = proposal_id;
    }
    client_session->acks.n = 0;
    unqueue_acks(ld, client_session);
}

bool sessions_take_acks(struct leader *ld, struct client_session *client_session, const struct wire_acks *acks)
{
    const struct session *s = ledger_session(ld->ledger, client_session->id);

    for (size_t i = 0; i < acks->n_resolved; i++)
        transactions_resolved(ld, client_session, &acks->resolved[i]);
    for (size_t i = 0; i < acks->n_acknowledged; i++) {
        const struct range *r = &acks->acknowledged[i];

        if (r->from > r->to || (s != NULL && covered(s->acknowledged, r)))
            continue;
        if (client_session->acks.n >= RANGE_LIMIT)
            log_acks(ld, client_session);
        if (ranges_add(&client_session->acks, r->from, r->to) && !client_session->has_acks) {
            client_session->has_acks = true;
            DL_APPEND2(ld->sessions.with_acks, client_session, ack_prev, ack_next);
            leader_propose_soon(ld);
        }
    }
    return client_session->has_acks;
}

void sessions_flush(struct leader *ld)
{
    while (ld->sessions.with_acks != NULL)
        log_acks(ld, ld->sessions.with_acks);
}

/* Requests */

struct client_session *sessions_touch(struct leader *ld, uint64_t session, uint64_t nonce)
{
    struct client_session *client_session = leader_find_session(ld, session);

    if (client_session == NULL || client_session->nonce != nonce)
        return NULL;
    client_session->heard_ms = ld->now;
    return client_session;
}

static struct wire_message opened_message(struct leader *ld, uint64_t session)
{
    return (struct wire_message){.type = WIRE_SESSION,
                                 .session = {ld->group, session, nodes_list(ld), open_txns_answer(ld, NULL)}};
}

static struct wire_message alive_message(struct leader *ld, const struct client_session *client_session)
{
    return (struct wire_message){.type = WIRE_HEARTBEAT_OK,
                                 .heartbeat_ok = {nodes_list(ld), open_txns_answer(ld, client_session)}};
}

/* Records that the answer to the request `to` carries the list of coordinators. */
static void note_listed(const struct leader *ld, struct client_session *client_session,
                        const struct reply_to *to, bool opening)
{
    client_session->node_keys_sent = ld->trust.node_keys_version;
    client_session->listed = *to;
    client_session->listed_at_opening = opening;
}

static void reply_session(struct leader *ld, const struct reply_to *to, uint64_t session)
{
    struct wire_message m = opened_message(ld, session);
    struct client_session *client_session = leader_find_session(ld, session);

    if (client_session != NULL)
        note_listed(ld, client_session, to, true);
    leader_reply(ld, to, &m);
}

static void reply_heartbeat(struct leader *ld, const struct reply_to *to, struct client_session *client_session)
{
    struct wire_message ok = alive_message(ld, client_session);

    note_listed(ld, client_session, to, false);
    leader_reply(ld, to, &ok);
}

/* Sends the list of coordinators as a second answer to each client's last opening or heartbeat. A client that
 * does not expect it treats it as a duplicate. The answer may be lost, so the client counts as informed only
 * after its next request. */
void sessions_list_nodes(struct leader *ld)
{
    struct client_session *client_session, *next;

    ld->sessions.nodes_changed = false;
    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        struct wire_message m = client_session->listed_at_opening ? opened_message(ld, client_session->id)
                                                                  : alive_message(ld, client_session);

        if (client_session->listed.len > 0)
            leader_reply(ld, &client_session->listed, &m);
    }
}

static struct client_session *client_session_of_nonce(struct leader *ld, uint64_t nonce)
{
    struct client_session *client_session, *next;

    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        if (client_session->nonce == nonce)
            return client_session;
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
        o->owner = quota_client_get(ld, caller->key);
        o->owner->n++;
    }
    o->nonce = m->nonce;
    o->to = *from;
    o->proposal_id = leader_log(ld, &r);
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
    const struct quota_client *o = caller->key != NULL ? quota_client_find(ld, caller->key) : NULL;

    if (HASH_COUNT(ld->client_sessions) + HASH_COUNT(ld->sessions.openings) >= ld->options.max_sessions) {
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
static bool is_nonce_taken(const struct leader *ld, const struct caller *caller,
                           const struct client_session *client_session, const struct opening *o)
{
    const struct session *s = client_session == NULL ? NULL : ledger_session(ld->ledger, client_session->id);

    if (caller->key == NULL)
        return false;
    return s != NULL ? !authorize_owns(ld->ledger, caller, s) : o != NULL && !key_equal(o->key, caller->key);
}

static void reply_nonce_taken(struct leader *ld, const struct reply_to *to)
{
    leader_reply_error(ld, to, TX_EDENIED, "cannot open a session: its nonce belongs to another client");
}

void sessions_open(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                   const struct wire_open_session *m)
{
    struct client_session *client_session = client_session_of_nonce(ld, m->nonce);
    struct opening *o;

    HASH_FIND(hh, ld->sessions.openings, &m->nonce, sizeof m->nonce, o);
    if (is_nonce_taken(ld, caller, client_session, o)) {
        reply_nonce_taken(ld, from);
    } else if (client_session != NULL) {
        client_session->heard_ms = ld->now;
        reply_session(ld, from, client_session->id);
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

static void stop_heartbeat(struct leader *ld, struct client_session *client_session)
{
    if (client_session->heartbeat_waits)
        DL_DELETE2(ld->sessions.heartbeats, client_session, beat_prev, beat_next);
    client_session->heartbeat_waits = client_session->heartbeat_sent = false;
}

/* The answer waits until the acknowledgements are in the log, because the client forgets them when it gets
 * the answer. */
void sessions_heartbeat(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m)
{
    struct client_session *client_session = sessions_touch(ld, m->session, m->nonce);

    if (client_session == NULL) {
        sessions_not_open(ld, from, m->session);
        return;
    }
    txn_name_heard(client_session, m);
    open_txns_report(ld, client_session, m);
    open_txns_stamp(ld, client_session, &m->stamps);
    if (!sessions_take_acks(ld, client_session, &m->acks)) {
        reply_heartbeat(ld, from, client_session);
        return;
    }
    if (!client_session->heartbeat_waits)
        DL_APPEND2(ld->sessions.heartbeats, client_session, beat_prev, beat_next);
    client_session->heartbeat_waits = true;
    client_session->heartbeat_sent = false;
    client_session->heartbeat = *from;
}

void sessions_close(struct leader *ld, const struct reply_to *from, const struct wire_heartbeat *m)
{
    const struct session *s = ledger_session(ld->ledger, m->session);
    struct client_session *client_session = sessions_touch(ld, m->session, m->nonce);
    struct wire_message closed = {.type = WIRE_CLOSED};
    struct record r = {.type = RECORD_CLOSE_SESSION, .session = m->session};

    if (client_session == NULL) {
        if (s != NULL && s->state == SESSION_OPEN)
            sessions_not_open(ld, from, m->session); /* the session belongs to somebody else */
        else
            leader_reply(ld, from, &closed);
        return;
    }
    if (sessions_take_acks(ld, client_session, &m->acks))
        log_acks(ld, client_session);
    client_session->closer = *from;
    if (client_session->closing)
        return;
    client_session->closing = true;
    client_session->proposal_id = leader_log(ld, &r);
}

/* Applied records, and proposals that ended */

static bool begin_one(void *arg, const struct session *s)
{
    if (s->state == SESSION_OPEN)
        client_session_add(arg, s);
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

    if (s != NULL && leader_find_session(ld, session) == NULL)
        client_session_add(ld, s);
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

static void client_session_free(struct leader *ld, struct client_session *client_session)
{
    unqueue_acks(ld, client_session);
    stop_heartbeat(ld, client_session);
    open_txns_report(ld, client_session, &(struct wire_heartbeat){0});
    ranges_release(&client_session->acks);
    owner_leave(ld, client_session->owner);
    HASH_DEL(ld->client_sessions, client_session);
    free(client_session->labels);
    free(client_session);
}

bool sessions_ending(const struct leader *ld, uint64_t session)
{
    const struct client_session *client_session = leader_find_session(ld, session);

    return client_session != NULL && (client_session->expiring || client_session->closing);
}

void sessions_ended(struct leader *ld, uint64_t session)
{
    struct client_session *client_session = leader_find_session(ld, session);
    struct wire_message closed = {.type = WIRE_CLOSED};

    if (client_session == NULL)
        return;
    transactions_session_over(ld, client_session);
    if (client_session->closing)
        leader_reply(ld, &client_session->closer, &closed);
    if (client_session->heartbeat_waits)
        sessions_not_open(ld, &client_session->heartbeat, session);
    client_session_free(ld, client_session);
}

void sessions_revoked(struct leader *ld)
{
    struct client_session *client_session, *next;

    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        const struct session *s = ledger_session(ld->ledger, client_session->id);

        if (s == NULL || s->state != SESSION_OPEN)
            sessions_ended(ld, client_session->id);
    }
}

void sessions_proposed(struct leader *ld, uint64_t proposal_id)
{
    struct client_session *client_session, *next;

    DL_FOREACH_SAFE2(ld->sessions.heartbeats, client_session, next, beat_next)
    {
        if (!client_session->heartbeat_sent || client_session->heartbeat_proposal_id != proposal_id)
            continue;
        reply_heartbeat(ld, &client_session->heartbeat, client_session);
        stop_heartbeat(ld, client_session);
    }
}

/* The entry may be lost. The clients repeat their requests, including the acknowledgements. */
void sessions_lost(struct leader *ld, uint64_t proposal_id)
{
    struct client_session *client_session, *next;
    struct opening *o, *next_opening;

    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        if (client_session->closing && client_session->proposal_id == proposal_id)
            leader_reply_unknown(ld, &client_session->closer);
        if ((client_session->closing || client_session->expiring) && client_session->proposal_id == proposal_id)
            client_session->closing = client_session->expiring = false;
        if (client_session->heartbeat_sent && client_session->heartbeat_proposal_id == proposal_id) {
            leader_reply_unknown(ld, &client_session->heartbeat);
            stop_heartbeat(ld, client_session);
        }
    }
    HASH_ITER(hh, ld->sessions.openings, o, next_opening)
    {
        if (o->proposal_id != proposal_id)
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
    struct client_session *client_session, *next;

    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        client_session->heard_ms = ld->now;
    }
}

void sessions_tick(struct leader *ld)
{
    struct client_session *client_session, *next;

    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        struct record r = {.type = RECORD_EXPIRE_SESSION, .session = client_session->id};

        if (client_session->expiring || client_session->closing ||
            ld->now - client_session->heard_ms <= client_session->timeout_ms)
            continue;
        crash_point(CRASH_COORD_BEFORE_EXPIRE);
        client_session->expiring = true;
        client_session->proposal_id = leader_log(ld, &r);
    }
    if (ld->now - ld->sessions.retention_checked_ms >= RETENTION_CHECK_MS) {
        ld->sessions.retention_checked_ms = ld->now;
        drop_ended_sessions(ld);
    }
}

void sessions_clear(struct leader *ld, bool notify)
{

    struct client_session *client_session, *next;
    struct opening *o, *next_opening;

    HASH_ITER(hh, ld->client_sessions, client_session, next)
    {
        if (notify && client_session->closing)
            leader_reply_deposed(ld, &client_session->closer);
        if (notify && client_session->heartbeat_waits)
            leader_reply_deposed(ld, &client_session->heartbeat);
        client_session_free(ld, client_session);
    }
    HASH_ITER(hh, ld->sessions.openings, o, next_opening)
    {
        if (notify)
            leader_reply_deposed(ld, &o->to);
        opening_free(ld, o);
    }
}
