/* moments: see moments.h. */
#include "coordinator/leader/flights/moments.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/leader/agents/asks.h"
#include "coordinator/leader/agents/seats.h"
#include "libtx/shared/databases/pg_proof.h"

enum {
    MOMENT_AGAIN_MS = 5000, /* pause after a question that got no answer */
    LATER_LIMIT = 1024,     /* the oldest entries are overwritten */
};

/* The moment of one resource. */
struct served_moment {
    uint64_t asked_ms;
    bool known;
    struct pg_proof proof;
};

struct later {
    struct txid ids[LATER_LIMIT];
    size_t n; /* how many were ever noted */
};

/* An older agent does not know this question, and some kinds of resources do not number their transactions.
 * Then the answer has no moment. */
static void moment_answered(void *arg, const char *json)
{
    struct served_moment *m = arg;
    cJSON *answer = json != NULL ? cJSON_Parse(json) : NULL;

    m->known = pg_proof_parse(cJSON_GetStringValue(cJSON_GetObjectItem(answer, "moment")), &m->proof);
    cJSON_Delete(answer);
}

static void moment_ask(struct leader *d, struct served_resource *s)
{
    char question[NAME_LIMIT + 32];
    const struct leader_inquiry q = {
        .resource = s->name, .question = question, .timeout_ms = MOMENT_AGAIN_MS / 2};

    if (s->moment == NULL)
        s->moment = leader_alloc(1, sizeof *s->moment);
    s->moment->asked_ms = d->now;
    snprintf(question, sizeof question, "{\"moment\":\"%s\"}", s->name);
    asks_inquire(d, &q, moment_answered, s->moment);
}

static bool moment_due(const struct leader *d, const struct served_resource *s)
{
    return s->moment == NULL || (!s->moment->known && d->now - s->moment->asked_ms >= MOMENT_AGAIN_MS);
}

void moments_tick(struct leader *d)
{
    struct served_resource *s, *next;

    if (!ledger_was_restored(d->ledger))
        return;
    HASH_ITER(hh, d->served, s, next)
    {
        if (moment_due(d, s) && seats_first(d, s->name) != NULL && !asks_full(d))
            moment_ask(d, s);
    }
}

/* ◆ This must not happen when the decision is only proposed. Until it is in the log, an operator may still
 * decide otherwise at another leader. */
void moments_decided(struct leader *d, const struct txid *id, const struct decision *decision)
{
    if (decision->verdict != VERDICT_ABORT || decision->origin != ORIGIN_INSPECTION ||
        !ledger_session_lost(d->ledger, id->session))
        return;
    if (d->later == NULL)
        d->later = leader_alloc(1, sizeof *d->later);
    if (!moments_knows(d, id))
        d->later->ids[d->later->n++ % LATER_LIMIT] = *id;
}

bool moments_knows(const struct leader *d, const struct txid *id)
{
    for (size_t i = 0; d->later != NULL && i < d->later->n && i < LATER_LIMIT; i++) {
        if (txid_equal(&d->later->ids[i], id))
            return true;
    }
    return false;
}

/* After a failover of the database its numbers continue on another timeline, so the leader asks for the
 * moment again. */
enum began moments_compare(struct leader *d, const struct wire_report *r)
{
    struct served_moment *m = seats_of(d, r->resource)->moment;
    struct pg_proof branch;

    if (!pg_proof_parse(r->proof, &branch))
        return BEGAN_UNKNOWN;
    if (m == NULL || !m->known)
        return BEGAN_EARLIER;
    m->known = branch.timeline == m->proof.timeline;
    return pg_proof_is_later(&branch, &m->proof) ? BEGAN_LATER : BEGAN_EARLIER;
}

void moments_clear(struct leader *d)
{
    free(d->later);
    d->later = NULL;
}
