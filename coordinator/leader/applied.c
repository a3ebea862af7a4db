/* applied: applies a committed entry to the ledger, counts its records, and passes each to the parts that it
 * concerns. */
#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/calls/joins.h"
#include "coordinator/leader/clients/sessions.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/leader.h"
#include "coordinator/leader/operator/drains.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/restore_xid.h"
#include "coordinator/leader/txn/decisions.h"
#include "coordinator/leader/txn/transactions.h"
#include "coordinator/leader/txn/txn_events.h"
#include "coordinator/leader/txn/upkeep.h"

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

/* ◆ Starts over like a new leader, once the entries under way are applied. Otherwise a transaction in flight
 * would take the end of its session for an abort. */
static void restart_as_restored(struct leader *ld)
{
    if (ld->ops.old_image != NULL)
        ld->ops.old_image(ld->ops.ctx, witness_get_proof(ld));
    leader_set_role(ld, ld->now, leader_wall(ld), false, ld->leader_id);
    ld->resume_after = ld->batch.proposal_id - 1;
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
        restore_xid_decided(ld, r, result);
        decisions_applied(ld, r, result);
        break;
    case RECORD_END:
        recovery_forget_ended(ld, r);
        decisions_ended(ld, r);
        break;
    case RECORD_HEURISTIC:
        decisions_heuristic(ld, r);
        break;
    case RECORD_GIVE_UP:
        decisions_heuristic(ld, r);
        recovery_forget_resource(ld, r->heuristic.resource);
        lineage_reset(ld, r->heuristic.resource); /* no check of its server will come */
        break;
    case RECORD_DRAIN:
        drains_changed(ld, r->resource.name, (enum drain_change)r->resource.drain);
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
    case RECORD_STATEMENT_GRANT:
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
            upkeep_adopt_all(ld);
        break;
    case RECORD_OLD_IMAGE:
        if (result->first)
            restart_as_restored(ld);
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
        if (ld->leading && r.type == RECORD_ACKNOWLEDGE) {
            txn_events_note_acknowledged(ld, &r);
            recovery_forget_acknowledged(ld, &r);
        }
        if (ledger_apply(ld->ledger, index, &r, &result) != 0)
            return err_set(e, TX_ENOMEM, "apply entry %llu: out of memory", (unsigned long long)index);
        count_applied_record(ld, &r, &result);
        if (ld->ops.applied != NULL)
            ld->ops.applied(ld->ops.ctx, index, &r, &result);
        if (ld->leading) {
            count_as_leader(ld, &r, &result);
            follow_up(ld, &r, &result);
        }
    }
    return rc;
}
