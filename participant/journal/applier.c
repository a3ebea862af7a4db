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
#include "libtx/shared/util/log.h"

#define SKIP_FILE "skip-%" PRIu64
#define SKIPPED_FILE "skipped-%s"

enum { FILE_NAME_SIZE = TX_BRANCH_SIZE + 16 };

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
static int applier_check_position(const struct journal *j, struct tx_error *e)
{
    char position[TX_POSITION_SIZE];
    int rc = journal_read_position(j, position, e);

    if (rc != TX_OK || strcmp(position, j->stored) == 0)
        return rc;
    return err_set(e, TX_EREFUSED,
                   "the store's position is \"%s\", not \"%s\". Make apply store it with the changes, and "
                   "nothing if it fails; then restart",
                   position, j->stored);
}

static bool applier_store(struct journal *j, const struct tx_change *changes, const struct journal_position *to,
                          struct tx_error *why)
{
    char position[TX_POSITION_SIZE];
    int result;

    *why = (struct tx_error){0};
    journal_format_position(to, position);
    result = j->config.store.apply(j->config.store.arg, changes, position, why);
    if (result == 0)
        strcpy(j->stored, position);
    else
        journal_reason(why, "apply", result);
    return result == 0;
}

int journal_adopt_store(struct journal *j, struct tx_error *e)
{
    struct tx_error why;

    if (!applier_store(j, NULL, &j->head, &why))
        return err_set(e, TX_EIO, "cannot apply the first position, which has no changes: %s", why.msg);
    return applier_check_position(j, e);
}

/* Applies the committed branches from `first` to `last` in one call. */
static bool applier_store_branches(struct journal *j, struct journal_branch *first, struct journal_branch *last,
                                   struct tx_error *why)
{
    const struct tx_change *changes = NULL, **tail = &changes;
    size_t n = 0;

    for (struct journal_branch *b = first; b != NULL; b = b == last ? NULL : TAILQ_NEXT(b, link), n++) {
        for (struct journal_change *c = STAILQ_FIRST(&b->changes); c != NULL && !b->is_skipped;
             c = STAILQ_NEXT(c, link)) {
            *tail = &c->change;
            tail = &c->change.next;
        }
    }
    *tail = NULL;
    j->n_stored = applier_store(j, changes, &last->position, why) ? n : 0;
    return j->n_stored > 0;
}

static void applier_end_stored(struct journal *j)
{
    for (; j->n_stored > 0; j->n_stored--) {
        struct journal_branch *b = TAILQ_FIRST(&j->committed);

        TAILQ_REMOVE(&j->committed, b, link);
        journal_answer_branch(j, b, b->is_skipped ? TX_EHEURISTIC : TX_OK, NULL);
        journal_end_branch(j, b);
    }
}

/* Skipping */

int journal_check_skipped(const struct journal *j, const char *branch, struct tx_error *e)
{
    char name[FILE_NAME_SIZE];
    int rc;

    snprintf(name, sizeof name, SKIPPED_FILE, branch);
    rc = j->config.disk->find(j->config.disk, name);
    if (rc == 0)
        return err_set(e, TX_EHEURISTIC, "an operator has skipped the commit");
    return rc == -ENOENT ? TX_OK : journal_disk_explain_read(rc, 0, e);
}

/* Skips the branch if an operator has asked for it, and logs the changes that the store will lack. */
static bool applier_skip_if_asked(struct journal *j, struct journal_branch *b)
{
    char request[FILE_NAME_SIZE], record[FILE_NAME_SIZE];

    snprintf(request, sizeof request, SKIP_FILE, b->position.commits);
    snprintf(record, sizeof record, SKIPPED_FILE, b->name);
    if (applier_check_position(j, NULL) != TX_OK ||
        j->config.disk->rename(j->config.disk, request, record) != 0)
        return false;
    b->is_skipped = true;
    for (struct journal_change *c = STAILQ_FIRST(&b->changes); c != NULL; c = STAILQ_NEXT(c, link)) {
        log_line(LOG_WARN, "journal", "state=skipped branch=%s statement=\"%s\"", b->name, c->change.statement);
        for (int i = 0; i < c->change.n_values; i++)
            log_line(LOG_WARN, "journal", "state=skipped branch=%s value_%d=\"%s\"", b->name, i + 1,
                     c->values[i]);
    }
    return true;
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
