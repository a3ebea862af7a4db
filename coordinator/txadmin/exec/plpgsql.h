/* plpgsql: the SQL that txadmin adds on PostgreSQL. The errors are those of runner_exec(). */
#ifndef ASSENT_TXADMIN_EXEC_PLPGSQL_H
#define ASSENT_TXADMIN_EXEC_PLPGSQL_H

#include "coordinator/txadmin/exec/runner.h"

/* The SQLSTATE for a new object that belongs to the agent's role. */
#define PLPGSQL_WRONG_OWNER "TX001"

/* Takes the plan's role, if it has one. */
int plpgsql_begin(struct runner *r, struct exec_plan *p, struct tx_error *e);
int plpgsql_run_script(struct runner *r, const struct plan_step *s, struct tx_error *e);
/* Checks deferred constraints, temporary tables and the owners of new objects. It skips a resource that got
 * only named statements, because its agent would refuse the check. */
int plpgsql_check(struct runner *r, struct exec_plan *p, struct tx_error *e);

#endif
