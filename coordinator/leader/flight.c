/* flight: see flight.h. */
#include "coordinator/leader/flight.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/queues.h"
#include "coordinator/leader/shares.h"
#include "libtx/shared/util/buf.h"

enum {
    /* The most requests that may wait for one transaction. A further one replaces the oldest. */
    WAITER_LIMIT = 4,
};

static char *flight_copy_text(const char *text)
{
    char *copy = leader_alloc(1, strlen(text) + 1);

    return strcpy(copy, text);
}

void flight_set_text(char **to, const char *text)
{
    free(*to);
    *to = text != NULL ? flight_copy_text(text) : NULL;
}

/* Branches */

static void free_branch_works(struct branch_work *works, size_t n)
{
    for (size_t i = 0; works != NULL && i < n; i++) {
        queues_cancel(&works[i].work);
        free(works[i].problem);
        free((void *)(uintptr_t)works[i].work.who);
        free(works[i].proof);
    }
    free(works);
}

static const char *best_proof(const struct branch_ref *ref)
{
    return ref->early_vote != NULL ? ref->early_vote : ref->proof;
}

/* The client reports the votes of direct branches, and the early votes of remote ones. */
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

    for (size_t i = 0; i < n; i++)
        size += packed_text_size(branches[i].resource) + packed_text_size(best_proof(&branches[i]));
    if (size == 0)
        return NULL;
    copies = leader_alloc(1, size);
    at = (char *)(copies + n);
    for (size_t i = 0; i < n; i++) {
        struct branch_ref ref = branches[i];

        ref.resource = pack_text(&at, ref.resource);
        ref.proof = pack_text(&at, best_proof(&ref));
        commit_branch_init(&copies[i], &ref, reported_vote(&ref));
    }
    return copies;
}

void flight_set_branches(struct flight *f, const struct branch_ref *branches, size_t n)
{
    struct commit_branch *copies = copy_branches(branches, n);
    struct branch_work *old_works = f->works;
    size_t n_old = f->commit.n;

    shares_forget(f);
    free(f->commit.branches);
    f->works = NULL;
    f->commit.branches = copies;
    f->commit.n = n;
    for (size_t i = 0; i < n; i++)
        (void)flight_set_holder(f, &copies[i], branches[i].agent);
    free_branch_works(old_works, n_old); /* last, because `branches` may borrow their holders */
}

const char *flight_get_holder(const struct flight *f, const struct commit_branch *b)
{
    return f->works != NULL ? flight_find_work(f, b)->work.who : NULL;
}

bool flight_set_holder(struct flight *f, const struct commit_branch *b, const char *address)
{
    if (b->kind != BRANCH_REMOTE || address == NULL || *address == '\0' || flight_get_holder(f, b) != NULL)
        return false;
    flight_get_work(f, b)->work.who = flight_copy_text(address);
    return true;
}

struct branch_work *flight_get_work(struct flight *f, const struct commit_branch *b)
{
    if (f->works == NULL) {
        f->works = leader_alloc(f->commit.n, sizeof *f->works);
        for (size_t i = 0; i < f->commit.n; i++)
            f->works[i].flight = f;
    }
    return &f->works[b - f->commit.branches];
}

const struct branch_work *flight_find_work(const struct flight *f, const struct commit_branch *b)
{
    return f->works != NULL ? &f->works[b - f->commit.branches] : NULL;
}

void flight_cancel(struct flight *f, const struct commit_branch *b)
{
    if (f->works != NULL)
        queues_cancel(&flight_get_work(f, b)->work);
}

const char *flight_keep_proof(struct flight *f, const struct commit_branch *b, const char *proof)
{
    struct branch_work *branch_work;

    if (proof == NULL)
        return NULL;
    branch_work = flight_get_work(f, b);
    if (branch_work->proof == NULL)
        flight_set_text(&branch_work->proof, proof);
    return branch_work->proof;
}

/* Waiting callers */

void flight_wait(struct flight *f, const struct reply_to *to, uint8_t wait)
{
    struct flight_waiter *grown;

    if (f->n_waiters == WAITER_LIMIT) {
        memmove(&f->waiters[0], &f->waiters[1], (WAITER_LIMIT - 1) * sizeof f->waiters[0]);
        f->n_waiters--;
    } else {
        grown = leader_alloc(f->n_waiters + 1, sizeof *grown);
        if (f->n_waiters > 0)
            memcpy(grown, f->waiters, f->n_waiters * sizeof *grown);
        free(f->waiters);
        f->waiters = grown;
    }
    f->waiters[f->n_waiters++] = (struct flight_waiter){.to = *to, .wait = wait};
}

void flight_keep_waiters(struct flight *f, size_t n)
{
    f->n_waiters = n;
    if (n > 0)
        return;
    free(f->waiters);
    f->waiters = NULL;
}

void flight_release(struct flight *f)
{
    free_branch_works(f->works, f->commit.n);
    free(f->commit.branches);
    free(f->waiters);
    free(f->reason);
    free(f->label);
}
