/* doctor_backups: warns of each node whose backup fails, and reports the time of the others' newest. */
#include "coordinator/admin/doctor_backups.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "coordinator/admin/finding.h"

#define MANUAL "\"The daily backup\" in operations/recover.md in the manual"
#define UNCONFIRMED "none until the restore is confirmed" /* the longest description */

static const char *describe(const struct group_backup *backup, const struct ledger *l, char *out, size_t size)
{
    const time_t when = (time_t)backup->time_s;
    struct tm tm;

    if (!backup->is_on)
        return "off";
    if (ledger_awaits_confirmation(l))
        return UNCONFIRMED;
    if (when == 0 || gmtime_r(&when, &tm) == NULL || strftime(out, size, "%Y-%m-%d %H:%M UTC", &tm) == 0)
        return "none since its start";
    return out;
}

void doctor_check_backups(const struct admin_request *rq, cJSON *findings)
{
    char list[PEER_NODES * sizeof(", node 65535: " UNCONFIRMED)] = "", date[32];
    const struct ledger *l = leader_ledger(rq->with->leader);
    bool is_any_on = false;
    size_t n, at = 0;
    const struct group_node *nodes = group_nodes(rq->with->group, &n);

    for (const struct group_node *node = nodes; node < nodes + n && at < sizeof list; node++) {
        const struct group_backup *backup = group_get_backup(rq->with->group, node);

        if (!group_alive(rq->with->group, node))
            continue;
        is_any_on = is_any_on || backup->is_on;
        if (*backup->error != '\0')
            finding_add(findings, "warning", "backups",
                        "correct that on the node's machine; the node tries again within a minute. See " MANUAL,
                        "node %" PRIu64 " cannot take its backup: %s", node->id, backup->error);
        else
            at += (size_t)snprintf(list + at, sizeof list - at, "%snode %" PRIu64 ": %s", at > 0 ? ", " : "",
                                   node->id, describe(backup, l, date, sizeof date));
    }
    if (!is_any_on && n > 0) {
        /* Only a note, because the operator may take backups in another way. */
        finding_add(findings, "ok", "backups", "unless you take them in another way, see " MANUAL,
                    "daily_backup is off on every node");
        finding_make_note(findings);
    } else if (at > 0) {
        finding_add(findings, "ok", "backups", NULL, "%s", list);
    }
}
