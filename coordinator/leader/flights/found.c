/* found: see found.h. */
#include "coordinator/leader/flights/found.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/queues.h"
#include "coordinator/leader/agents/seats.h"
#include "coordinator/leader/base/readers.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/moments.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/naming/naming.h"
#include "coordinator/leader/shares/shares.h"

static struct found_key key_of(const struct txid *id, uint16_t branch, const char *resource)
{
    struct found_key key = {.id = *id, .branch = branch};

    strncpy(key.resource, resource, NAME_LIMIT); /* pads with zeros */
    return key;
}

struct found *found_get(const struct leader *d, const struct txid *id, uint16_t branch, const char *resource)
{
    struct found_key key = key_of(id, branch, resource);
    struct found *f;

    HASH_FIND(hh, d->found, &key, sizeof key, f);
    return f;
}

static struct doubt *doubt_find(const struct leader *d, const struct txid *id)
{
    struct doubt *doubt;

    HASH_FIND(hh, d->doubts, id, sizeof *id, doubt);
    return doubt;
}

struct found *found_of(const struct leader *d, const struct txid *id)
{
    const struct doubt *doubt = doubt_find(d, id);

    return doubt == NULL ? NULL : doubt->branches;
}

static void join_doubt(struct leader *d, struct found *f)
{
    struct doubt *doubt = doubt_find(d, &f->key.id);

    if (doubt == NULL) {
        doubt = leader_alloc(1, sizeof *doubt);
        doubt->id = f->key.id;
        doubt->since_ms = d->now;
        HASH_ADD(hh, d->doubts, id, sizeof doubt->id, doubt);
    }
    f->doubt = doubt;
    DL_APPEND(doubt->branches, f);
}

static void leave_doubt(struct leader *d, struct found *f)
{
    DL_DELETE(f->doubt->branches, f);
    if (f->doubt->branches != NULL)
        return;
    HASH_DEL(d->doubts, f->doubt);
    free(f->doubt->label);
    free(f->doubt);
}

/* Returns whether there is room for another branch of the resource. The table has as many places as there may
 * be flights. One resource may use as many of them as it leaves free for the others. So an agent that reports
 * branches without end cannot keep those of other agents from being finished. The next scan reports again
 * what found no room. */
static bool has_room(struct leader *d, const char *resource)
{
    size_t n = HASH_COUNT(d->found);

    return n < d->options.max_transactions && seats_of(d, resource)->found < d->options.max_transactions - n;
}

static struct found *note(struct leader *d, const struct wire_report *r)
{
    struct found *f = found_get(d, &r->id, r->branch, r->resource);

    if (f == NULL) {
        if (!has_room(d, r->resource))
            return NULL;
        seats_of(d, r->resource)->found++;
        f = leader_alloc(1, sizeof *f);
        f->key = key_of(&r->id, r->branch, r->resource);
        HASH_ADD(hh, d->found, key, sizeof f->key, f);
        join_doubt(d, f);
    } else {
        DL_DELETE2(d->heard, f, heard_prev, heard_next);
    }
    DL_APPEND2(d->heard, f, heard_prev, heard_next);
    naming_keep(d, &r->id, &f->doubt->label);
    f->age_ms = r->age_ms;
    f->heard_ms = d->now;
    return f;
}

static void found_free(struct leader *d, struct found *f)
{
    queues_cancel(&f->work);
    seats_of(d, f->key.resource)->found--;
    leave_doubt(d, f);
    DL_DELETE2(d->heard, f, heard_prev, heard_next);
    HASH_DEL(d->found, f);
    free(f->problem);
    free(f);
}

bool found_done(struct leader *d, const struct txid *id, uint16_t branch, const char *resource)
{
    struct found *f = found_get(d, id, branch, resource);

    if (f != NULL)
        found_free(d, f);
    return f != NULL;
}

void found_ended(struct leader *d, const struct record *r)
{
    const struct flight *f = flights_ending(d, r);

    for (size_t i = 0; f != NULL && i < f->commit.n; i++)
        (void)found_done(d, &f->id, f->commit.branches[i].number, f->commit.branches[i].resource);
}

size_t found_collect(const struct leader *d, const struct txid *id, struct branch_ref *out)
{
    size_t n = 0;

    for (const struct found *f = found_of(d, id); f != NULL && n < BRANCH_LIMIT; f = f->next)
        out[n++] = (struct branch_ref){
            .number = (uint16_t)f->key.branch, .kind = BRANCH_DIRECT, .resource = f->key.resource};
    return n;
}

static struct wire_work_item found_item(const struct leader *d, const struct work *w)
{
    const struct found *f = (const struct found *)((const char *)w - offsetof(struct found, work));

    (void)d;
    return (struct wire_work_item){.kind = f->kind,
                                   .id = f->key.id,
                                   .label = f->doubt->label,
                                   .branch = (uint16_t)f->key.branch,
                                   .branch_kind = BRANCH_DIRECT,
                                   .resource = f->key.resource,
                                   .proof = *f->proof != '\0' ? f->proof : NULL};
}

