/* restore_xid: see restore_xid.h. */
#include "coordinator/leader/restore_xid.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/leader/pending.h"
#include "coordinator/leader/resources.h"
#include "libtx/shared/db/postgresql.h"

enum {
    HORIZON_AGAIN_MS = 5000, /* pause after a question that got no answer */
    LATER_LIMIT = 1024,      /* limit of remembered aborts; the oldest are overwritten */
};

/* A resource's current xid at some time after the restore. */
struct xid_horizon {
    uint64_t asked_ms;
    bool known;
    struct pg_xid_info evidence;
};

struct later_txns {
    struct txid ids[LATER_LIMIT];
    size_t n; /* number of transactions noted so far; may exceed LATER_LIMIT */
};

/* Takes the agent's answer, whose field "moment" has the current xid. The field is missing if the agent is of
 * an older release, or if this kind of resource does not number its transactions. */
static void horizon_answered(void *arg, const char *json)
{
    struct xid_horizon *m = arg;
    cJSON *answer = json != NULL ? cJSON_Parse(json) : NULL;

    m->known = pg_xid_info_parse(cJSON_GetStringValue(cJSON_GetObjectItem(answer, "moment")), &m->evidence);
    cJSON_Delete(answer);
}

static void horizon_ask(struct leader *ld, struct served_resource *s)
{
    char question[NAME_LIMIT + 32];
    const struct leader_inquiry q = {
        .resource = s->name, .question = question, .timeout_ms = HORIZON_AGAIN_MS / 2};

    if (s->horizon == NULL)
        s->horizon = leader_alloc(1, sizeof *s->horizon);
    s->horizon->asked_ms = ld->now;
    snprintf(question, sizeof question, "{\"moment\":\"%s\"}", s->name);
    pending_add_inquiry(ld, &q, horizon_answered, s->horizon);
}

static bool horizon_due(const struct leader *ld, const struct served_resource *s)
{
    return s->horizon == NULL || (!s->horizon->known && ld->now - s->horizon->asked_ms >= HORIZON_AGAIN_MS);
}

void horizons_tick(struct leader *ld)
{
    struct served_resource *s, *next;

    if (!ledger_was_restored(ld->ledger))
        return;
    HASH_ITER(hh, ld->served, s, next)
    {
        if (horizon_due(ld, s) && bindings_first(ld, s->name) != NULL && !pending_is_full(ld))
            horizon_ask(ld, s);
    }
}

/* ◆ Only a logged decision counts, not a proposed one. Until it is in the log, an operator may still decide
 * otherwise at another leader. */
void horizons_decided(struct leader *ld, const struct txid *id, const struct decision *decision)
{
    if (decision->verdict != VERDICT_ABORT || decision->origin != ORIGIN_INSPECTION ||
        !ledger_session_lost(ld->ledger, id->session))
        return;
    if (ld->horizons.later == NULL)
        ld->horizons.later = leader_alloc(1, sizeof *ld->horizons.later);
    if (!horizons_has_aborted(ld, id))
        ld->horizons.later->ids[ld->horizons.later->n++ % LATER_LIMIT] = *id;
}

bool horizons_has_aborted(const struct leader *ld, const struct txid *id)
{
    for (size_t i = 0; ld->horizons.later != NULL && i < ld->horizons.later->n && i < LATER_LIMIT; i++) {
        if (txid_equal(&ld->horizons.later->ids[i], id))
            return true;
    }
    return false;
}

/* After a database failover the xids continue on another timeline, so the leader asks for a new horizon. */
enum began horizons_compare(struct leader *ld, const struct wire_report *r)
{
    struct xid_horizon *m = bindings_get_resource(ld, r->resource)->horizon;
    struct pg_xid_info branch;

    if (!pg_xid_info_parse(r->evidence, &branch))
        return BEGAN_UNKNOWN;
    if (m == NULL || !m->known)
        return BEGAN_EARLIER;
    m->known = branch.timeline == m->evidence.timeline;
    return pg_xid_info_is_later(&branch, &m->evidence) ? BEGAN_LATER : BEGAN_EARLIER;
}

void horizons_clear(struct leader *ld)
{
    free(ld->horizons.later);
    ld->horizons.later = NULL;
}
