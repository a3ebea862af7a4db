/* leader: see leader.h; leader_internal.h lists its parts. */
#include "coordinator/leader/base/leader.h"

#include <stdlib.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/asks.h"
#include "coordinator/leader/agents/seats.h"
#include "coordinator/leader/base/leader_internal.h"
#include "coordinator/leader/base/nodes.h"
#include "coordinator/leader/base/trust.h"
#include "coordinator/leader/deadlocks/detector.h"
#include "coordinator/leader/decide.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/found.h"
#include "coordinator/leader/flights/lookups.h"
#include "coordinator/leader/flights/moments.h"
#include "coordinator/leader/holds/client_holds.h"
#include "coordinator/leader/holds/hold.h"
#include "coordinator/leader/identities.h"
#include "coordinator/leader/locks/lock_calls.h"
#include "coordinator/leader/reports.h"
#include "coordinator/leader/sessions.h"

/* Creation and end */

static void set_defaults(struct leader_options *o)
{
    if (o->vote_timeout_ms == 0)
        o->vote_timeout_ms = 10000;
    if (o->grace_ms == 0)
        o->grace_ms = 1000;
    if (o->agent_timeout_ms == 0)
        o->agent_timeout_ms = 10000;
    if (o->retention_ms == 0)
        o->retention_ms = 24 * 60 * 60 * 1000;
    if (o->max_sessions == 0)
        o->max_sessions = 10000;
    if (o->max_sessions_per_key == 0)
        o->max_sessions_per_key = 1000;
    if (o->max_transactions == 0)
        o->max_transactions = 100000;
    if (o->max_agents == 0)
        o->max_agents = 1000;
}

