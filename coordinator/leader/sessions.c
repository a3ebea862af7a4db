/* sessions: see sessions.h. */
#include "coordinator/leader/sessions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/base/nodes.h"
#include "coordinator/leader/base/owners.h"
#include "coordinator/leader/deadlocks/open_txns.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/naming/naming.h"
#include "libtx/shared/log/crash.h"

static struct lease *lease_find(const struct leader *d, uint64_t session)
{
    struct lease *lease;

    HASH_FIND(hh, d->leases, &session, sizeof session, lease);
    return lease;
}

/* `o` may be NULL. */
static void owner_leave(struct leader *d, struct owner *o)
{
    if (o == NULL)
        return;
    o->n--;
    owners_tidy(d, o);
}

static void lease_add(struct leader *d, const struct session *s)
{
    struct lease *lease = leader_alloc(1, sizeof *lease);

    lease->id = s->id;
    lease->nonce = s->nonce;
    lease->timeout_ms = s->session_timeout_ms;
    lease->heard_ms = d->now;
    if (ledger_session_owned(s)) {
        lease->owner = owners_get(d, s->owner);
        lease->owner->n++;
    }
    ranges_init(&lease->news);
    HASH_ADD(hh, d->leases, id, sizeof lease->id, lease);
}

/* News */

static bool covered(const struct ranges *set, const struct range *r)
{
    for (size_t i = 0; i < set->n; i++)
        if (set->items[i].from <= r->from && set->items[i].to >= r->to)
            return true;
    return false;
}

static void stop_news(struct leader *d, struct lease *lease)
{
    if (lease->in_news)
        DL_DELETE2(d->news, lease, news_prev, news_next);
    lease->in_news = false;
}

static void log_news(struct leader *d, struct lease *lease)
{
    struct record r = {.type = RECORD_ACKNOWLEDGE, .session = lease->id};
    uint64_t ticket;

    r.acknowledge.n_ranges = lease->news.n;
    r.acknowledge.ranges = lease->news.items;
    ticket = leader_log(d, &r);
    if (lease->heartbeat_waits && !lease->heartbeat_sent) {
        lease->heartbeat_sent = true;
        lease->heartbeat_ticket = ticket;
    }
    lease->news.n = 0;
    stop_news(d, lease);
}

bool sessions_news(struct leader *d, struct lease *lease, const struct wire_news *news)
{
    const struct session *s = ledger_session(d->ledger, lease->id);

    for (size_t i = 0; i < news->n_resolved; i++)
        flights_resolved(d, lease, &news->resolved[i]);
    for (size_t i = 0; i < news->n_acknowledged; i++) {
        const struct range *r = &news->acknowledged[i];

        if (r->from > r->to || (s != NULL && covered(s->acknowledged, r)))
            continue;
        if (lease->news.n >= RANGE_LIMIT)
            log_news(d, lease);
        if (ranges_add(&lease->news, r->from, r->to) && !lease->in_news) {
            lease->in_news = true;
            DL_APPEND2(d->news, lease, news_prev, news_next);
            leader_lazily(d);
        }
    }
    return lease->in_news;
}

void sessions_flush(struct leader *d)
{
    while (d->news != NULL)
        log_news(d, d->news);
}

/* Requests */

struct lease *sessions_touch(struct leader *d, uint64_t session, uint64_t nonce)
{
    struct lease *lease = lease_find(d, session);

    if (lease == NULL || lease->nonce != nonce)
        return NULL;
    lease->heard_ms = d->now;
    return lease;
}

static struct wire_message opened_message(struct leader *d, uint64_t session)
{
    return (struct wire_message){.type = WIRE_SESSION,
                                 .session = {d->group, session, nodes_list(d), open_txns_answer(d, NULL)}};
}

static struct wire_message alive_message(struct leader *d, const struct lease *lease)
{
    return (struct wire_message){.type = WIRE_HEARTBEAT_OK,
                                 .heartbeat_ok = {nodes_list(d), open_txns_answer(d, lease)}};
}

/* Notes that this answer brings the client the list of coordinators. */
static void note_listed(const struct leader *d, struct lease *lease, const struct reply_to *to, bool opening)
{
    lease->nodes_told = d->node_keys_version;
    lease->listed = *to;
    lease->listed_at_opening = opening;
}

