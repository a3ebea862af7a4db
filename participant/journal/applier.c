/* applier: calls the store's apply, checks its position, and lets an operator skip a commit.
 *
 * ◆ A commit reaches the store only after its record is durable. So a position means the same changes after any
 * crash.
 *
 * An operator gives up a failing commit by creating the file "skip-NUMBER". The applier renames it to
 * "skipped-BRANCH", which is the durable record of that decision. */
#include "participant/journal/applier.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "libtx/shared/util/err.h"

#define SKIP_FILE "skip-%" PRIu64
#define SKIPPED_FILE "skipped-%s"
#define SKIPPED_TEXT "an operator has skipped the commit"

int journal_read_position(const struct journal *j, char position[TX_POSITION_SIZE], struct tx_error *e)
{
    struct tx_error why = {0};
    int result;

    memset(position, 0, TX_POSITION_SIZE);
    result = j->config.store.get_position(j->config.store.arg, position, &why);
    position[TX_POSITION_SIZE - 1] = '\0';
    return result == 0 ? TX_OK
                       : err_set(e, TX_EIO, "cannot read the store's position: %s",
                                 journal_reason(&why, "get_position", result));
}

int journal_sync_store(const struct journal *j, struct tx_error *e)
{
    struct tx_error why = {0};
    int result = j->config.store.sync != NULL ? j->config.store.sync(j->config.store.arg, &why) : 0;

    return result == 0 ? TX_OK
                       : err_set(e, TX_EIO, "cannot sync the store: %s", journal_reason(&why, "sync", result));
}

/* ◆ Stops at a store that has moved although apply failed, or has not moved although it succeeded. Another
 * apply could then store a change twice. */
static int applier_check_position(struct journal *j, struct tx_error *e)
{
    char position[TX_POSITION_SIZE];
    int rc = journal_read_position(j, position, e);

    if (j->has_unread)
        rc = err_set(e, TX_EREFUSED,
                     "apply succeeded before tx_changes_next() returned NULL, so the store may lack changes. "
                     "Make apply loop, and start on an earlier copy of the store");
    else if (rc == TX_OK && strcmp(position, j->stored) != 0)
        rc = err_set(e, TX_EREFUSED,
                     "the store's position is \"%s\", not \"%s\". Check that apply stores it with the changes, "
                     "and nothing if it fails; then restart",
                     position, j->stored);
    j->is_unconfirmed = rc != TX_OK;
    return rc;
}

struct tx_changes {
    const struct journal_change *change; /* the next one of the current branch */
    const struct journal_branch *branch; /* the next branch */
    size_t n_branches;                   /* from `branch` on */
    bool has_ended;
};

const struct tx_change *tx_changes_next(tx_changes *changes)
{
    const struct journal_change *c = changes->change;

    for (; c == NULL && changes->n_branches > 0; changes->n_branches--) {
        c = changes->branch->is_skipped ? NULL : STAILQ_FIRST(&changes->branch->changes);
        changes->branch = TAILQ_NEXT(changes->branch, link);
    }
    changes->has_ended = c == NULL;
    if (c == NULL)
        return NULL;
    changes->change = STAILQ_NEXT(c, link);
    return &c->change;
}

/* Applies the first `n` committed branches in one call. */
static bool applier_store(struct journal *j, size_t n, const char *position, struct tx_error *why)
{
    tx_changes changes = {.branch = TAILQ_FIRST(&j->committed), .n_branches = n};
    int result;

    *why = (struct tx_error){0};
    result = j->config.store.apply(j->config.store.arg, &changes, position, why);
    if (result != 0) {
        journal_reason(why, "apply", result);
        return false;
    }
    strcpy(j->stored, position);
    j->n_stored = n;
    j->has_unread = !changes.has_ended;
    return true;
}

int journal_try_store(struct journal *j, const struct journal_position *at, struct tx_error *e)
{
    char position[TX_POSITION_SIZE];
    struct tx_error why;
    int rc = TX_OK;

    for (int i = 0; rc == TX_OK && i < 2; i++) {
        journal_format_position(at, position);
        strcat(position, i == 0 ? JOURNAL_TRIAL : "");
        if (!applier_store(j, 0, position, &why))
            return err_set(e, TX_EIO, "cannot apply a position without changes: %s", why.msg);
        rc = applier_check_position(j, e);
    }
    return rc;
}

