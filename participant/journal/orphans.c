/* orphans: carries out an operator's decision on a branch of another group; see orphans.h.
 *
 * ◆ A file has no effect on a branch of the participant's own group, because its leader may decide otherwise.
 *
 * The decision is an ordinary commit or rollback record. The file stays until that is durable, so a crash
 * loses no request. */
#include "participant/journal/orphans.h"

#include <errno.h>
#include <stdio.h>
#include <strings.h>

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

/* Returns why an operator's file has no effect. Returns NULL if it has one, or if it is no such file. */
static const char *orphan_explain_ignored(const struct journal *j, const char *file)
{
    const char *dash = strchr(file, '-');
    const struct journal_branch *b;

    if (strncasecmp(file, "commit", strlen("commit")) != 0 &&
        strncasecmp(file, "rollback", strlen("rollback")) != 0 &&
        (strstr(file, GID_PREFIX) == NULL || strncmp(file, "skipped-", strlen("skipped-")) == 0))
        return NULL;
    if (dash == NULL || (strncmp(file, "commit-", strlen("commit-")) != 0 &&
                         strncmp(file, "rollback-", strlen("rollback-")) != 0))
        return "name it commit-BRANCH or rollback-BRANCH";
    HASH_FIND_STR(j->branches, dash + 1, b);
    if (b == NULL)
        return "no prepared branch has this name. Copy the name from txadmin doctor, or remove the file";
    return b->orphan == ORPHAN_NONE ? "this group decides the branch. Remove the file, and use txadmin resolve"
                                    : NULL;
}

static void orphan_digest_ignored(void *arg, const char *file)
{
    struct journal *j = arg;
    unsigned hash = 0;

    if (orphan_explain_ignored(j, file) == NULL)
        return;
    for (const char *c = file; *c != '\0'; c++)
        hash = 31 * hash + (unsigned char)*c;
    j->ignored_digest ^= hash;
}

static void orphan_log_ignored(void *arg, const char *file)
{
    const char *why = orphan_explain_ignored(arg, file);

    if (why != NULL)
        log_line(LOG_WARN, "journal", "state=ignored file=\"%s\" text=\"%s\"", file, why);
}

/* Logs the ignored files whenever their set changes, so that a forgotten one does not fill the log. */
static void orphan_check_ignored(struct journal *j)
{
    struct journal_disk *disk = j->config.disk;
    unsigned logged = j->ignored_digest;

    j->ignored_digest = 0;
    if (disk->list(disk, orphan_digest_ignored, j) == 0 && j->ignored_digest != logged)
        (void)disk->list(disk, orphan_log_ignored, j);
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
    orphan_check_ignored(j);
}

void journal_finish_orphan(struct journal *j, const struct journal_branch *b)
{
    char file[JOURNAL_FILE_SIZE];

    log_line(LOG_WARN, "journal", "state=%s_by_hand branch=%s",
             b->phase == PHASE_COMMITTING ? "committed" : "rolled_back", b->name);
    orphan_format_request(b, b->phase, file);
    j->config.disk->remove(j->config.disk, file);
}