static void reply_session(struct leader *d, const struct reply_to *to, uint64_t session)
{
    struct wire_message m = opened_message(d, session);
    struct lease *lease = lease_find(d, session);

    if (lease != NULL)
        note_listed(d, lease, to, true);
    leader_reply(d, to, &m);
}

static void reply_heartbeat(struct leader *d, const struct reply_to *to, struct lease *lease)
{
    struct wire_message ok = alive_message(d, lease);

    note_listed(d, lease, to, false);
    leader_reply(d, to, &ok);
}

/* Answers the last request of each client once more. A client that does not expect this takes it for a
 * duplicate. Nobody knows whether the answer arrives, so the client counts as informed only after its next
 * request. */
void sessions_list_nodes(struct leader *d)
{
    struct lease *lease, *next;

    d->nodes_changed = false;
    HASH_ITER(hh, d->leases, lease, next)
    {
        struct wire_message m =
            lease->listed_at_opening ? opened_message(d, lease->id) : alive_message(d, lease);

        if (lease->listed.len > 0)
            leader_reply(d, &lease->listed, &m);
    }
}

static struct lease *lease_of_nonce(struct leader *d, uint64_t nonce)
{
    struct lease *lease, *next;

    HASH_ITER(hh, d->leases, lease, next)
    {
        if (lease->nonce == nonce)
            return lease;
    }
    return NULL;
}

static void propose_open(struct leader *d, const struct caller *caller, const struct reply_to *from,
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
        o->owner = owners_get(d, caller->key);
        o->owner->n++;
    }
    o->nonce = m->nonce;
    o->to = *from;
    o->ticket = leader_log(d, &r);
    HASH_ADD(hh, d->openings, nonce, sizeof o->nonce, o);
}

static void opening_free(struct leader *d, struct opening *o)
{
    owner_leave(d, o->owner);
    HASH_DEL(d->openings, o);
    free(o);
}

/* Returns whether a limit forbids another session, and then answers so. */
static bool no_room(struct leader *d, const struct caller *caller, const struct reply_to *from)
{
    const struct owner *o = caller->key != NULL ? owners_find(d, caller->key) : NULL;

    if (HASH_COUNT(d->leases) + HASH_COUNT(d->openings) >= d->options.max_sessions) {
        leader_reply_error(d, from, TX_EBUSY, "%zu sessions are open, and that is the limit (max_sessions)",
                           d->options.max_sessions);
        return true;
    }
    if (o == NULL || o->n < d->options.max_sessions_per_key)
        return false;
    leader_reply_error(
        d, from, TX_EBUSY,
        "%zu sessions of client %s are open, and that is the limit for one (max_sessions_per_key)",
        d->options.max_sessions_per_key, o->name);
    return true;
}

/* Returns whether the nonce belongs to another client's session, or to one that is being opened. */
static bool is_anothers(const struct leader *d, const struct caller *caller, const struct lease *lease,
                        const struct opening *o)
{
    const struct session *s = lease == NULL ? NULL : ledger_session(d->ledger, lease->id);

    if (caller->key == NULL)
        return false;
    return s != NULL ? !access_owns(d->ledger, caller, s) : o != NULL && !key_equal(o->key, caller->key);
}

static void reply_anothers(struct leader *d, const struct reply_to *to)
{
    leader_reply_error(d, to, TX_EDENIED,
                       "cannot open a session: its nonce belongs to another client, or the key is revoked");
}

void sessions_open(struct leader *d, const struct caller *caller, const struct reply_to *from,
                   const struct wire_open_session *m)
{
    struct lease *lease = lease_of_nonce(d, m->nonce);
    struct opening *o;

    HASH_FIND(hh, d->openings, &m->nonce, sizeof m->nonce, o);
    if (is_anothers(d, caller, lease, o)) {
        reply_anothers(d, from);
    } else if (lease != NULL) {
        lease->heard_ms = d->now;
        reply_session(d, from, lease->id);
    } else if (o != NULL) {
        o->to = *from; /* the answer to the first request goes to this one */
    } else if (m->session_timeout_ms == 0 || m->transaction_timeout_ms == 0) {
        leader_reply_error(d, from, TX_EINVAL, "a session's timeouts must not be 0");
    } else if (!no_room(d, caller, from)) {
        propose_open(d, caller, from, m);
    }
}

