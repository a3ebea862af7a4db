/* discovered: the table of the prepared branches that scans have discovered. */
#include "coordinator/leader/recovery/discovered.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/stale_reports.h"
#include "coordinator/leader/txn/decisions.h"
#include "coordinator/leader/txn/labels.h"
#include "coordinator/leader/txn/transactions.h"

static struct resource_recovery *resource_recovery_get(struct leader *ld, const char *resource)
{
    struct served_resource *s = resources_get(ld, resource);

    if (s->recovery == NULL)
        s->recovery = resources_attach(s, sizeof *s->recovery);
    return s->recovery;
}

static struct discovered_key key_of(const struct txid *id, uint16_t branch, const char *resource)
{
    struct discovered_key key = {.id = *id, .branch = branch};

    strncpy(key.resource, resource, NAME_LIMIT); /* pads with zeros */
    return key;
}

struct discovered_branch *discovered_find(const struct leader *ld, const struct txid *id, uint16_t branch,
                                          const char *resource)
{
    struct discovered_key key = key_of(id, branch, resource);
    struct discovered_branch *discovered;

    HASH_FIND(hh, ld->recovery->branches, &key, sizeof key, discovered);
    return discovered;
}

struct discovered_txn *discovered_txn_find(const struct leader *ld, const struct txid *id)
{
    struct discovered_txn *t;

    HASH_FIND(hh, ld->recovery->txns, id, sizeof *id, t);
    return t;
}

struct discovered_branch *discovered_branches_of(const struct leader *ld, const struct txid *id)
{
    const struct discovered_txn *t = discovered_txn_find(ld, id);

    return t == NULL ? NULL : t->branches;
}

static void discovered_txn_join(struct leader *ld, struct discovered_branch *discovered)
{
    struct discovered_txn *t = discovered_txn_find(ld, &discovered->key.id);

    if (t == NULL) {
        t = leader_alloc(1, sizeof *t);
        t->id = discovered->key.id;
        t->since_ms = ld->now;
        HASH_ADD(hh, ld->recovery->txns, id, sizeof t->id, t);
    }
    discovered->parent = t;
    DL_APPEND(t->branches, discovered);
}

static void discovered_txn_leave(struct leader *ld, struct discovered_branch *discovered)
{
    DL_DELETE(discovered->parent->branches, discovered);
    if (discovered->parent->branches != NULL)
        return;
    HASH_DEL(ld->recovery->txns, discovered->parent);
    free(discovered->parent->label);
    free(discovered->parent);
}

/* Returns whether there is room for another branch of the resource. The table has max_transactions slots. One
 * resource may use as many of them as it leaves free for the others. So an agent that reports branches without
 * end cannot keep those of other agents from being finished. The next scan reports a skipped branch again. */
static bool recovery_has_room(struct leader *ld, const char *resource)
{
    size_t n = HASH_COUNT(ld->recovery->branches);

    return n < ld->options.max_transactions &&
           resource_recovery_get(ld, resource)->n_discovered < ld->options.max_transactions - n;
}

struct discovered_branch *discovered_note(struct leader *ld, const struct wire_report *r)
{
    struct discovered_branch *discovered = discovered_find(ld, &r->id, r->branch, r->resource);

    if (discovered == NULL) {
        if (!recovery_has_room(ld, r->resource))
            return NULL;
        resource_recovery_get(ld, r->resource)->n_discovered++;
        discovered = leader_alloc(1, sizeof *discovered);
        discovered->key = key_of(&r->id, r->branch, r->resource);
        HASH_ADD(hh, ld->recovery->branches, key, sizeof discovered->key, discovered);
        discovered_txn_join(ld, discovered);
    } else {
        DL_DELETE2(ld->recovery->by_age, discovered, heard_prev, heard_next);
    }
    DL_APPEND2(ld->recovery->by_age, discovered, heard_prev, heard_next);
    discovered_set_counted(&discovered->is_foreign, &ld->recovery->n_foreign,
                           ledger_branch_status(ld->ledger, &r->id) == STATUS_FOREIGN);
    if (!discovered->is_foreign)
        labels_keep(ld, &r->id, &discovered->parent->label);
    discovered->age_ms = r->age_ms;
    discovered->heard_ms = ld->now;
    return discovered;
}

void discovered_set_check(struct leader *ld, struct discovered_branch *discovered, uint64_t check)
{
    ld->recovery->n_unchecked -= discovered->check != 0;
    discovered->check = check;
    ld->recovery->n_unchecked += discovered->check != 0;
}

void discovered_free(struct leader *ld, struct discovered_branch *discovered)
{
    discovered_set_counted(&discovered->is_foreign, &ld->recovery->n_foreign, false);
    discovered_set_counted(&discovered->is_in_broker, &ld->recovery->n_in_brokers, false);
    discovered_set_counted(&discovered->awaits_witnesses, &ld->recovery->n_awaiting, false);
    discovered_set_check(ld, discovered, 0);
    tasks_cancel(&discovered->task);
    resource_recovery_get(ld, discovered->key.resource)->n_discovered--;
    discovered_txn_leave(ld, discovered);
    DL_DELETE2(ld->recovery->by_age, discovered, heard_prev, heard_next);
    HASH_DEL(ld->recovery->branches, discovered);
    free(discovered->problem);
    free(discovered);
}

