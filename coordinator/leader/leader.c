/* leader: creates the leader's parts, and passes requests, ticks and applied records to them. */
#include "coordinator/leader/leader.h"

#include <stdlib.h>

#include "coordinator/leader/agents.h"
#include "coordinator/leader/client_pause.h"
#include "coordinator/leader/commit_pause.h"
#include "coordinator/leader/deadlock.h"
#include "coordinator/leader/decide.h"
#include "coordinator/leader/delegations.h"
#include "coordinator/leader/denials.h"
#include "coordinator/leader/drains.h"
#include "coordinator/leader/identify.h"
#include "coordinator/leader/joins.h"
#include "coordinator/leader/leader_internal.h"
#include "coordinator/leader/lineage.h"
#include "coordinator/leader/locate.h"
#include "coordinator/leader/locks.h"
#include "coordinator/leader/lookups.h"
#include "coordinator/leader/name_clash.h"
#include "coordinator/leader/nodes.h"
#include "coordinator/leader/open_branches.h"
#include "coordinator/leader/original.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/primary.h"
#include "coordinator/leader/quota.h"
#include "coordinator/leader/recovery.h"
#include "coordinator/leader/reports.h"
#include "coordinator/leader/resources.h"
#include "coordinator/leader/restore_xid.h"
#include "coordinator/leader/sessions.h"
#include "coordinator/leader/transactions.h"
#include "coordinator/leader/trust.h"
#include "coordinator/leader/txn_events.h"
#include "libtx/shared/protocol/wire_table.h"

enum {
    /* How long end records and acknowledgements wait to share a log entry with other records. */
    LAZY_MS = 100,
    /* A longer pause between two ticks means that the process was stopped, or its machine slept. */
    STANDSTILL_MS = 2000,
    LATE_TICK_MS = 200, /* no more of a pause between two ticks counts as time awake */
};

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

static void parts_new(struct leader *ld)
{
    ld->answer = agents_answer_new();
    ld->client_pauses = client_pause_new();
    ld->pauses = commit_pause_new();
    ld->deadlocks = deadlock_new();
    ld->denials = denials_new();
    ld->delegations = delegations_new();
    ld->joins = joins_new();
    ld->lineages = lineage_new();
    ld->locks = locks_new();
    ld->lookups = lookups_new();
    ld->name_clashes = name_clash_new();
    ld->nodes = nodes_new();
    ld->open_branches = open_branches_new();
    ld->pending = pending_new();
    ld->quotas = quota_new();
    ld->recovery = recovery_new();
    ld->restore_xids = restore_xid_new();
    ld->sessions = sessions_new();
    ld->trust = trust_new();
}

static void parts_free(struct leader *ld)
{
    free(ld->answer);
    free(ld->client_pauses);
    free(ld->pauses);
    free(ld->deadlocks);
    free(ld->denials);
    free(ld->delegations);
    free(ld->joins);
    free(ld->lineages);
    free(ld->locks);
    free(ld->lookups);
    free(ld->name_clashes);
    free(ld->nodes);
    free(ld->open_branches);
    free(ld->pending);
    free(ld->quotas);
    free(ld->recovery);
    free(ld->restore_xids);
    free(ld->sessions);
    free(ld->trust);
}