void sessions_not_open(struct leader *d, const struct reply_to *to, uint64_t session)
{
    leader_reply_error(d, to, TX_ESESSION,
                       ledger_session_lost(d->ledger, session)
                           ? "session %llu is over: it is from before the group was restored from a backup"
                           : "session %llu has expired or is not known",
                       (unsigned long long)session);
}

static void stop_heartbeat(struct leader *d, struct lease *lease)
{
    if (lease->heartbeat_waits)
        DL_DELETE2(d->heartbeats, lease, beat_prev, beat_next);
    lease->heartbeat_waits = lease->heartbeat_sent = false;
}

/* The answer waits until the acknowledgements are in the log, because the client forgets them when it gets
 * the answer. */
void sessions_heartbeat(struct leader *d, const struct reply_to *from, const struct wire_heartbeat *m)
{
    struct lease *lease = sessions_touch(d, m->session, m->nonce);

    if (lease == NULL) {
        sessions_not_open(d, from, m->session);
        return;
    }
    naming_heard(lease, m);
    open_txns_report(d, lease, &m->open);
    if (!sessions_news(d, lease, &m->news)) {
        reply_heartbeat(d, from, lease);
        return;
    }
    if (!lease->heartbeat_waits)
        DL_APPEND2(d->heartbeats, lease, beat_prev, beat_next);
    lease->heartbeat_waits = true;
    lease->heartbeat_sent = false;
    lease->heartbeat = *from;
}

void sessions_close(struct leader *d, const struct reply_to *from, const struct wire_heartbeat *m)
{
    const struct session *s = ledger_session(d->ledger, m->session);
    struct lease *lease = sessions_touch(d, m->session, m->nonce);
    struct wire_message closed = {.type = WIRE_CLOSED};
    struct record r = {.type = RECORD_CLOSE_SESSION, .session = m->session};

    if (lease == NULL) {
        if (s != NULL && s->state == SESSION_OPEN)
            sessions_not_open(d, from, m->session); /* the session belongs to somebody else */
        else
            leader_reply(d, from, &closed);
        return;
    }
    if (sessions_news(d, lease, &m->news))
        log_news(d, lease);
    lease->closer = *from;
    if (lease->closing)
        return;
    lease->closing = true;
    lease->ticket = leader_log(d, &r);
}

/* Applied records, and proposals that ended */

static bool begin_one(void *arg, const struct session *s)
{
    if (s->state == SESSION_OPEN)
        lease_add(arg, s);
    return true;
}

void sessions_begin(struct leader *d)
{
    ledger_each_session(d->ledger, begin_one, d);
}

void sessions_opened(struct leader *d, const struct record *r, uint64_t session)
{
    const struct session *s = ledger_session(d->ledger, session);
    struct opening *o;

    if (s != NULL && lease_find(d, session) == NULL)
        lease_add(d, s);
    HASH_FIND(hh, d->openings, &r->open_session.nonce, sizeof r->open_session.nonce, o);
    if (o == NULL)
        return;
    crash_point(CRASH_COORD_SESSION_OPENED);
    if (session != 0)
        reply_session(d, &o->to, session);
    else
        reply_anothers(d, &o->to);
    opening_free(d, o);
}

static void lease_free(struct leader *d, struct lease *lease)
{
    stop_news(d, lease);
    stop_heartbeat(d, lease);
    open_txns_report(d, lease, &(struct wire_list){NULL, 0});
    ranges_release(&lease->news);
    owner_leave(d, lease->owner);
    HASH_DEL(d->leases, lease);
    free(lease->labels);
    free(lease);
}

bool sessions_ending(const struct leader *d, uint64_t session)
{
    const struct lease *lease = lease_find(d, session);

    return lease != NULL && (lease->expiring || lease->closing);
}

void sessions_ended(struct leader *d, uint64_t session)
{
    struct lease *lease = lease_find(d, session);
    struct wire_message closed = {.type = WIRE_CLOSED};

    if (lease == NULL)
        return;
    flights_session_over(d, lease);
    if (lease->closing)
        leader_reply(d, &lease->closer, &closed);
    if (lease->heartbeat_waits)
        sessions_not_open(d, &lease->heartbeat, session);
    lease_free(d, lease);
}

void sessions_revoked(struct leader *d)
{
    struct lease *lease, *next;

    HASH_ITER(hh, d->leases, lease, next)
    {
        const struct session *s = ledger_session(d->ledger, lease->id);

        if (s == NULL || s->state != SESSION_OPEN)
            sessions_ended(d, lease->id);
    }
}

