/* leader: creates the leader, and passes requests and the passing of time to its parts. */
#include "coordinator/leader/leader.h"

#include <stdlib.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/reports.h"
#include "coordinator/leader/calls/joins.h"
#include "coordinator/leader/clients/decide.h"
#include "coordinator/leader/clients/delegations.h"
#include "coordinator/leader/clients/identify.h"
#include "coordinator/leader/clients/locate.h"
#include "coordinator/leader/clients/locks.h"
#include "coordinator/leader/clients/lookups.h"
#include "coordinator/leader/clients/sessions.h"
#include "coordinator/leader/core/reach.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/parts.h"
#include "coordinator/leader/pause/client_pause.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/txn/transactions.h"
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
    PARTS_CALL(clear, ld, notify);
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

/* Whether a program that names `group`, or 0 for none, may work with this one. Counts it if not. */
static bool check_sender_group(struct leader *ld, uint64_t group)
{
    return group == 0 || leader_check_group(ld, &(struct txid){.group = group});
}

/* Refuses a client of another group. This one knows neither its decisions nor its locks, and the agents would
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
    /* Check a stopping service's last commit at once, because its process waits for that. */
    if (m->availability.stopping && a->resources != NULL && resources_is_service(a->resources))
        (void)lineage_catch_up(ld, a->resources->served->name);
    agents_wait(ld, a, from, m);
}

static void take_resolved(struct leader *ld, const struct txid *id)
{
    struct client_session *cs = leader_touch_session(ld, id->session, id->nonce);

    if (cs != NULL)
        transactions_resolved(ld, cs, &(struct range){id->sequence, id->sequence});
}

static void take_lock(struct leader *ld, const struct reply_to *from, const struct wire_lock *m)
{
    struct client_session *cs = leader_touch_session(ld, m->id.session, m->id.nonce);

    if (!leader_check_group(ld, &m->id))
        leader_reply_other_group(ld, from, &m->id);
    else if (cs == NULL)
        leader_reply_session_over(ld, from, m->id.session);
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
    reach_note_request(ld, sender, from, m);
    if (!ld->leading) {
        if (m->type != WIRE_OUTCOME || !lookups_answer_if_final(ld, from, &m->outcome))
            leader_reply_not_leading(ld, from);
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
    if (now - ld->ticked_ms > STANDSTILL_MS)
        PARTS_CALL(refresh, ld);
    ld->awake_ms += now - ld->ticked_ms < LATE_TICK_MS ? now - ld->ticked_ms : LATE_TICK_MS;
    if (now - ld->ticked_ms > LATE_TICK_MS)
        ld->resumed_awake_ms = ld->awake_ms;
    ld->ticked_ms = now;
    PARTS_CALL(tick, ld);
}

void leader_flush(struct leader *ld, uint64_t now)
{
    ld->now = now;
    if (!ld->leading)
        return;
    PARTS_CALL(flush, ld);
    if (ld->batch.lazy_since != 0 && (ld->batch.n_records > 0 || now + 1 - ld->batch.lazy_since >= LAZY_MS)) {
        ld->batch.lazy_since = 0;
        PARTS_CALL(log_waiting, ld);
    }
    if (ld->batch.n_records > 0)
        leader_propose(ld);
    PARTS_CALL(send, ld);
}

/* The log */

void leader_proposed(struct leader *ld, uint64_t now, uint64_t proposal_id, bool committed)
{
    ld->now = now;
    if (ld->leading)
        PARTS_CALL(proposed, ld, proposal_id, committed);
    else if (committed && proposal_id == ld->resume_after)
        leader_set_role(ld, now, leader_wall(ld), true, ld->leader_id);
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
    if (leader_id != ld->leader_id || leading != ld->leading)
        reach_restart(ld);
    ld->leader_id = leader_id;
    ld->resume_after = 0;
    if (leading == ld->leading)
        return;
    ld->leading = leading;
    if (!leading) {
        leader_clear(ld, true);
        return;
    }
    ld->leading_since = ld->ticked_ms = now;
    PARTS_CALL(begin, ld);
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
    out->agents = HASH_COUNT(ld->agents) - ld->n_instances;
}