int leader_new(struct leader **out, uint64_t group, const struct leader_options *options,
               const struct leader_ops *ops, struct tx_error *e)
{
    struct leader *d = calloc(1, sizeof *d);
    struct ledger *ledger = ledger_new(group);

    if (d == NULL || ledger == NULL) {
        free(d);
        ledger_free(ledger);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    d->group = group;
    d->ledger = ledger;
    d->options = *options;
    set_defaults(&d->options);
    d->ops = *ops;
    d->ticket = 1;
    buf_init(&d->entry);
    *out = d;
    return 0;
}

/* Clears everything but the ledger. */
static void clear(struct leader *d, bool tell)
{
    flights_clear(d, tell);
    holds_clear(d, tell);
    client_holds_clear(d);
    lock_calls_clear(d, tell);
    sessions_clear(d, tell);
    found_clear(d);
    moments_clear(d);
    asks_clear(d, tell);
    detector_clear(d);
    lookups_clear(d, tell);
    agents_clear(d, tell);
    trust_clear(d);
    buf_reset(&d->entry);
    d->n_records = 0;
    d->lazy_since = 0;
}

void leader_set_group(struct leader *d, uint64_t group)
{
    d->group = group;
    ledger_name(d->ledger, group);
}

void leader_free(struct leader *d)
{
    if (d == NULL)
        return;
    clear(d, false);
    buf_release(&d->entry);
    ledger_free(d->ledger);
    free(d);
}

/* Requests and time */

static void set_time(struct leader *d, uint64_t now, uint64_t wall)
{
    d->now = d->wall_seen = now;
    d->wall = wall;
}

static void not_leading(struct leader *d, const struct reply_to *from)
{
    if (d->leader_id != 0)
        leader_reply_error(d, from, TX_ENOTLEADER, "node %llu does not lead its group",
                           (unsigned long long)d->options.node_id);
    else
        leader_reply_error(d, from, TX_ENOTLEADER, "node %llu knows of no leader: its group lacks a majority",
                           (unsigned long long)d->options.node_id);
}

static void take_pull(struct leader *d, const struct caller *caller, const struct reply_to *from,
                      const struct wire_pull *m)
{
    struct known_agent *a = agents_heard(d, caller, from, m);

    if (a == NULL)
        return;
    reports_take(d, a, caller, m);
    agents_wait(d, a, from, m);
}

static void take_resolved(struct leader *d, const struct txid *id)
{
    struct lease *lease = sessions_touch(d, id->session, id->nonce);

    if (lease != NULL)
        flights_resolved(d, lease, &(struct range){id->sequence, id->sequence});
}

static void take_lock(struct leader *d, const struct reply_to *from, const struct wire_lock *m)
{
    struct lease *lease = sessions_touch(d, m->id.session, m->id.nonce);

    if (!leader_ours(d, &m->id))
        leader_reply_error(d, from, TX_ENOTLEADER, "this coordinator belongs to another group");
    else if (lease == NULL)
        sessions_not_open(d, from, m->id.session);
    else
        lock_calls_request(d, lease, from, m);
}

void leader_request(struct leader *d, uint64_t now, uint64_t wall, const struct caller *caller,
                    const struct reply_to *from, const struct wire_message *m)
{
    set_time(d, now, wall);
    d->counters.requests++;
    d->counters.agent_requests += m->type == WIRE_PULL || m->type == WIRE_LOCATE;
    if (!d->leading) {
        if (m->type != WIRE_OUTCOME || !decide_outcome_for_ever(d, from, &m->outcome))
            not_leading(d, from);
        return;
    }
    switch (m->type) {
    case WIRE_OPEN_SESSION:
        sessions_open(d, caller, from, &m->open_session);
        break;
    case WIRE_DECIDE:
        decide_request(d, from, &m->decide);
        break;
    case WIRE_HEARTBEAT:
        sessions_heartbeat(d, from, &m->heartbeat);
        break;
    case WIRE_CLOSE_SESSION:
        sessions_close(d, from, &m->heartbeat);
        break;
    case WIRE_OUTCOME:
        decide_outcome(d, from, &m->outcome);
        break;
    case WIRE_LOCATE:
        agents_locate(d, from, &m->locate);
        break;
    case WIRE_IDENTIFY:
        identities_ask(d, from, m->locate.resource);
        break;
    case WIRE_HOLD:
        client_holds_request(d, caller, from, &m->hold);
        break;
    case WIRE_LOCK:
        take_lock(d, from, &m->lock);
        break;
    case WIRE_RESOLVED:
        take_resolved(d, &m->outcome.id);
        break;
    case WIRE_PULL:
        take_pull(d, caller, from, &m->pull);
        break;
    default:
        leader_reply_error(d, from, TX_EPROTO, "a coordinator takes no %s", wire_type_name(m->type));
        break;
    }
}

void leader_tick(struct leader *d, uint64_t now, uint64_t wall)
{
    set_time(d, now, wall);
    if (!d->leading)
        return;
    if (now - d->ticked > STANDSTILL_MS) {
        sessions_refresh(d);
        agents_refresh(d);
    }
    d->ticked = now;
    sessions_tick(d);
    flights_tick(d);
    found_tick(d);
    moments_tick(d);
    asks_tick(d);
    detector_tick(d);
    agents_tick(d);
    trust_tick(d);
}

void leader_flush(struct leader *d, uint64_t now)
{
    d->now = now;
    if (!d->leading)
        return;
    holds_flush(d);
    lock_calls_flush(d);
    if (d->lazy_since != 0 && (d->n_records > 0 || now + 1 - d->lazy_since >= LAZY_MS)) {
        d->lazy_since = 0;
        sessions_flush(d);
        flights_flush(d);
    }
    if (d->n_records > 0)
        leader_propose(d);
    if (d->nodes_changed)
        sessions_list_nodes(d);
    agents_flush(d);
}

/* The log */

static void count(struct leader *d, const struct record *r, const struct ledger_result *result)
{
    struct leader_counters *c = &d->counters;

    c->records++;
    switch (r->type) {
    case RECORD_OPEN_SESSION:
        c->sessions_opened += result->session != 0;
        break;
    case RECORD_REVOKE_KEY:
        c->sessions_expired += result->n_expired;
        break;
    case RECORD_EXPIRE_SESSION:
        c->sessions_expired++;
        break;
    case RECORD_HEURISTIC:
        c->heuristic++;
        break;
    case RECORD_DECIDE:
        if (!result->first)
            break;
        c->staged += result->verdict == VERDICT_STAGED;
        c->committed += result->verdict == VERDICT_COMMIT;
        c->aborted += result->verdict == VERDICT_ABORT;
        c->recovered += r->decide.origin == ORIGIN_RECOVERY || r->decide.origin == ORIGIN_INSPECTION;
        break;
    default:
        break;
    }
}

static enum decision_cause cause_of_decision(const struct leader *d, const struct record *r)
{
    const struct flight *f;

    switch (r->decide.origin) {
    case ORIGIN_CLIENT:
        return CAUSE_APPLICATION;
    case ORIGIN_OPERATOR:
        return CAUSE_OPERATOR;
    case ORIGIN_COORDINATOR:
        f = flights_find(d, r->session, r->sequence);
        return f != NULL && f->cause > CAUSE_REFUSED ? f->cause : CAUSE_REFUSED;
    default:
        return CAUSE_RECOVERY;
    }
}

static void count_as_leader(struct leader *d, const struct record *r, const struct ledger_result *result)
{
    d->counters.led.heuristic += r->type == RECORD_HEURISTIC;
    d->counters.led.sessions_expired += r->type == RECORD_EXPIRE_SESSION;
    if (r->type != RECORD_DECIDE || !result->first)
        return;
    if (result->verdict != r->decide.verdict) /* it has lost a lock */
        d->counters.led.aborts[CAUSE_REFUSED]++;
    else if (result->verdict == VERDICT_COMMIT)
        d->counters.led.commits[cause_of_decision(d, r)]++;
    else if (result->verdict == VERDICT_ABORT)
        d->counters.led.aborts[cause_of_decision(d, r)]++;
}

static bool adopt_one(void *arg, const struct decision *decision)
{
    struct leader *d = arg;

    if (!decision->ended)
        flights_adopt(d, decision);
    return true;
}

/* Does what the leader must do about a record that was just applied. */
static void follow_up(struct leader *d, const struct record *r, const struct ledger_result *result)
{
    switch (r->type) {
    case RECORD_OPEN_SESSION:
        sessions_opened(d, r, result->session);
        break;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
        sessions_ended(d, r->session);
        break;
    case RECORD_DECIDE:
        flights_decided(d, r, result);
        break;
    case RECORD_END:
        found_ended(d, r);
        flights_ended(d, r);
        break;
    case RECORD_HEURISTIC:
        flights_heuristic(d, r);
        break;
    case RECORD_ADD_RESOURCE:
        seats_resource_added(d, r->resource.name);
        break;
    case RECORD_DECLARE_RESOURCE:
    case RECORD_ALTER_RESOURCE:
        seats_resource_changed(d, r->resource.name);
        break;
    case RECORD_REMOVE_RESOURCE:
        seats_resource_removed(d, r->resource.name);
        break;
    case RECORD_DROP_SESSION:
    case RECORD_ACKNOWLEDGE:
    case RECORD_FORGET:
    case RECORD_LOCK:
    case RECORD_BREAK_LOCK:
        break;
    case RECORD_ADD_NODE:
    case RECORD_REMOVE_NODE:
        d->nodes_changed = true;
        break;
    case RECORD_ADD_KEY:
        d->nodes_changed = d->nodes_changed || (r->key.roles & ROLE_COORDINATOR) != 0;
        agents_keys_changed(d);
        break;
    case RECORD_GRANT_KEY:
        agents_granted(d, r->key.name);
        break;
    case RECORD_REVOKE_KEY:
        d->nodes_changed = true;
        sessions_revoked(d);
        agents_revoked(d, r->key.key);
        break;
    case RECORD_RESTORE:
        trust_restored(d);
        /* This node took the lead with an empty ledger. */
        if (r->restore.at + r->restore.len == r->restore.total && d->flights == NULL)
            ledger_each_decision(d->ledger, adopt_one, d);
        break;
    }
}

int leader_apply(struct leader *d, uint64_t now, uint64_t index, const void *data, size_t len,
                 struct tx_error *e)
{
    struct ledger_result result;
    struct record r;
    int rc;

    d->now = now;
    d->counters.entries++;
    d->holds.applied_index = index;
    rc = record_open(&d->reader, data, len, e);
    if (rc != 0)
        return rc;
    while ((rc = record_next(&d->reader, &r, e)) > 0) {
        if (ledger_apply(d->ledger, index, &r, &result) != 0)
            return err_set(e, TX_ENOMEM, "apply entry %llu: out of memory", (unsigned long long)index);
        count(d, &r, &result);
        if (d->leading) {
            count_as_leader(d, &r, &result);
            follow_up(d, &r, &result);
        }
    }
    return rc;
}

void leader_proposed(struct leader *d, uint64_t now, uint64_t ticket, bool committed)
{
    d->now = now;
    if (!d->leading)
        return;
    if (committed) {
        sessions_proposed(d, ticket);
    } else {
        flights_lost(d, ticket);
        sessions_lost(d, ticket);
        seats_lost(d, ticket);
    }
    trust_proposed(d, ticket, committed);
    holds_proposed(d, ticket, committed);
    lock_calls_proposed(d, ticket, committed);
    asks_proposed(d, ticket, committed);
    lookups_proposed(d, ticket, committed, decide_answer_outcome);
}

void leader_snapshot(const struct leader *d, struct buf *out)
{
    ledger_snapshot(d->ledger, out);
}

int leader_restore(struct leader *d, const void *data, size_t len, struct tx_error *e)
{
    return ledger_restore(d->ledger, data, len, e);
}

void leader_set_role(struct leader *d, uint64_t now, uint64_t wall, bool leading, uint64_t leader_id)
{
    set_time(d, now, wall);
    d->leader_id = leader_id;
    if (leading == d->leading)
        return;
    d->leading = leading;
    if (!leading) {
        clear(d, true);
        return;
    }
    d->leading_since = d->ticked = now;
    sessions_begin(d);
    ledger_each_decision(d->ledger, adopt_one, d);
    nodes_begin(d);
    trust_begin(d);
}

/* For operators */

const struct ledger *leader_ledger(const struct leader *d)
{
    return d->ledger;
}

bool leader_is_active(const struct leader *d)
{
    return d->leading;
}

uint64_t leader_node_id(const struct leader *d)
{
    return d->leader_id;
}

void leader_count(const struct leader *d, struct leader_counters *out)
{
    *out = d->counters;
    out->in_flight = HASH_COUNT(d->flights);
    out->agents = HASH_COUNT(d->agents);
}