void sessions_proposed(struct leader *d, uint64_t ticket)
{
    struct lease *lease, *next;

    DL_FOREACH_SAFE2(d->heartbeats, lease, next, beat_next)
    {
        if (!lease->heartbeat_sent || lease->heartbeat_ticket != ticket)
            continue;
        reply_heartbeat(d, &lease->heartbeat, lease);
        stop_heartbeat(d, lease);
    }
}

/* The callers ask again, and send their acknowledgements with that again. */
void sessions_lost(struct leader *d, uint64_t ticket)
{
    struct lease *lease, *next;
    struct opening *o, *next_opening;

    HASH_ITER(hh, d->leases, lease, next)
    {
        if (lease->closing && lease->ticket == ticket)
            leader_reply_unknown(d, &lease->closer);
        if ((lease->closing || lease->expiring) && lease->ticket == ticket)
            lease->closing = lease->expiring = false;
        if (lease->heartbeat_sent && lease->heartbeat_ticket == ticket) {
            leader_reply_unknown(d, &lease->heartbeat);
            stop_heartbeat(d, lease);
        }
    }
    HASH_ITER(hh, d->openings, o, next_opening)
    {
        if (o->ticket != ticket)
            continue;
        leader_reply_unknown(d, &o->to);
        opening_free(d, o);
    }
}

/* Time */

/* Drops a session whose retention time is over. If more sessions have ended than may be open, it also drops
 * the oldest ones that left no decisions. Otherwise a client that keeps dying and coming back would fill the
 * ledger. */
static bool drop_one(void *arg, const struct session *s)
{
    struct leader *d = arg;
    struct record r = {.type = RECORD_DROP_SESSION, .session = s->id};
    uint64_t wall = leader_wall(d);

    bool old = wall > s->ended_ms && wall - s->ended_ms > d->options.retention_ms;
    bool spare = d->ended_too_many > 0 && s->n_decisions == 0;

    if (s->state == SESSION_OPEN || s->retention_over || !(old || spare))
        return true;
    if (d->ended_too_many > 0)
        d->ended_too_many--;
    (void)leader_log(d, &r);
    return true;
}

static void look_at_ended(struct leader *d)
{
    struct ledger_counts c;

    ledger_count(d->ledger, &c);
    d->ended_too_many = c.sessions - c.open_sessions;
    d->ended_too_many -=
        d->ended_too_many < d->options.max_sessions ? d->ended_too_many : d->options.max_sessions;
    ledger_each_session(d->ledger, drop_one, d);
}

/* This process was stopped for a while. So it has heard from no client, which does not mean that they are
 * gone. */
void sessions_refresh(struct leader *d)
{
    struct lease *lease, *next;

    HASH_ITER(hh, d->leases, lease, next)
    {
        lease->heard_ms = d->now;
    }
}

void sessions_tick(struct leader *d)
{
    struct lease *lease, *next;

    HASH_ITER(hh, d->leases, lease, next)
    {
        struct record r = {.type = RECORD_EXPIRE_SESSION, .session = lease->id};

        if (lease->expiring || lease->closing || d->now - lease->heard_ms <= lease->timeout_ms)
            continue;
        crash_point(CRASH_COORD_BEFORE_EXPIRE);
        lease->expiring = true;
        lease->ticket = leader_log(d, &r);
    }
    if (d->now - d->retention_looked >= RETENTION_LOOK_MS) {
        d->retention_looked = d->now;
        look_at_ended(d);
    }
}

void sessions_clear(struct leader *d, bool tell)
{
    static const char *const why = "this coordinator has lost the lead";
    struct lease *lease, *next;
    struct opening *o, *next_opening;

    HASH_ITER(hh, d->leases, lease, next)
    {
        if (tell && lease->closing)
            leader_reply_error(d, &lease->closer, TX_ENOTLEADER, "%s", why);
        if (tell && lease->heartbeat_waits)
            leader_reply_error(d, &lease->heartbeat, TX_ENOTLEADER, "%s", why);
        lease_free(d, lease);
    }
    HASH_ITER(hh, d->openings, o, next_opening)
    {
        if (tell)
            leader_reply_error(d, &o->to, TX_ENOTLEADER, "%s", why);
        opening_free(d, o);
    }
}
