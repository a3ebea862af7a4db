/* rm_waits: builds the answer of rm_ops.waits(), which says who waits for whose locks:
 *
 *   {"server": "…",                                 the same for all resources that share sessions
 *    "stamps": [{"backend": n, "stamp": n}, …],     optional; backend 0 stands for all sessions
 *    "branches": [{"backend": n, "gid": "…", "stamp": n}, …],   the agent's own sessions that have a branch
 *    "waits": [{"backend": n, "statement": n, "query": "…", "holders": "…"}, …]}
 *
 * `backend` is the server's number for a session. `statement` stays the same during one wait. `holders` lists
 * the lock holders, separated by spaces: backends, and gids of prepared branches that have no session. A
 * stamp tells sessions with the same number apart (struct wire_stamp); if it is 0 or missing, it is unknown. */
#ifndef ASSENT_RM_WAITS_H
#define ASSENT_RM_WAITS_H

#include "participant/rm/rm_report.h"

/* These limits are strings, so that they can be pasted into SQL. */
#define RM_WAITS_LIMIT "512"  /* most waiting sessions in a report */
#define RM_HOLDERS_LIMIT "64" /* most lock holders reported for one waiting session */
#define RM_QUERY_LIMIT "200"  /* most characters reported of a statement */

enum { RM_WAIT_BACKEND, RM_WAIT_STATEMENT, RM_WAIT_QUERY, RM_WAIT_HOLDERS, RM_WAIT_COLUMNS };

cJSON *rm_waits_new(const char *server);
void rm_waits_add_stamp(cJSON *answer, uint64_t backend, uint64_t stamp);
void rm_waits_add_branch(cJSON *answer, uint64_t backend, uint64_t stamp, const char *gid);
/* Adds one waiting session to the report. No column of `row` may be NULL. The query may contain any bytes. */
void rm_waits_add(cJSON *answer, const char *const row[RM_WAIT_COLUMNS]);

#endif
