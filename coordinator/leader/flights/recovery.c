/* recovery: see recovery.h. */
#include "coordinator/leader/flights/recovery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/bindings.h"
#include "coordinator/leader/agents/queues.h"
#include "coordinator/leader/base/readers.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/horizons.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/naming/naming.h"
#include "coordinator/leader/shares/shares.h"

enum {
    DISCOVERED_MS = 30000, /* a discovered branch is forgotten when no scan has seen it for this long */
};

static struct discovered_key key_of(const struct txid *id, uint16_t branch, const char *resource)
{
    struct discovered_key key = {.id = *id, .branch = branch};

    strncpy(key.resource, resource, NAME_LIMIT); /* pads with zeros */
    return key;
}

struct discovered_branch *recovery_find_branch(const struct leader *ld, const struct txid *id, uint16_t branch,
                                               const char *resource)
{
    struct discovered_key key = key_of(id, branch, resource);
    struct discovered_branch *f;

    HASH_FIND(hh, ld->recovery.branches, &key, sizeof key, f);
    return f;
}

static struct discovered_txn *discovered_txn_find(const struct leader *ld, const struct txid *id)
{
    struct discovered_txn *t;

    HASH_FIND(hh, ld->recovery.txns, id, sizeof *id, t);
    return t;
}

struct discovered_branch *recovery_branches_of(const struct leader *ld, const struct txid *id)
{
    const struct discovered_txn *t = discovered_txn_find(ld, id);

    return t == NULL ? NULL : t->branches;
}

static void discovered_txn_join(struct leader *ld, struct discovered_branch *f)
{
    struct discovered_txn *t = discovered_txn_find(ld, &f->key.id);

    if (t == NULL) {
        t = leader_alloc(1, sizeof *t);
        t->id = f->key.id;
        t->since_ms = ld->now;
        HASH_ADD(hh, ld->recovery.txns, id, sizeof t->id, t);
    }
    f->parent = t;
    DL_APPEND(t->branches, f);
}

static void discovered_txn_leave(struct leader *ld, struct discovered_branch *f)
{
    DL_DELETE(f->parent->branches, f);
    if (f->parent->branches != NULL)
        return;
    HASH_DEL(ld->recovery.txns, f->parent);
    free(f->parent->label);
    free(f->parent);
}

/* Returns whether there is room for another branch of the resource. The table has max_transactions slots. One
 * resource may use as many of them as it leaves free for the others. So an agent that reports branches without
 * end cannot keep those of other agents from being finished. The next scan reports a skipped branch again. */
static bool recovery_has_room(struct leader *ld, const char *resource)
{
    size_t n = HASH_COUNT(ld->recovery.branches);

    return n < ld->options.max_transactions &&
           bindings_get_resource(ld, resource)->n_discovered < ld->options.max_transactions - n;
}

static struct discovered_branch *recovery_note_branch(struct leader *ld, const struct wire_report *r)
{
    struct discovered_branch *f = recovery_find_branch(ld, &r->id, r->branch, r->resource);

    if (f == NULL) {
        if (!recovery_has_room(ld, r->resource))
            return NULL;
        bindings_get_resource(ld, r->resource)->n_discovered++;
        f = leader_alloc(1, sizeof *f);
        f->key = key_of(&r->id, r->branch, r->resource);
        HASH_ADD(hh, ld->recovery.branches, key, sizeof f->key, f);
        discovered_txn_join(ld, f);
    } else {
        DL_DELETE2(ld->recovery.by_age, f, heard_prev, heard_next);
    }
    DL_APPEND2(ld->recovery.by_age, f, heard_prev, heard_next);
    naming_keep(ld, &r->id, &f->parent->label);
    f->age_ms = r->age_ms;
    f->heard_ms = ld->now;
    return f;
}

static void discovered_free(struct leader *ld, struct discovered_branch *f)
{
    queues_cancel(&f->work);
    bindings_get_resource(ld, f->key.resource)->n_discovered--;
    discovered_txn_leave(ld, f);
    DL_DELETE2(ld->recovery.by_age, f, heard_prev, heard_next);
    HASH_DEL(ld->recovery.branches, f);
    free(f->problem);
    free(f);
}

bool recovery_forget_branch(struct leader *ld, const struct txid *id, uint16_t branch, const char *resource)
{
    struct discovered_branch *f = recovery_find_branch(ld, id, branch, resource);

    if (f != NULL)
        discovered_free(ld, f);
    return f != NULL;
}

void recovery_forget_ended(struct leader *ld, const struct record *r)
{
    const struct flight *f = flights_ending(ld, r);

    for (size_t i = 0; f != NULL && i < f->commit.n; i++)
        (void)recovery_forget_branch(ld, &f->id, f->commit.branches[i].number, f->commit.branches[i].resource);
}

size_t recovery_collect_branches(const struct leader *ld, const struct txid *id, struct branch_ref *out)
{
    size_t n = 0;

    for (const struct discovered_branch *f = recovery_branches_of(ld, id); f != NULL && n < BRANCH_LIMIT;
         f = f->next)
        out[n++] = (struct branch_ref){
            .number = (uint16_t)f->key.branch, .kind = BRANCH_DIRECT, .resource = f->key.resource};
    return n;
}

static struct wire_work_item discovered_item(const struct leader *ld, const struct work *w)
{
    const struct discovered_branch *f =
        (const struct discovered_branch *)((const char *)w - offsetof(struct discovered_branch, work));

