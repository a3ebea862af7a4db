/* report: builds the JSON answers of rm_ops.diagnose(), check_setup() and waits(), which have the same form for
 * every database. If memory runs out, entries are missing. */
#ifndef ASSENT_PARTICIPANT_RM_REPORT_H
#define ASSENT_PARTICIPANT_RM_REPORT_H

#include <cjson/cJSON.h>

#include "participant/rm/rm.h"

/* Calls `done` with the answer and frees it. If `answer` is NULL, calls it with the error. */
void rm_report_send(cJSON *answer, const char *error, rm_json_cb done, void *arg);

/* How a remedy's pointer to the agent's settings begins. It ends with the next ")". */
#define RM_REMEDY_IN_SETTINGS "(edit resource."

/* A remedy names the command that changes a definition as "(txadmin resource …)". For a resource that the
 * agent's own settings define, this replaces that command in the answer's checks and findings. */
void rm_report_redirect_remedies(cJSON *answer, const char *resource);

/* Logs that the server has refused a login while the resource is up. */
void rm_report_log_refusal(const char *resource, const char *why);
/* Adds the result of rm_ops.try_login() to the answer of diagnose() or check_setup(). It adds nothing after a
 * success, or if the answer already says that the agent cannot connect. */
void rm_report_login(cJSON *answer, enum rm_outcome outcome, const char *why, const char *remedy);

/* Helpers for rm_ops.diagnose() */

/* Adds a finding. `level` is "ok", "warning" or "error"; `remedy` may be NULL. */
void rm_report_finding(cJSON *answer, const char *level, const char *check, const char *text,
                       const char *remedy);
/* Adds advice that is no fault. Its level is "ok", so that it changes no count and upsets no script, but
 * txadmin prints its remedy. */
void rm_report_note(cJSON *answer, const char *check, const char *text, const char *remedy);
/* The `check` of the error that the agent's account needs no password. */
#define RM_CHECK_PASSWORD "password"
/* Adds the finding about old branches. `gids` lists the branches that have been prepared for more than an hour,
 * and may be empty. `cleanup` is the database's name for removing old row versions. */
void rm_report_old_branches(cJSON *answer, const char *gids, const char *cleanup);
/* Adds the finding about other groups' branches. `gids` lists the branches of other coordinator groups, and may
 * be empty. `by_hand` is rm_ops.by_hand. */
void rm_report_orphans(cJSON *answer, const char *gids, const char *by_hand);
/* Warns of other programs' prepared transactions, if `names` is not empty. `statements` finish them. */
void rm_report_foreign(cJSON *answer, const char *names, const char *cleanup, const char *statements);

/* How a server probes the connections of applications. */
struct rm_keepalive {
    const char *seconds;     /* until it ends a silent one; "" if its kernel decides a part of that */
    const char *why_unknown; /* set if the agent cannot see the server's values */
    const char *recipe;      /* who needs which settings, as in "the server has …" */
};
/* Says how long the open transaction of a lost machine keeps its locks. */
void rm_report_keepalive(cJSON *answer, const struct rm_keepalive *k);

/* Helpers for rm_ops.check_setup() */

/* Adds a check. It has passed if `remedy` is NULL. */
void rm_report_check(cJSON *answer, const char *check, const char *text, const char *remedy);

/* Advice for the operator: `remedy` applies to any error message that contains `part`. */
struct rm_remedy {
    const char *part, *remedy;
};
/* Returns the first remedy that matches `why`. The last `part` must be "". */
const char *rm_report_find_remedy(const char *why, const struct rm_remedy *remedies);

/* Helpers for rm_ops.waits(). Its answer says who waits for whose locks:
 *
 *   {"server": "…",                                 the same for all resources that share sessions
 *    "stamps": [{"backend": n, "stamp": n}, …],     optional; backend 0 stands for all sessions
 *    "branches": [{"backend": n, "gid": "…", "stamp": n}, …],   the agent's own sessions that have a branch
 *    "waits": [{"backend": n, "statement": n, "query": "…", "holders": "…"}, …]}
 *
 * `backend` is the server's number for a session. `statement` stays the same during one wait. `holders` lists
 * the lock holders, separated by spaces: backends, and gids of prepared branches that have no session. A
 * stamp tells sessions with the same number apart (struct wire_stamp); if it is 0 or missing, it is unknown. */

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
