/* doctor_backups: reports the time of each node's newest backup, and warns if all are old. */
#include "coordinator/admin/doctor_backups.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include "coordinator/admin/finding.h"

enum { BACKUP_OLD_S = 2 * 86400 /* the alert AssentBackupOld has the same period */ };

#define MANUAL "\"Take a backup\" in operations/backup.md in the manual"

static const char *format_time(uint64_t time_s, char *out, size_t size)
{
    const time_t when = (time_t)time_s;
    struct tm tm;

    if (time_s == 0 || gmtime_r(&when, &tm) == NULL || strftime(out, size, "%Y-%m-%d %H:%M UTC", &tm) == 0)
        return "none";
    return out;
}

void doctor_check_backups(const struct admin_request *rq, cJSON *findings)
{
    char list[PEER_NODES * sizeof ", node 65535: 2000-01-01 00:00 UTC"] = "", date[32];
    uint64_t newest_s = 0;
    size_t n, at = 0;
    const struct group_node *nodes = group_nodes(rq->with->group, &n);

    for (const struct group_node *node = nodes; node < nodes + n && at < sizeof list; node++) {
        uint64_t time_s = group_get_backup_s(rq->with->group, node);

        if (!group_alive(rq->with->group, node))
            continue;
        newest_s = MAX(newest_s, time_s);
        at += (size_t)snprintf(list + at, sizeof list - at, "%snode %" PRIu64 ": %s", at > 0 ? ", " : "",
                               node->id, format_time(time_s, date, sizeof date));
    }
    if (newest_s == 0) {
        /* Only a note, because the operator may take backups in another way. */
        finding_add(findings, "ok", "backups", "unless you take them in another way, see " MANUAL,
                    "no node reports a backup from assent-backup.timer");
        finding_make_note(findings);
    } else if (rq->wall / 1000 > newest_s + BACKUP_OLD_S) {
        finding_add(findings, "warning", "backups",
                    "on those machines, check that assent-backup.timer runs, and read \"sudo journalctl -u "
                    "assent-backup\". See " MANUAL,
                    "all are older than two days; %s", list);
    } else {
        finding_add(findings, "ok", "backups", NULL, "%s", list);
    }
}
