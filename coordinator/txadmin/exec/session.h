/* session: the statements that txadmin adds on PostgreSQL. The errors are those of runner_exec().
 *
 * Before session_check() they are only SET and SHOW, so that the user's first statement can still choose the
 * isolation level. They skip a resource that gets only named statements, because its agent may refuse them. */
#ifndef ASSENT_TXADMIN_EXEC_SESSION_H
#define ASSENT_TXADMIN_EXEC_SESSION_H

#include "coordinator/txadmin/exec/runner.h"
#include "libtx/libtx_step.h"

/* The SQLSTATE of checks.sql for a new object that belongs to the agent's role. */
#define SESSION_WRONG_OWNER "TX001"

#define SESSION_ALLOW_IDLING "SET LOCAL idle_in_transaction_session_timeout = 0"

/* Reads the search_path of the plan's role, if it has one, in a transaction of its own. TX_EINVAL: a server
 * hides it, and the steps do not set a path themselves. */
int session_find_paths(struct runner *r, struct exec_plan *p, struct tx_cause *cause, struct tx_error *e);
/* Takes that role and its path. */
int session_take_role(struct runner *r, struct exec_plan *p, struct tx_error *e);
/* Call this before each step. It turns off the idle timeout in each new branch, because that branch may have to
 * wait for slower ones. */
int session_set_up(struct runner *r, const struct plan_targets *on, struct tx_error *e);

/* Reads a setting of each target. The caller frees the rows, which are NULL after an error. */
int session_show(struct runner *r, const struct plan_targets *on, const char *setting, txn_rows **rows,
                 struct tx_error *e);
/* Returns the statement that sets the search_path of the plan's role, or NULL. The caller frees it. */
char *session_format_path(const struct plan_resource *r);
/* Follows a RESET: sets the search_path of the plan's role again, and lifts the limit on idle time. */
int session_restore_defaults(struct runner *r, const struct plan_targets *on, struct tx_error *e);
/* Sets the roles that session_show() has read. */
int session_restore_roles(struct runner *r, const struct plan_targets *on, txn_rows *const *roles,
                          struct tx_error *e);

/* Runs checks.sql. */
int session_check(struct runner *r, struct exec_plan *p, struct tx_error *e);

#endif