static bool applier_store_branches(struct journal *j, const struct journal_branch *first,
                                   const struct journal_branch *last, struct tx_error *why)
{
    char position[TX_POSITION_SIZE];

    journal_format_position(&last->position, position);
    return applier_store(j, (size_t)(last->position.commits - first->position.commits) + 1, position, why);
}

static void applier_end_stored(struct journal *j)
{
    for (; j->n_stored > 0; j->n_stored--) {
        struct journal_branch *b = TAILQ_FIRST(&j->committed);

        if (j->apply_error.code !=
            TX_OK) { /* remove an unused request, so that it cannot act after a restore */
            char request[JOURNAL_FILE_SIZE];

            snprintf(request, sizeof request, SKIP_FILE, b->position.commits);
            j->config.disk->remove(j->config.disk, request);
        }
        TAILQ_REMOVE(&j->committed, b, link);
        journal_answer_branch(j, b, b->is_skipped ? TX_EHEURISTIC : TX_OK, b->is_skipped ? SKIPPED_TEXT : NULL);
        journal_end_branch(j, b);
    }
}

/* Skipping */

int journal_check_skipped(const struct journal *j, const char *branch, struct tx_error *e)
{
    char name[JOURNAL_FILE_SIZE];
    int rc;

    snprintf(name, sizeof name, SKIPPED_FILE, branch);
    rc = j->config.disk->find(j->config.disk, name);
    if (rc == 0)
        return err_set(e, TX_EHEURISTIC, SKIPPED_TEXT);
    return rc == -ENOENT ? TX_OK : journal_disk_explain_read(rc, 0, e);
}

/* Skips the branch if an operator has asked for it, and logs the changes that the store will lack. */
static bool applier_skip_if_asked(struct journal *j, struct journal_branch *b)
{
    char request[JOURNAL_FILE_SIZE], record[JOURNAL_FILE_SIZE];

    snprintf(request, sizeof request, SKIP_FILE, b->position.commits);
    snprintf(record, sizeof record, SKIPPED_FILE, b->name);
    if (applier_check_position(j, NULL) != TX_OK || b->is_skipped ||
        j->config.disk->find(j->config.disk, request) != 0)
        return false;
    journal_log_changes(b, "skipped");
    b->is_skipped = j->config.disk->rename(j->config.disk, request, record) == 0;
    return b->is_skipped;
}

/* Applying */

/* After a failure it applies one branch at a time, so that the error names the commit that causes it. */
static int applier_drain(struct journal *j, struct tx_error *e)
{
    bool is_singly = j->apply_error.code != TX_OK;
    struct tx_error why;
    int rc;

    while ((rc = applier_check_position(j, e)) == TX_OK) {
        struct journal_branch *b;

        applier_end_stored(j);
        b = TAILQ_FIRST(&j->committed);
        if (b == NULL)
            break;
        if (b->is_skipped && journal_disk_explain_write(j->config.disk->sync_names(j->config.disk), e) != TX_OK)
            return TX_EIO;
        if (applier_store_branches(j, b, is_singly ? b : TAILQ_LAST(&j->committed, journal_queue), &why))
            continue;
        if (is_singly && !applier_skip_if_asked(j, b))
            return err_set(e, TX_EIO,
                           "cannot apply commit %" PRIu64
                           ": %.120s. Remove the cause, or drop the commit by creating " SKIP_FILE
                           " in the journal's directory",
                           b->position.commits, why.msg, b->position.commits);
        is_singly = true;
    }
    return rc;
}

void journal_apply(struct journal *j)
{
    struct tx_error e = {0};

    if (TAILQ_EMPTY(&j->committed))
        return;
    journal_note_result(&j->apply_error, applier_drain(j, &e), &e);
    journal_fail_queue(j, &j->committed, e.msg);
}
