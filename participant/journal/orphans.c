/* orphans: carries out an operator's decision on a branch of another group; see orphans.h.
 *
 * ◆ A file has no effect on a branch of the participant's own group, because its leader may decide otherwise.
 *
 * The decision is an ordinary commit or rollback record. The file stays until that is durable, so a crash
 * loses no request. */
#include "participant/journal/orphans.h"

#include <errno.h>
#include <stdio.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/log.h"

static void orphan_format_request(const struct journal_branch *b, enum journal_phase phase,
                                  char file[JOURNAL_FILE_SIZE])
{
    snprintf(file, JOURNAL_FILE_SIZE, "%s-%s", phase == PHASE_COMMITTING ? "commit" : "rollback", b->name);
}

/* Returns 0 if the file for this ending exists, or a negated errno. */
static int orphan_find_request(const struct journal *j, const struct journal_branch *b,
                               enum journal_phase phase)
{
    char file[JOURNAL_FILE_SIZE];

    orphan_format_request(b, phase, file);
    return j->config.disk->find(j->config.disk, file);
}

static void orphan_check(struct journal *j, struct journal_branch *b)
{
    int commit = orphan_find_request(j, b, PHASE_COMMITTING);
    int rollback = orphan_find_request(j, b, PHASE_ROLLING_BACK);
    enum journal_orphan state = commit == 0 && rollback == 0 ? ORPHAN_DISPUTED : ORPHAN_WAITING;

    if (b->orphan == ORPHAN_NONE)
        journal_log_changes(b, "orphan");
    if (state != b->orphan && state == ORPHAN_DISPUTED)
        log_line(LOG_WARN, "journal", "state=orphan branch=%s text=\"%s\"", b->name,
                 "both commit-BRANCH and rollback-BRANCH exist. Remove one of them");
    else if (state != b->orphan && commit != 0 && rollback != 0)
        log_line(
            LOG_WARN, "journal",
            "state=orphan branch=%s text=\"another coordinator group has prepared it. If that group is gone "
            "for good, create commit-%s or rollback-%s in the journal's directory\"",
            b->name, b->name, b->name);
    b->orphan = state;
    if (commit == 0 && rollback == -ENOENT) {
        journal_queue_branch(j, b, PHASE_COMMITTING);
    } else if (rollback == 0 && commit == -ENOENT) {
        journal_log_changes(b, "dropped");
        journal_queue_branch(j, b, PHASE_ROLLING_BACK);
    }
}

void journal_check_orphans(struct journal *j, uint64_t group)
{
    char prefix[GID_GROUP_PREFIX_LEN + 1];

    if (group == 0)
        return;
    gid_format_prefix(group, prefix);
    for (struct journal_branch *b = j->branches; b != NULL; b = b->hh.next) {
        if (b->phase == PHASE_PREPARED && strncmp(b->name, prefix, GID_GROUP_PREFIX_LEN) != 0)
            orphan_check(j, b);
    }
}

void journal_finish_orphan(struct journal *j, const struct journal_branch *b)
{
    char file[JOURNAL_FILE_SIZE];

    log_line(LOG_WARN, "journal", "state=%s_by_hand branch=%s",
             b->phase == PHASE_COMMITTING ? "committed" : "rolled_back", b->name);
    orphan_format_request(b, b->phase, file);
    j->config.disk->remove(j->config.disk, file);
}