void recovery_note_finished(struct leader *ld, const struct leader_txn *t, const struct commit_branch *b)
{
    if (ld->now - t->started_ms >= STALE_REPORT_MS || discovered_branches_of(ld, &t->id) != NULL)
        stale_reports_expect(ld, &t->id, b);
}

bool recovery_forget_branch(struct leader *ld, const struct txid *id, uint16_t branch, const char *resource)
{
    struct discovered_branch *discovered = discovered_find(ld, id, branch, resource);

    if (discovered == NULL)
        return false;
    for (struct agent_resource *ar = resources_get(ld, resource)->agents; ar != NULL; ar = ar->resource_next)
        ar->finished_since_scan += ar->finished_since_scan < ar->in_doubt;
    discovered_free(ld, discovered);
    return true;
}

void recovery_forget_resource(struct leader *ld, const char *resource)
{
    struct discovered_branch *discovered, *next;

    if (resource_recovery_get(ld, resource)->n_discovered == 0)
        return;
    HASH_ITER(hh, ld->recovery->branches, discovered, next)
    {
        if (strcmp(discovered->key.resource, resource) == 0)
            discovered_free(ld, discovered);
    }
}

void recovery_forget_ended(struct leader *ld, const struct record *r)
{
    const struct leader_txn *t = decisions_find_ending(ld, r);

    for (size_t i = 0; t != NULL && i < t->commit.n; i++)
        (void)recovery_forget_branch(ld, &t->id, t->commit.branches[i].number, t->commit.branches[i].resource);
}

/* Keeps a branch that was handed to an agent, whose report ends it. `t` may be NULL, and may be freed. */
static void forget_undecided(struct leader *ld, struct discovered_txn *t)
{
    struct discovered_branch *b, *next;

    if (t == NULL || ledger_branch_status(ld->ledger, &t->id) != STATUS_OPEN ||
        transactions_find(ld, t->id.session, t->id.sequence) != NULL)
        return;
    DL_FOREACH_SAFE(t->branches, b, next)
    {
        if (b->task.item == NULL)
            discovered_free(ld, b);
    }
}

/* Walks the range or the discovered transactions, whichever is shorter. */
static void forget_range(struct leader *ld, struct txid id, struct range range)
{
    struct discovered_txn *t, *next;

    if (range.to - range.from < HASH_COUNT(ld->recovery->txns)) {
        for (uint64_t i = 0; i <= range.to - range.from; i++) {
            id.sequence = range.from + i;
            forget_undecided(ld, discovered_txn_find(ld, &id));
        }
        return;
    }
    HASH_ITER(hh, ld->recovery->txns, t, next)
    {
        if (t->id.session == id.session && t->id.sequence >= range.from && t->id.sequence <= range.to)
            forget_undecided(ld, t);
    }
}

void recovery_forget_acknowledged(struct leader *ld, const struct record *r)
{
    const struct session *s = ld->recovery->txns != NULL ? ledger_session(ld->ledger, r->session) : NULL;

    for (size_t i = 0; s != NULL && i < r->acknowledge.n_ranges; i++)
        forget_range(ld, (struct txid){.group = ld->group, .session = r->session, .nonce = s->nonce},
                     r->acknowledge.ranges[i]);
}

size_t recovery_collect_branches(const struct leader *ld, const struct txid *id, struct branch_ref *out)
{
    size_t n = 0;

    for (const struct discovered_branch *discovered = discovered_branches_of(ld, id);
         discovered != NULL && n < BRANCH_LIMIT; discovered = discovered->next)
        out[n++] = (struct branch_ref){.number = (uint16_t)discovered->key.branch,
                                       .kind = BRANCH_DIRECT,
                                       .resource = discovered->key.resource};
    return n;
}

bool recovery_is_omitted(const struct leader *ld, const struct txid *id, uint16_t branch)
{
    return decision_omits_branch(ledger_decision(ld->ledger, id->session, id->sequence), branch);
}

const char *recovery_awaited(const struct leader *ld, const struct txid *id, const struct commit_fsm *listed,
                             enum commit_order order)
{
    for (const struct discovered_branch *b = discovered_branches_of(ld, id); b != NULL; b = b->next) {
        if (resources_commit_order(ld, b->key.resource) < order &&
            !recovery_is_omitted(ld, id, (uint16_t)b->key.branch) &&
            (listed == NULL || commit_fsm_find(listed, (uint16_t)b->key.branch, b->key.resource) == NULL))
            return b->key.resource;
    }
    return NULL;
}

bool discovered_needs_choice(const struct leader *ld, const struct discovered_branch *discovered)
{
    return discovered->check != 0 && lineage_problem(ld, discovered->key.resource) != NULL;
}

bool recovery_has_foreign(const struct leader *ld, uint64_t session)
{
    if (ld->recovery->n_foreign == 0)
        return false;
    for (const struct discovered_branch *b = ld->recovery->branches; b != NULL; b = b->hh.next) {
        if (b->is_foreign && b->key.id.session == session)
            return true;
    }
    return false;
}