int leader_new(struct leader **out, uint64_t group, const struct leader_options *options,
               const struct leader_ops *ops, struct tx_error *e)
{
    struct leader *ld = calloc(1, sizeof *ld);
    struct ledger *ledger = ledger_new(group);

    if (ld == NULL || ledger == NULL) {
        free(ld);
        ledger_free(ledger);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    ld->group = group;
    ld->ledger = ledger;
    ld->options = *options;
    set_defaults(&ld->options);
    ld->ops = *ops;
    ld->batch.proposal_id = 1;
    buf_init(&ld->batch.entry);
    parts_new(ld);
    *out = ld;
    return 0;
}

/* Clears everything but the ledger. */
static void leader_clear(struct leader *ld, bool notify)
{
    transactions_clear(ld, notify);
    commit_pause_clear(ld, notify);
    client_pause_clear(ld);
    locks_clear(ld, notify);
    joins_clear(ld, notify);
    sessions_clear(ld, notify);
    recovery_clear(ld);
    restore_xid_clear(ld);
    pending_clear(ld, notify);
    delegations_clear(ld);
    deadlock_clear(ld);
    lookups_clear(ld, notify);
    agents_clear(ld, notify);
    open_branches_clear(ld);
    resources_clear(ld);
    denials_clear(ld);
    trust_clear(ld);
    buf_reset(&ld->batch.entry);
    ld->batch.n_records = 0;
    ld->batch.lazy_since = 0;
}

void leader_set_group(struct leader *ld, uint64_t group)
{
    ld->group = group;
    ledger_set_group(ld->ledger, group);
}

void leader_free(struct leader *ld)
{
    if (ld == NULL)
        return;
    leader_clear(ld, false);
    parts_free(ld);
    buf_release(&ld->batch.entry);
    ledger_free(ld->ledger);
    free(ld);
}

/* Requests and time */

static void set_time(struct leader *ld, uint64_t now, uint64_t wall)
{
    ld->now = ld->wall_seen = now;
    ld->wall = wall;
}

static void not_leading(struct leader *ld, const struct reply_to *from)
{
    if (ld->leader_id != 0)
        leader_reply_error(ld, from, TX_ENOTLEADER, "node %llu does not lead its group",
                           (unsigned long long)ld->options.node_id);
    else
        leader_reply_error(ld, from, TX_ENOTLEADER, "node %llu knows of no leader: its group lacks a majority",
                           (unsigned long long)ld->options.node_id);
}

/* Whether a program that names `group`, or 0 for none, may work with this one. Counts it if not. */
static bool check_sender_group(struct leader *ld, uint64_t group)
{
    return group == 0 || leader_check_group(ld, &(struct txid){.group = group});
}

/* A client stays with its group. Another one knows neither its decisions nor its locks, and the agents would
 * not finish that group's branches. */
static void take_open_session(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                              const struct wire_open_session *m)
{
    if (check_sender_group(ld, m->group))
        sessions_open(ld, sender, from, m);
    else
        leader_reply_error(
            ld, from, TX_EDENIED,
            "the coordinator now belongs to another group. If it has lost its data, restore a backup; "
            "to use the new group, restart this program");
}

static void take_pull(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                      const struct wire_pull *m)
{
    struct known_agent *a = agents_heard(ld, sender, from, m);

    if (a == NULL)
        return;
    reports_take(ld, a, sender, m);
    agents_wait(ld, a, from, m);
}

static void take_resolved(struct leader *ld, const struct txid *id)
{
    struct client_session *cs = sessions_touch(ld, id->session, id->nonce);

    if (cs != NULL)
        transactions_resolved(ld, cs, &(struct range){id->sequence, id->sequence});
}

static void take_lock(struct leader *ld, const struct reply_to *from, const struct wire_lock *m)
{
    struct client_session *cs = sessions_touch(ld, m->id.session, m->id.nonce);

    if (!leader_check_group(ld, &m->id))
        leader_reply_error(ld, from, TX_ENOTLEADER, "this coordinator belongs to another group");
    else if (cs == NULL)
        sessions_not_open(ld, from, m->id.session);
    else
        locks_request(ld, cs, from, m);
}

void leader_request(struct leader *ld, uint64_t now, uint64_t wall, const struct sender *sender,
                    const struct reply_to *from, const struct wire_message *m)
{
    const struct wire_request request = wire_describe_request(m);

    set_time(ld, now, wall);
    ld->counters.requests++;
    ld->counters.agent_requests += (request.roles & ROLE_AGENT) != 0;
    ld->counters.orphan_requests += ld->group == 0 && request.knows_group;
    if (!ld->leading) {
        if (m->type != WIRE_OUTCOME || !lookups_answer_if_final(ld, from, &m->outcome))
            not_leading(ld, from);
        return;
    }
    switch (m->type) {
    case WIRE_OPEN_SESSION:
        take_open_session(ld, sender, from, &m->open_session);
        break;
    case WIRE_DECIDE:
        decide_request(ld, from, &m->decide);
        break;
    case WIRE_HEARTBEAT:
        sessions_heartbeat(ld, from, &m->heartbeat);
        break;
    case WIRE_CLOSE_SESSION:
        sessions_close(ld, from, &m->heartbeat);
        break;
    case WIRE_OUTCOME:
        lookups_request(ld, from, &m->outcome);
        break;
    case WIRE_LOCATE:
        (void)check_sender_group(ld, m->locate.group); /* the agent itself refuses this group's tasks */
        locate_answer(ld, from, &m->locate);
        break;
    case WIRE_IDENTIFY:
        identify_answer(ld, from, m->locate.resource);
        break;
    case WIRE_DELEGATION:
        delegations_request(ld, sender, from, &m->delegation);
        break;
    case WIRE_PAUSE:
        client_pause_request(ld, sender, from, &m->pause);
        break;
    case WIRE_LOCK:
        take_lock(ld, from, &m->lock);
        break;
    case WIRE_RESOLVED:
        take_resolved(ld, &m->outcome.id);
        break;
    case WIRE_PULL:
        take_pull(ld, sender, from, &m->pull);
        break;
    case WIRE_JOIN:
        joins_request(ld, sender, from, &m->join);
        break;
    case WIRE_VOTING:
        joins_take_voting(ld, from, &m->voting);
        break;
    case WIRE_ADMIN:
        WIRE_AGENT_REQUESTS(WIRE_CASE)
        WIRE_ANSWERS(WIRE_CASE)
        leader_reply_error(ld, from, TX_EPROTO, "a coordinator does not accept %s", wire_type_name(m->type));
        break;
    }
}

void leader_tick(struct leader *ld, uint64_t now, uint64_t wall)
{
    set_time(ld, now, wall);
    if (!ld->leading)
        return;
    if (now - ld->ticked_ms > STANDSTILL_MS) {
        sessions_refresh(ld);
        agents_refresh(ld);
    }
    ld->awake_ms += now - ld->ticked_ms < LATE_TICK_MS ? now - ld->ticked_ms : LATE_TICK_MS;
    ld->ticked_ms = now;
    sessions_tick(ld);
    transactions_tick(ld);
    joins_tick(ld);
    recovery_tick(ld);
    original_tick(ld);
    restore_xid_tick(ld);
    primary_tick(ld);
    lineage_tick(ld);
    drains_tick(ld);
    pending_tick(ld);
    delegations_tick(ld);
    deadlock_tick(ld);
    agents_tick(ld);
    trust_tick(ld);
}

void leader_flush(struct leader *ld, uint64_t now)
{
    ld->now = now;
    if (!ld->leading)
        return;
    commit_pause_flush(ld);
    locks_flush(ld);
    if (ld->batch.lazy_since != 0 && (ld->batch.n_records > 0 || now + 1 - ld->batch.lazy_since >= LAZY_MS)) {
        ld->batch.lazy_since = 0;
        sessions_flush(ld);
        transactions_flush(ld);
    }
    if (ld->batch.n_records > 0)
        leader_propose(ld);
    sessions_list_nodes(ld);
    agents_flush(ld);
}

/* The log */

static void count_applied_record(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    struct leader_counters *c = &ld->counters;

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
    case RECORD_GIVE_UP:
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

static enum decision_cause cause_of_decision(const struct leader *ld, const struct record *r)
{
    const struct leader_txn *t;

    switch (r->decide.origin) {
    case ORIGIN_CLIENT:
        return CAUSE_APPLICATION;
    case ORIGIN_OPERATOR:
        return CAUSE_OPERATOR;
    case ORIGIN_COORDINATOR:
        t = transactions_find(ld, r->session, r->sequence);
        return t != NULL && t->cause > CAUSE_REFUSED ? t->cause : CAUSE_REFUSED;
    default:
        return CAUSE_RECOVERY;
    }
}

static void count_as_leader(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    ld->counters.led.heuristic += r->type == RECORD_HEURISTIC || r->type == RECORD_GIVE_UP;
    ld->counters.led.sessions_expired += r->type == RECORD_EXPIRE_SESSION;
    ld->counters.led.sessions_expired += r->type == RECORD_REVOKE_KEY ? result->n_expired : 0;
    if (r->type != RECORD_DECIDE || !result->first)
        return;
    if (result->verdict != r->decide.verdict) /* the ledger aborted the transaction because it lost a lock */
        ld->counters.led.aborts[CAUSE_REFUSED]++;
    else if (result->verdict == VERDICT_COMMIT)
        ld->counters.led.commits[cause_of_decision(ld, r)]++;
    else if (result->verdict == VERDICT_ABORT)
        ld->counters.led.aborts[cause_of_decision(ld, r)]++;
}

static bool adopt_one(void *arg, const struct decision *decision)
{
    struct leader *ld = arg;

    if (!decision->ended)
        transactions_adopt(ld, decision);
    return true;
}

/* Updates the leader's own state after a record that was just applied. */
static void follow_up(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    switch (r->type) {
    case RECORD_OPEN_SESSION:
        sessions_opened(ld, r, result->session);
        break;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
        sessions_ended(ld, r->session);
        break;
    case RECORD_DECIDE:
        if (result->first)
            txn_events_note_decided(ld, r);
        joins_decided(ld, r);
        transactions_decided(ld, r, result);
        break;
    case RECORD_END:
        recovery_forget_ended(ld, r);
        transactions_ended(ld, r);
        break;
    case RECORD_HEURISTIC:
        transactions_heuristic(ld, r);
        break;
    case RECORD_GIVE_UP:
        transactions_heuristic(ld, r);
        lineage_reset(ld, r->heuristic.resource); /* no check of its server will come */
        break;
    case RECORD_DRAIN:
        drains_changed(ld, r->resource.name);
        break;
    case RECORD_ADD_RESOURCE:
        resources_added(ld, r->resource.name);
        break;
    case RECORD_DECLARE_RESOURCE:
    case RECORD_ALTER_RESOURCE:
        resources_changed(ld, r->resource.name);
        break;
    case RECORD_REMOVE_RESOURCE:
        resources_removed(ld, r->resource.name);
        lineage_reset(ld, r->resource.name);
        break;
    case RECORD_POSITION:
        if (*r->position.text == '\0' && *r->position.problem == '\0')
            lineage_reset(ld, r->position.resource);
        break;
    case RECORD_DROP_SESSION:
    case RECORD_ACKNOWLEDGE:
    case RECORD_FORGET:
    case RECORD_LOCK:
    case RECORD_BREAK_LOCK:
    case RECORD_JOIN_TERM:
    case RECORD_CONFIRM_RESTORE:
        break;
    case RECORD_ADD_NODE:
    case RECORD_REMOVE_NODE:
        sessions_nodes_changed(ld);
        break;
    case RECORD_ADD_KEY:
        if ((r->key.roles & ROLE_COORDINATOR) != 0)
            sessions_nodes_changed(ld);
        agents_keys_changed(ld);
        break;
    case RECORD_GRANT_KEY:
        agents_granted(ld, r->key.name);
        break;
    case RECORD_REVOKE_KEY:
        sessions_nodes_changed(ld);
        sessions_revoked(ld);
        agents_revoked(ld, r->key.key);
        break;
    case RECORD_RESTORE:
        trust_restored(ld);
        /* Resume the backup's decisions after its last piece: the ledger was still empty when this node took
         * the lead. */
        if (r->restore.at + r->restore.len == r->restore.total && ld->txns == NULL)
            ledger_each_decision(ld->ledger, adopt_one, ld);
        break;
    }
}

int leader_apply(struct leader *ld, uint64_t now, uint64_t index, const void *data, size_t len,
                 struct tx_error *e)
{
    struct ledger_result result;
    struct record r;
    int rc;

    ld->now = now;
    ld->counters.entries++;
    ld->applied_index = index;
    rc = record_open(&ld->reader, data, len, e);
    if (rc != 0)
        return rc;
    while ((rc = record_next(&ld->reader, &r, e)) > 0) {
        if (ld->leading && r.type == RECORD_ACKNOWLEDGE)
            txn_events_note_acknowledged(ld, &r);
        if (ledger_apply(ld->ledger, index, &r, &result) != 0)
            return err_set(e, TX_ENOMEM, "apply entry %llu: out of memory", (unsigned long long)index);
        count_applied_record(ld, &r, &result);
        if (ld->leading) {
            count_as_leader(ld, &r, &result);
            follow_up(ld, &r, &result);
        }
    }
    return rc;
}

void leader_proposed(struct leader *ld, uint64_t now, uint64_t proposal_id, bool committed)
{
    ld->now = now;
    if (!ld->leading)
        return;
    if (committed) {
        sessions_proposed(ld, proposal_id);
    } else {
        transactions_lost(ld, proposal_id);
        sessions_lost(ld, proposal_id);
        resources_lost(ld, proposal_id);
    }
    trust_proposed(ld, proposal_id, committed);
    commit_pause_proposed(ld, proposal_id, committed);
    joins_proposed(ld, proposal_id, committed);
    locks_proposed(ld, proposal_id, committed);
    pending_proposed(ld, proposal_id, committed);
    lookups_proposed(ld, proposal_id, committed);
}

void leader_snapshot(const struct leader *ld, struct buf *out)
{
    ledger_snapshot_whole(ld->ledger, out);
}

int leader_restore(struct leader *ld, const void *data, size_t len, struct tx_error *e)
{
    return ledger_restore(ld->ledger, data, len, e);
}

void leader_set_role(struct leader *ld, uint64_t now, uint64_t wall, bool leading, uint64_t leader_id)
{
    set_time(ld, now, wall);
    ld->leader_id = leader_id;
    if (leading == ld->leading)
        return;
    ld->leading = leading;
    if (!leading) {
        leader_clear(ld, true);
        return;
    }
    ld->leading_since = ld->ticked_ms = now;
    sessions_begin(ld);
    ledger_each_decision(ld->ledger, adopt_one, ld);
    nodes_begin(ld);
    trust_begin(ld);
}

/* For operators */

const struct ledger *leader_ledger(const struct leader *ld)
{
    return ld->ledger;
}

bool leader_is_active(const struct leader *ld)
{
    return ld->leading;
}

uint64_t leader_applied_index(const struct leader *ld)
{
    return ld->applied_index;
}

uint64_t leader_node_id(const struct leader *ld)
{
    return ld->leader_id;
}

void leader_count(const struct leader *ld, struct leader_counters *out)
{
    *out = ld->counters;
    out->in_flight = HASH_COUNT(ld->txns);
    out->agents = HASH_COUNT(ld->agents);
}
