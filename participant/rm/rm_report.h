/* rm_report: builds the JSON answers of rm_ops.diagnose() and rm_ops.test(), which have the same form for every
 * database. If memory runs out, entries are missing. */
#ifndef ASSENT_RM_REPORT_H
#define ASSENT_RM_REPORT_H

#include <cjson/cJSON.h>

#include "participant/rm/rm.h"

/* Calls `done` with the answer and frees it. If `answer` is NULL, calls it with the error. */
void rm_report_send(cJSON *answer, const char *error, rm_json_cb done, void *arg);

/* Helpers for rm_ops.diagnose() */

/* Adds a finding. `level` is "ok", "warning" or "error"; `remedy` may be NULL. */
void rm_report_finding(cJSON *answer, const char *level, const char *check, const char *text,
                       const char *remedy);
void rm_report_unreachable(cJSON *answer, const char *why);
/* Adds the finding about old branches. `gids` lists the branches that have been prepared for more than an hour,
 * and may be empty. `cleanup` is the database's name for removing old row versions. */
void rm_report_old_branches(cJSON *answer, const char *gids, const char *cleanup);
/* Adds the finding about other groups' branches. `gids` lists the branches of other coordinator groups, and may
 * be empty. `by_hand` is rm_ops.by_hand. */
void rm_report_orphans(cJSON *answer, const char *gids, const char *by_hand);

/* Helpers for rm_ops.test() */

/* Adds a check. It has passed if `remedy` is NULL. */
void rm_report_check(cJSON *answer, const char *check, const char *text, const char *remedy);

/* Advice for the operator: `remedy` applies to any error message that contains `part`. */
struct rm_remedy {
    const char *part, *remedy;
};
/* Adds a failed connection check with the first remedy that matches `why`. The last `part` must be "". */
void rm_report_no_connection(cJSON *answer, const char *why, const struct rm_remedy *remedies);

#endif