    (void)ld;
    return (struct wire_work_item){.kind = f->kind,
                                   .id = f->key.id,
                                   .label = f->parent->label,
                                   .branch = (uint16_t)f->key.branch,
                                   .branch_kind = BRANCH_DIRECT,
                                   .resource = f->key.resource,
                                   .proof = *f->proof != '\0' ? f->proof : NULL};
}

/* Copies the proof, because somebody else may finish the branch, and the record may be gone when the work is
 * sent. The proof then shows the agent that the branch was finished. */
static void recovery_hand_out(struct leader *ld, struct discovered_branch *f, enum work_kind kind)
{
    const char *proof = ledger_branch_proof(ld->ledger, &f->key.id, (uint16_t)f->key.branch, f->key.resource);

    if (!queues_due(ld, &f->work))
        return;
    f->kind = (uint8_t)kind;
    snprintf(f->proof, sizeof f->proof, "%s", proof != NULL ? proof : "");
    f->work.resource = f->key.resource;
    f->work.item = discovered_item;
    queues_add(ld, &f->work);
}

static void propose_abort(struct leader *ld, const struct txid *id, enum origin origin, const char *reason)
{
    struct branch_ref branches[BRANCH_LIMIT];
    const struct flight_start start = {.id = *id,
                                       .verdict = VERDICT_ABORT,
                                       .origin = origin,
                                       .agents_finish = true,
                                       .n = recovery_collect_branches(ld, id, branches),
                                       .branches = branches};
    struct flight *flight;

    if (shares_check(ld, &ld->owners.recovery, start.branches, start.n, NULL) != TX_OK)
        return;
    flight = flights_add(ld, &start);
    flights_reason(flight, "%s", reason);
    flights_step(ld, flight, COMMIT_CHOSEN);
}

/* Proposes ABORT if the client has not requested the commit within the transaction's timeout. If the client
 * still does so later, it gets the logged decision. */
static void abort_old(struct leader *ld, const struct discovered_branch *f)
{
    const struct session *s = ledger_session(ld->ledger, f->key.id.session);
    char reason[TEXT_LIMIT + 1];

    if (s == NULL || f->age_ms <= s->transaction_timeout_ms)
        return;
    snprintf(reason, sizeof reason, "prepared for %llu s without a commit; the transaction's timeout is %u ms",
             (unsigned long long)(f->age_ms / 1000), s->transaction_timeout_ms);
    propose_abort(ld, &f->key.id, ORIGIN_RECOVERY, reason);
}

/* ◆ Returns whether the transaction began after the restore.
 *
 * Normally one branch that began later is enough, because an application requests the commit only when every
 * branch has done its work. But a parallel commit is requested while the branches prepare, and a branch that
 * wrote nothing to its own server's tables gets its xid only then. So no branch may have begun earlier, and
 * agents get time to report all of them.
 */
static bool began_later(const struct leader *ld, const struct discovered_branch *f)
{
    bool later = false;

    if (horizons_has_aborted(ld, &f->key.id))
        return f->began != BEGAN_EARLIER;
    for (const struct discovered_branch *b = f->parent->branches; b != NULL; b = b->next) {
        if (b->began == BEGAN_EARLIER)
            return false;
        later = later || b->began == BEGAN_LATER;
    }
    return later && ld->now - f->parent->since_ms >= ld->options.agent_timeout_ms;
}

/* Handles a branch whose session is from before a restore. An operator must decide it, and may be doing so
 * right now. But if the transaction began after the restore, nobody can have decided it, and its client is
 * refused, so the leader aborts it. Nodes of an older version would ignore that ABORT in the log, so all nodes
 * must be new enough. */
static void abort_later(struct leader *ld, struct discovered_branch *f, const struct wire_report *r)
{
    f->began = (uint8_t)horizons_compare(ld, r);
    if (flights_find(ld, r->id.session, r->id.sequence) != NULL || !began_later(ld, f) ||
        readers_check(ld, RECORD_GRANTS, NULL) != TX_OK)
        return;
    propose_abort(ld, &r->id, ORIGIN_INSPECTION,
                  "its session is from before the restore, and it began after that");
}

void recovery_take_report(struct leader *ld, const struct wire_report *r)
{
    enum ledger_status status = ledger_branch_status(ld->ledger, &r->id);
    struct flight *flight = flights_find(ld, r->id.session, r->id.sequence);
    struct commit_branch *b = flight == NULL ? NULL : commit_find(&flight->commit, r->branch, r->resource);
    struct discovered_branch *f = status == STATUS_FOREIGN ? NULL : recovery_note_branch(ld, r);

    if (f == NULL)
        return;
    if (status == STATUS_LOST) {
        abort_later(ld, f, r);
    } else if (status == STATUS_OPEN) {
        if (flight == NULL)
            abort_old(ld, f);
    } else if (status == STATUS_STAGED) {
        if (b != NULL && commit_staged(&flight->commit))
            staged_vote(ld, flight, b, r);
    } else if (flight != NULL && flight->commit.state == COMMIT_RESOLVING && b != NULL &&
               b->state == BRANCH_FINISHING) {
        flights_seen(ld, flight, b);
    } else {
        recovery_hand_out(ld, f, status == STATUS_COMMIT ? WORK_COMMIT : WORK_ROLLBACK);
    }
}

void recovery_tick(struct leader *ld)
{
    while (ld->recovery.by_age != NULL && ld->now - ld->recovery.by_age->heard_ms > DISCOVERED_MS)
        discovered_free(ld, ld->recovery.by_age);
}

void recovery_clear(struct leader *ld)
{
    struct discovered_branch *f, *next;

    HASH_ITER(hh, ld->recovery.branches, f, next)
    {
        discovered_free(ld, f);
    }
}
