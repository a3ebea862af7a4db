/* rm_waits: builds the answer of rm_ops.waits(), which says who waits for whose locks:
 *
 *   {"server": "…",                                 the same for all resources that share sessions
 *    "branches": [{"backend": n, "gid": "…"}, …],   the agent's own sessions that have a branch
 *    "waits": [{"backend": n, "statement": n, "query": "…", "holders": "…"}, …]}
 *
 * `backend` is the server's number for a session. `statement` stays the same during one wait. `holders` lists
 * the lock holders, separated by spaces: backends, and gids of prepared branches that have no session. */
#ifndef ASSENT_RM_WAITS_H
#define ASSENT_RM_WAITS_H

#include "participant/rm/rm_report.h"

/* These limits are strings, so that they can be pasted into SQL. */
#define RM_WAITS_LIMIT "512"  /* most waiting sessions in a report */
#define RM_HOLDERS_LIMIT "64" /* most lock holders reported for one waiting session */
#define RM_QUERY_LIMIT "200"  /* most characters reported of a statement */

enum { RM_WAIT_BACKEND, RM_WAIT_STATEMENT, RM_WAIT_QUERY, RM_WAIT_HOLDERS, RM_WAIT_COLUMNS };

cJSON *rm_waits_new(const char *server);
void rm_waits_add_branch(cJSON *answer, uint64_t backend, const char *gid);
/* Adds one waiting session to the report. No column of `row` may be NULL. */
void rm_waits_add(cJSON *answer, const char *const row[RM_WAIT_COLUMNS]);

#endif
