/* recovery_view: describes the discovered branches for operators, and changes nothing. */
#include <string.h>

#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/recovery/discovered.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/transactions.h"

const struct discovered_branch *recovery_branches_of(const struct leader *ld, const struct txid *id)
{
    return discovered_branches_of(ld, id);
}

const struct discovered_branch *recovery_next_branch(const struct discovered_branch *b)
{
    return b->next;
}

struct discovered_view recovery_view_branch(const struct leader *ld, const struct discovered_branch *b)
{
    return (struct discovered_view){.number = (uint16_t)b->key.branch,
                                    .resource = b->key.resource,
                                    .problem = b->problem,
                                    .age_ms = b->age_ms,
                                    .heard_ms = b->heard_ms,
                                    .is_given_up = b->left == LEFT_GIVEN_UP,
                                    .is_unprovable = b->left == LEFT_UNPROVABLE,
                                    .awaits_check = b->check != 0,
                                    .awaits_witnesses = b->awaits_witnesses,
                                    .needs_choice = discovered_needs_choice(ld, b),
                                    .choice = b->choice};
}

bool recovery_has_branch(const struct leader *ld, const struct txid *id, uint16_t branch, const char *resource)
{
    return discovered_find(ld, id, branch, resource) != NULL;
}

void recovery_each_txn(const struct leader *ld, void (*f)(void *arg, const struct txid *id), void *arg)
{
    for (const struct discovered_txn *t = ld->recovery->txns; t != NULL; t = t->hh.next)
        f(arg, &t->id);
}

const char *recovery_label(const struct leader *ld, const struct txid *id)
{
    const struct discovered_txn *t = discovered_txn_find(ld, id);

    return t != NULL ? t->label : NULL;
}

const char *recovery_find_returned(const struct leader *ld, const struct txid *id)
{
    for (const struct discovered_branch *b = discovered_branches_of(ld, id); b != NULL; b = b->next) {
        if (b->left == LEFT_GIVEN_UP && b->choice == VERDICT_NONE)
            return b->key.resource;
    }
    return NULL;
}

const char *recovery_find_unprovable(const struct leader *ld, const struct txid *id)
{
    for (const struct discovered_branch *b = discovered_branches_of(ld, id); b != NULL; b = b->next) {
        if (b->left == LEFT_UNPROVABLE && b->choice == VERDICT_NONE)
            return b->key.resource;
    }
    return NULL;
}

const struct txid *recovery_newest_in(const struct leader *ld, const char *resource)
{
    const struct discovered_branch *last = NULL;

    for (const struct discovered_branch *b = ld->recovery->branches; b != NULL; b = b->hh.next) {
        if (strcmp(b->key.resource, resource) == 0 && (last == NULL || b->heard_ms > last->heard_ms))
            last = b;
    }
    return last != NULL ? &last->key.id : NULL;
}

const struct txid *recovery_forgotten_in(const struct leader *ld, const char *resource)
{
    for (const struct discovered_branch *b = ld->recovery->branches; b != NULL; b = b->hh.next) {
        if (strcmp(b->key.resource, resource) == 0 && (b->check != 0 || b->choice != VERDICT_NONE))
            return &b->key.id;
    }
    return NULL;
}

bool recovery_has_waiting(const struct leader *ld, const struct served_resource *s, uint64_t *oldest_ms)
{
    enum commit_order order = resources_commit_order(ld, s->name);
    bool has_waiting = false;

    if (order != ORDER_LAST || s->recovery == NULL || s->recovery->n_discovered == 0)
        return false;
    *oldest_ms = 0;
    for (const struct discovered_branch *b = ld->recovery->branches; b != NULL; b = b->hh.next) {
        const struct leader_txn *t;

        if (strcmp(b->key.resource, s->name) != 0)
            continue;
        t = transactions_find(ld, b->key.id.session, b->key.id.sequence);
        if (t != NULL && branch_tasks_awaited(ld, t, order) != NULL)
            has_waiting = true;
        else if (b->age_ms > *oldest_ms)
            *oldest_ms = b->age_ms;
    }
    return has_waiting;
}
