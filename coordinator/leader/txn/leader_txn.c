/* leader_txn: allocates and frees the parts of one transaction. */
#include "coordinator/leader/txn/leader_txn.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/tasks.h"
#include "coordinator/leader/txn/quota.h"
#include "libtx/shared/util/buf.h"

enum {
    /* The most requests that may wait for one transaction. A further one replaces the oldest. */
    WAITER_LIMIT = 4,
};

static char *copy_text(const char *text)
{
    char *copy = leader_alloc(1, strlen(text) + 1);

    return strcpy(copy, text);
}

void leader_txn_set_text(char **to, const char *text)
{
    free(*to);
    *to = text != NULL ? copy_text(text) : NULL;
}

/* Branches */

static void free_branch_tasks(struct branch_task *tasks, size_t n)
{
    for (size_t i = 0; tasks != NULL && i < n; i++) {
        tasks_cancel(&tasks[i].task);
        free(tasks[i].problem);
        free((void *)(uintptr_t)tasks[i].task.who);
        free(tasks[i].evidence);
        free(tasks[i].service);
        free(tasks[i].owner);
    }
    free(tasks);
}

static const char *best_evidence(const struct branch_ref *ref)
{
    return ref->early_vote != NULL && *ref->early_vote != '\0' ? ref->early_vote : ref->evidence;
}

/* Counts a direct branch as prepared, and a remote one if the client has its early vote. */
static enum commit_branch_state reported_vote(const struct branch_ref *ref)
{
    return ref->kind == BRANCH_DIRECT || ref->early_vote != NULL ? BRANCH_VOTED_YES : BRANCH_VOTING;
}

/* Copies the branches and their strings into one allocation. */
static struct commit_branch *copy_branches(const struct branch_ref *branches, size_t n)
{
    size_t size = n * sizeof(struct commit_branch);
    struct commit_branch *copies;
    char *at;

    if (n == 0)
        return NULL;
    for (size_t i = 0; i < n; i++)
        size += packed_text_size(branches[i].resource) + packed_text_size(best_evidence(&branches[i]));
    copies = leader_alloc(1, size);
    at = (char *)(copies + n);
    for (size_t i = 0; i < n; i++) {
        struct branch_ref ref = branches[i];

        ref.resource = pack_text(&at, ref.resource);
        ref.evidence = pack_text(&at, best_evidence(&ref));
        commit_branch_init(&copies[i], &ref, reported_vote(&ref));
    }
    return copies;
}

void leader_txn_set_branches(struct leader_txn *t, const struct branch_ref *branches, size_t n)
{
    struct commit_branch *copies = copy_branches(branches, n);
    struct branch_task *old_tasks = t->tasks;
    size_t n_old = t->commit.n;

    quota_forget(t);
    free(t->commit.branches);
    t->tasks = NULL;
    t->commit.branches = copies;
    t->commit.n = n;
    for (size_t i = 0; i < n; i++) {
        (void)leader_txn_set_owning_agent(t, &copies[i], branches[i].agent);
        if (branch_is_joined(branches[i].number)) {
            leader_txn_set_text(&leader_txn_get_task(t, &copies[i])->service, branches[i].service);
            leader_txn_set_text(&leader_txn_get_task(t, &copies[i])->owner, branches[i].owner);
        }
    }
    free_branch_tasks(old_tasks, n_old); /* last, because `branches` may borrow their strings */
}

const char *leader_txn_get_owning_agent(const struct leader_txn *t, const struct commit_branch *b)
{
    return t->tasks != NULL ? leader_txn_find_task(t, b)->task.who : NULL;
}

const char *leader_txn_get_service(const struct leader_txn *t, const struct commit_branch *b)
{
    return t->tasks != NULL ? leader_txn_find_task(t, b)->service : NULL;
}

bool leader_txn_set_owning_agent(struct leader_txn *t, const struct commit_branch *b, const char *address)
{
    if (b->kind != BRANCH_REMOTE || address == NULL || *address == '\0' ||
        leader_txn_get_owning_agent(t, b) != NULL)
        return false;
    leader_txn_get_task(t, b)->task.who = copy_text(address);
    return true;
}

struct branch_task *leader_txn_get_task(struct leader_txn *t, const struct commit_branch *b)
{
    if (t->tasks == NULL) {
        t->tasks = leader_alloc(t->commit.n, sizeof *t->tasks);
        for (size_t i = 0; i < t->commit.n; i++)
            t->tasks[i].leader_txn = t;
    }
    return &t->tasks[b - t->commit.branches];
}

const struct branch_task *leader_txn_find_task(const struct leader_txn *t, const struct commit_branch *b)
{
    return t->tasks != NULL ? &t->tasks[b - t->commit.branches] : NULL;
}

void leader_txn_cancel_task(struct leader_txn *t, const struct commit_branch *b)
{
    if (t->tasks != NULL)
        tasks_cancel(&leader_txn_get_task(t, b)->task);
}

const char *leader_txn_keep_evidence(struct leader_txn *t, const struct commit_branch *b, const char *evidence)
{
    struct branch_task *branch_task;

    if (evidence == NULL)
        return NULL;
    branch_task = leader_txn_get_task(t, b);
    if (branch_task->evidence == NULL)
        leader_txn_set_text(&branch_task->evidence, evidence);
    return branch_task->evidence;
}

/* Waiting requests */

void leader_txn_add_waiter(struct leader_txn *t, const struct reply_to *to, uint8_t wait)
{
    struct leader_txn_waiter *grown;

    if (t->n_waiters == WAITER_LIMIT) {
        memmove(&t->waiters[0], &t->waiters[1], (WAITER_LIMIT - 1) * sizeof t->waiters[0]);
        t->n_waiters--;
    } else {
        grown = leader_alloc(t->n_waiters + 1, sizeof *grown);
        if (t->n_waiters > 0)
            memcpy(grown, t->waiters, t->n_waiters * sizeof *grown);
        free(t->waiters);
        t->waiters = grown;
    }
    t->waiters[t->n_waiters++] = (struct leader_txn_waiter){.to = *to, .wait = wait};
}

void leader_txn_keep_waiters(struct leader_txn *t, size_t n)
{
    t->n_waiters = n;
    if (n > 0)
        return;
    free(t->waiters);
    t->waiters = NULL;
}

void leader_txn_release(struct leader_txn *t)
{
    free_branch_tasks(t->tasks, t->commit.n);
    free(t->commit.branches);
    free(t->waiters);
    free(t->reason);
    free(t->blamed);
    free(t->label);
}