/* Copies the proof, because somebody else may finish the branch, and the record may be gone when the work is
 * sent. From the proof the agent can then tell that the branch was finished. */
static void hand_out(struct leader *d, struct found *f, enum work_kind kind)
{
    const char *proof = agents_proof(d, &f->key.id, (uint16_t)f->key.branch, f->key.resource);

    if (!queues_due(d, &f->work))
        return;
    f->kind = (uint8_t)kind;
    snprintf(f->proof, sizeof f->proof, "%s", proof != NULL ? proof : "");
    f->work.resource = f->key.resource;
    f->work.item = found_item;
    queues_add(d, &f->work);
}

static void propose_abort(struct leader *d, const struct txid *id, enum origin origin, const char *reason)
{
    struct branch_ref branches[BRANCH_LIMIT];
    const struct flight_start start = {.id = *id,
                                       .verdict = VERDICT_ABORT,
                                       .origin = origin,
                                       .agents_finish = true,
                                       .n = found_collect(d, id, branches),
                                       .branches = branches};
    struct flight *flight;

    if (shares_check(d, &d->recovery, start.branches, start.n, NULL) != TX_OK)
        return;
    flight = flights_add(d, &start);
    flights_reason(flight, "%s", reason);
    flights_do(d, flight, commit_step(&flight->commit, COMMIT_CHOSEN));
}

/* Proposes ABORT if the client has not requested the commit within the transaction's timeout. If the client
 * still does so later, it gets the decision that stands. */
static void abort_old(struct leader *d, const struct found *f)
{
    const struct session *s = ledger_session(d->ledger, f->key.id.session);
    char reason[TEXT_LIMIT + 1];

    if (s == NULL || f->age_ms <= s->transaction_timeout_ms)
        return;
    snprintf(reason, sizeof reason, "prepared for %llu s without a commit; the transaction's timeout is %u ms",
             (unsigned long long)(f->age_ms / 1000), s->transaction_timeout_ms);
    propose_abort(d, &f->key.id, ORIGIN_RECOVERY, reason);
}

/* ◆ Returns whether the transaction began after the restore.
 *
 * Normally one branch that began later proves it for all, because an application requests the commit only
 * when every branch has done its work. But in a parallel commit it requests it while the branches prepare,
 * and a branch that wrote nothing to its own server's tables gets its transaction number only then. So no
 * branch may have begun earlier, and agents get time to report all of them.
 */
static bool began_later(const struct leader *d, const struct found *f)
{
    bool later = false;

    if (moments_knows(d, &f->key.id))
        return f->began != BEGAN_EARLIER;
    for (const struct found *b = f->doubt->branches; b != NULL; b = b->next) {
        if (b->began == BEGAN_EARLIER)
            return false;
        later = later || b->began == BEGAN_LATER;
    }
    return later && d->now - f->doubt->since_ms >= d->options.agent_timeout_ms;
}

/* Handles a branch whose session is from before a restore. An operator must decide about it, and may be doing
 * so right now. But if the transaction began after the restore, nobody can have decided it, and its client is
 * refused, so the leader aborts it. Nodes of an older version would not take this decision from the log, so
 * all nodes must be new enough. */
static void abort_later(struct leader *d, struct found *f, const struct wire_report *r)
{
    f->began = (uint8_t)moments_compare(d, r);
    if (flights_find(d, r->id.session, r->id.sequence) != NULL || !began_later(d, f) ||
        readers_check(d, RECORD_GRANTS, NULL) != TX_OK)
        return;
    propose_abort(d, &r->id, ORIGIN_INSPECTION,
                  "its session is from before the restore, and it began after that");
}

void found_report(struct leader *d, const struct wire_report *r)
{
    enum standing standing = ledger_branch_standing(d->ledger, &r->id);
    struct flight *flight = flights_find(d, r->id.session, r->id.sequence);
    struct commit_branch *b = flight == NULL ? NULL : commit_find(&flight->commit, r->branch, r->resource);
    struct found *f = standing == STANDING_FOREIGN ? NULL : note(d, r);

    if (f == NULL)
        return;
    if (standing == STANDING_LOST) {
        abort_later(d, f, r);
    } else if (standing == STANDING_OPEN) {
        if (flight == NULL)
            abort_old(d, f);
    } else if (standing == STANDING_STAGED) {
        if (b != NULL && commit_staged(&flight->commit))
            staged_vote(d, flight, b, r);
    } else if (flight != NULL && flight->commit.state == COMMIT_RESOLVING && b != NULL &&
               b->state == BRANCH_FINISHING) {
        flights_seen(d, flight, b);
    } else {
        hand_out(d, f, standing == STANDING_COMMIT ? WORK_COMMIT : WORK_ROLLBACK);
    }
}

void found_tick(struct leader *d)
{
    while (d->heard != NULL && d->now - d->heard->heard_ms > FOUND_MS)
        found_free(d, d->heard);
}

void found_clear(struct leader *d)
{
    struct found *f, *next;

    HASH_ITER(hh, d->found, f, next)
    {
        found_free(d, f);
    }
}
