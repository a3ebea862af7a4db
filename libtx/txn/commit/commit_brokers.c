/* commit_brokers: orders a broker's branches, and lists those that a commit or rollback has left. */
#include "libtx/txn/commit/commit_brokers.h"

#include <stdio.h>
#include <string.h>

#include "libtx/txn/commit/commit_internal.h"

bool commit_is_broker_busy(const struct commit *c, const struct txn_branch *b)
{
    for (size_t i = 0; b->driver->is_broker && i < c->txn->n_branches; i++) {
        const struct txn_branch *other = commit_get_branch(c, i);

        if (other->op != OP_NONE && strcmp(other->resource, b->resource) == 0)
            return true;
    }
    return false;
}

static bool is_left_in_broker(const struct txn_branch *b)
{
    return b->driver->is_broker &&
           (b->state == BRANCH_PREPARED || b->state == BRANCH_LEFT || b->state == BRANCH_UNKNOWN);
}

bool commit_needs_record(const struct commit *c)
{
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (is_left_in_broker(commit_get_branch(c, i)))
            return true;
    }
    return false;
}

static struct left_branch describe(const struct txn_branch *b)
{
    struct left_branch left = {.id = b->txn->id, .number = b->number, .due_ms = clock_now_ms()};

    /* Wait for a prepare whose answer was lost, because it may still be on its way. */
    if (b->state == BRANCH_UNKNOWN)
        left.due_ms += b->txn->timeout_ms;
    strcpy(left.resource, b->resource);
    snprintf(left.identity, sizeof left.identity, "%.*s", NAME_LIMIT, b->evidence);
    return left;
}

void commit_acknowledge_later(const struct commit *c)
{
    struct app_session *s = &c->txn->client->session;
    struct left_branch left[BRANCH_LIMIT];
    size_t n = 0;

    if (c->decision != DECISION_COMMIT && c->decision != DECISION_ABORT) {
        session_doubt(s, c->txn->id.session);
        return;
    }
    for (size_t i = 0; i < c->txn->n_branches; i++) {
        if (is_left_in_broker(commit_get_branch(c, i)))
            left[n++] = describe(commit_get_branch(c, i));
    }
    session_leave_branches(s, c->txn->id.session, left, n);
}
