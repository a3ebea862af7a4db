/* commands: the functions in admin.c's table of commands, and what they share. The file that defines a command
 * documents its question and its answer. */
#ifndef ASSENT_ADMIN_COMMANDS_H
#define ASSENT_ADMIN_COMMANDS_H

#include "coordinator/admin/request.h"

/* status.c */

int admin_status(struct admin_request *rq, struct tx_error *e);
int admin_sessions(struct admin_request *rq, struct tx_error *e);
const char *admin_session_state(enum session_state s);

/* Progress of a running recovery, of one resource or of several. */
struct admin_recovery {
    uint64_t found, resolved, remaining;
    uint64_t rate;    /* branches per second, measured recently */
    uint64_t left_ms; /* estimate for the slowest resource; UNKNOWN_TIME_LEFT if one has made no progress */
};
#define UNKNOWN_TIME_LEFT UINT64_MAX
/* Adds the figures of one resource to `sum`, which starts zeroed. */
void admin_sum_recovery(struct admin_recovery *sum, const struct leader_resource *r);
/* Adds the progress as the member "recovery", which is null if no recovery is running. */
void admin_add_recovery(cJSON *to, const struct admin_recovery *r);

/* transactions.c */

int admin_transactions(struct admin_request *rq, struct tx_error *e);
int admin_deadlocks(struct admin_request *rq, struct tx_error *e);
int admin_show(struct admin_request *rq, struct tx_error *e);

/* history.c, missing.c and history_advice.c */

int admin_history(struct admin_request *rq, struct tx_error *e);
int admin_missing(struct admin_request *rq, struct tx_error *e);
enum { ADMIN_LISTING_SIZE = NAME_LIMIT + 32 };
/* Writes txadmin's command that lists what a resource of this kind may have lost, and returns `out`. */
const char *admin_name_listing(const char *resource, const char *kind, char out[ADMIN_LISTING_SIZE]);
/* Looks the transaction up in the history, and adds the advice to the answer's "transaction" later. If the
 * history lacks it, calls `otherwise` then. Returns false, and does neither, if the history cannot help. */
bool admin_advise_by_history(struct admin_request *rq, const struct txid *id,
                             void (*otherwise)(struct admin_request *rq, const struct txid *id));

/* show_advice.c */

/* Adds advice for the operator to the answer's "transaction", now or later. Uses the request's `state`, and
 * keeps a reference to the request while it asks the history or agents. Sets the request's error if that fails.
 */
void admin_begin_advice(struct admin_request *rq, const struct leader_transaction *t);
/* Adds the advice that has waited for agents. Call it from the request's `before_answer`. */
void admin_end_advice(struct admin_request *rq);
struct advice;
void admin_add_advice(struct admin_request *rq, const struct advice *advice);

/* scans.c */

int admin_scan(struct admin_request *rq, struct tx_error *e);
/* Makes an agent of each resource scan for prepared branches. The request must ask no other question. */
int admin_ask_scans(struct admin_request *rq, struct tx_error *e);
/* Returns a registered resource that was asked and has not answered with a scan, or NULL. */
const char *admin_find_unscanned(const struct admin_request *rq);

/* resolve.c */

int admin_resolve(struct admin_request *rq, struct tx_error *e);
int admin_forget(struct admin_request *rq, struct tx_error *e);
int admin_locks(struct admin_request *rq, struct tx_error *e);
int admin_unlock(struct admin_request *rq, struct tx_error *e);

/* resource.c */

int admin_resources(struct admin_request *rq, struct tx_error *e);
int admin_add_resource(struct admin_request *rq, struct tx_error *e);
int admin_alter_resource(struct admin_request *rq, struct tx_error *e);
int admin_accept_resource(struct admin_request *rq, struct tx_error *e);
int admin_remove_resource(struct admin_request *rq, struct tx_error *e);
int admin_drain_resource(struct admin_request *rq, struct tx_error *e);
int admin_resume_resource(struct admin_request *rq, struct tx_error *e);
int admin_abandon_resource(struct admin_request *rq, struct tx_error *e);
int admin_test_resource(struct admin_request *rq, struct tx_error *e);

/* key.c */

int admin_keys(struct admin_request *rq, struct tx_error *e);
int admin_key_add(struct admin_request *rq, struct tx_error *e);
int admin_key_grant(struct admin_request *rq, struct tx_error *e);
int admin_key_withdraw(struct admin_request *rq, struct tx_error *e);
int admin_key_untold(struct admin_request *rq, struct tx_error *e);
int admin_key_revoke(struct admin_request *rq, struct tx_error *e);

/* doctor.c */

int admin_doctor(struct admin_request *rq, struct tx_error *e);
int admin_doctor_page(struct admin_request *rq, struct tx_error *e);

/* backup.c */

int admin_backup(struct admin_request *rq, struct tx_error *e);
int admin_salvage(struct admin_request *rq, struct tx_error *e);
int admin_confirm_restore(struct admin_request *rq, struct tx_error *e);
int admin_confirm_restart(struct admin_request *rq, struct tx_error *e);
int admin_point_create(struct admin_request *rq, struct tx_error *e);
int admin_point_ledger(struct admin_request *rq, struct tx_error *e);
int admin_snapshot_open(struct admin_request *rq, struct tx_error *e);
int admin_snapshot_keep(struct admin_request *rq, struct tx_error *e);
int admin_snapshot_close(struct admin_request *rq, struct tx_error *e);
/* Whether the request belongs to a backup, restore point or snapshot that has already begun. */
bool admin_continues_backup(const struct admin_request *rq);

/* node.c */

int admin_nodes(struct admin_request *rq, struct tx_error *e);
int admin_node_init(struct admin_request *rq, struct tx_error *e);
int admin_node_add(struct admin_request *rq, struct tx_error *e);
int admin_node_remove(struct admin_request *rq, struct tx_error *e);
int admin_node_transfer(struct admin_request *rq, struct tx_error *e);
/* Adds the group's members to the answer, and a warning if something is wrong with the group. */
void admin_add_nodes(struct admin_request *rq);

#endif
