/* requests: answers each request from the phase of its branch. */
#include "participant/journal/requests.h"

#include "libtx/shared/util/err.h"
#include "participant/journal/applier.h"

static int request_reserve(struct journal *j, struct journal_branch *b, const struct tx_change *change,
                           struct tx_error *e)
{
    const char *obstacle = journal_obstacle(j);
    struct journal_change *copy = NULL;
    int rc;

    if (obstacle != NULL)
        return err_set(e, TX_EBUSY, "%s", obstacle);
    if (j->flight_bytes >= JOURNAL_FLIGHT_BYTES)
        return err_set(e, TX_EBUSY, "the journal has %d MiB of unfinished changes. Try again later",
                       JOURNAL_FLIGHT_BYTES >> 20);
    rc = journal_copy_change(j, b, change, &copy, e);
    return rc == TX_OK ? journal_reserve_change(j, copy, e) : rc;
}

int journal_add(struct journal *j, const struct tx_change *change, struct tx_error *e)
{
    struct journal_branch *b = journal_find_branch(j, change->branch);
    struct tx_error unreadable = {0};

    if (b != NULL ? b->phase != PHASE_ACTIVE
                  : journal_names_find(&j->names, change->branch, &unreadable) == TX_OK)
        return err_set(e, TX_EREFUSED,
                       "the request is a duplicate: its branch is already prepared or committed");
    if (b == NULL) {
        b = journal_begin_branch(j, change->branch);
        b->refusal = unreadable;
    }
    if (b->refusal.code == TX_OK && request_reserve(j, b, change, &b->refusal) == TX_OK)
        return TX_OK;
    return err_set(e, b->refusal.code, "%s", b->refusal.msg);
}

/* Fails at once if the step that the request needs is failing, so that operators see the reason. */
static int request_await(struct journal_branch *b, const struct tx_error *step, struct tx_error *e)
{
    if (step->code != TX_OK)
        return err_set(e, TX_EBUSY, "%s", step->msg);
    b->is_awaited = true;
    return TX_PARTICIPANT_LATER;
}

/* Puts off a request while an earlier, failed one is still being carried out. */
static int request_postpone(const struct journal *j, struct tx_error *e)
{
    const char *obstacle = journal_obstacle(j);

    return err_set(e, TX_EBUSY, "%s", obstacle != NULL ? obstacle : "the journal is still writing the branch");
}

/* TX_OK: the store has the branch. TX_EHEURISTIC: it was skipped. TX_ENOTFOUND: it has not committed. */
static int request_recall(const struct journal *j, const char *branch, struct tx_error *e)
{
    int rc = journal_names_find(&j->names, branch, e);

    return rc == TX_OK ? journal_check_skipped(j, branch, e) : rc;
}

int journal_prepare(struct journal *j, const char *branch, struct tx_error *e)
{
    struct journal_branch *b = journal_find_branch(j, branch);
    const char *obstacle = journal_obstacle(j);

    if (b == NULL) {
        int rc = journal_names_find(&j->names, branch, e);

        return rc == TX_ENOTFOUND ? err_set(e, TX_EROLLBACK, "the service has no changes of this branch") : rc;
    }
    if (b->phase == PHASE_ACTIVE && b->refusal.code == TX_OK && obstacle != NULL)
        err_set(&b->refusal, TX_EBUSY, "%s", obstacle);
    if (b->refusal.code != TX_OK)
        return err_set(e, b->refusal.code, "%s", b->refusal.msg);
    if (b->phase == PHASE_ROLLING_BACK)
        return err_set(e, TX_EROLLBACK, "the branch is being rolled back");
    if (b->phase == PHASE_ACTIVE)
        journal_queue_branch(j, b, PHASE_PREPARING);
    return b->phase == PHASE_PREPARING ? request_await(b, &j->write_error, e) : TX_OK;
}

int journal_commit(struct journal *j, const char *branch, struct tx_error *e)
{
    struct journal_branch *b = journal_find_branch(j, branch);

    if (b == NULL || b->phase == PHASE_ACTIVE)
        return request_recall(j, branch, e);
    if (b->phase == PHASE_PREPARED)
        journal_queue_branch(j, b, PHASE_COMMITTING);
    if (b->phase == PHASE_COMMITTING)
        return request_await(b, &j->write_error, e);
    return b->phase == PHASE_APPLYING ? request_await(b, &j->apply_error, e) : request_postpone(j, e);
}

int journal_rollback(struct journal *j, const char *branch, struct tx_error *e)
{
    struct journal_branch *b = journal_find_branch(j, branch);

    if (b == NULL) {
        int rc = request_recall(j, branch, e);

        if (rc == TX_OK)
            return err_set(e, TX_EHEURISTIC, "the branch is committed");
        return rc == TX_ENOTFOUND || rc == TX_EHEURISTIC ? TX_OK : rc;
    }
    if (b->phase == PHASE_ACTIVE) {
        journal_end_branch(j, b);
        return TX_OK;
    }
    if (b->phase == PHASE_PREPARED)
        journal_queue_branch(j, b, PHASE_ROLLING_BACK);
    return b->phase == PHASE_ROLLING_BACK ? request_await(b, &j->write_error, e) : request_postpone(j, e);
}

void journal_list(const struct journal *j, uint64_t now_ms,
                  void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    for (const struct journal_branch *b = j->branches; b != NULL; b = b->hh.next) {
        if (b->phase != PHASE_ACTIVE && b->phase != PHASE_PREPARING)
            found(list, b->name, now_ms > b->prepared_ms ? now_ms - b->prepared_ms : 0);
    }
}
