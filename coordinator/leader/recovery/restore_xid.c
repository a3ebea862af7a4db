/* restore_xid: asks each resource for its xid after a restore, and compares discovered branches with it. */
#include "coordinator/leader/recovery/restore_xid.h"

#include <cjson/cJSON.h>

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/txn/transactions.h"
#include "libtx/shared/db/postgresql.h"

enum {
    RESTORE_XID_AGAIN_MS = 5000, /* pause after a question that got no answer */
    LATER_LIMIT = 1024,          /* limit of remembered aborts; the oldest are overwritten */
};

/* A resource's current xid at some time after the restore. */
struct restore_xid {
    uint64_t asked_ms;
    bool known;
    struct pg_xid_info xid_info;
};

/* The transactions that were aborted because they began after the restore. */
struct restore_xids {
    struct txid ids[LATER_LIMIT];
    size_t n; /* number of transactions noted so far; may exceed LATER_LIMIT */
};

/* Takes the agent's answer, whose ANSWER_MOMENT has the current xid. It is missing if this kind of resource
 * does not number its transactions. */
static void restore_xid_answered(void *arg, const char *json)
{
    struct restore_xid *m = arg;
    cJSON *answer = json != NULL ? cJSON_Parse(json) : NULL;

    m->known =
        pg_xid_info_parse(cJSON_GetStringValue(cJSON_GetObjectItem(answer, ANSWER_MOMENT)), &m->xid_info);
    cJSON_Delete(answer);
}

static void restore_xid_ask(struct leader *ld, struct served_resource *s)
{
    const struct leader_inspection q = {.question = {.kind = QUESTION_MOMENT, .resource = s->name},
                                        .timeout_ms = RESTORE_XID_AGAIN_MS / 2};

    if (s->restore_xid == NULL)
        s->restore_xid = resources_attach(s, sizeof *s->restore_xid);
    s->restore_xid->asked_ms = ld->now;
    pending_add_inspection(ld, &q, restore_xid_answered, s->restore_xid);
}

static bool restore_xid_due(const struct leader *ld, const struct served_resource *s)
{
    return s->restore_xid == NULL ||
           (!s->restore_xid->known && ld->now - s->restore_xid->asked_ms >= RESTORE_XID_AGAIN_MS);
}

static void restore_xid_tick(struct leader *ld)
{
    struct served_resource *s, *next;

    /* ◆ Wait for the confirmation, because until then the original group may still decide. */
    if (!ledger_was_restored(ld->ledger) || ledger_awaits_confirmation(ld->ledger))
        return;
    HASH_ITER(hh, ld->served, s, next)
    {
        if (restore_xid_due(ld, s) && resources_first_agent(ld, s->name) != NULL && !pending_is_full(ld))
            restore_xid_ask(ld, s);
    }
}

/* ◆ Counts only a logged decision, not a proposed one. Until it is in the log, an operator may still decide
 * otherwise at another leader. */
void restore_xid_decided(struct leader *ld, const struct record *r, const struct ledger_result *result)
{
    const struct leader_txn *t;
    const struct decision *decision;

    if (result->verdict != VERDICT_ABORT || !ledger_session_lost(ld->ledger, r->session))
        return;
    t = transactions_find(ld, r->session, r->sequence);
    decision = ledger_decision(ld->ledger, r->session, r->sequence);
    if (t == NULL || t->commit.state >= COMMIT_RESOLVING || decision == NULL ||
        decision->origin != ORIGIN_INSPECTION)
        return;
    if (!restore_xid_has_aborted(ld, &t->id))
        ld->restore_xids->ids[ld->restore_xids->n++ % LATER_LIMIT] = t->id;
}

bool restore_xid_has_aborted(const struct leader *ld, const struct txid *id)
{
    for (size_t i = 0; i < ld->restore_xids->n && i < LATER_LIMIT; i++) {
        if (txid_equal(&ld->restore_xids->ids[i], id))
            return true;
    }
    return false;
}

/* Discards the restore xid after a database failover, because the xids continue on another timeline. The next
 * tick asks for a new one. */
enum began restore_xid_compare(struct leader *ld, const struct wire_report *r)
{
    struct restore_xid *m = resources_get(ld, r->resource)->restore_xid;
    struct pg_xid_info branch;

    if (!pg_xid_info_parse(r->evidence, &branch))
        return BEGAN_UNKNOWN;
    if (m == NULL || !m->known)
        return BEGAN_EARLIER;
    m->known = branch.timeline == m->xid_info.timeline;
    return pg_xid_info_is_later(&branch, &m->xid_info) ? BEGAN_LATER : BEGAN_EARLIER;
}

static void restore_xid_clear(struct leader *ld, bool notify)
{
    (void)notify;
    ld->restore_xids->n = 0;
}

const struct leader_part restore_xid_part = {
    PART_STATE(restore_xids),
    .tick = restore_xid_tick,
    .clear = restore_xid_clear,
};
