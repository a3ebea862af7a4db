/* batches: runs a script on the resources of its step. */
#ifndef ASSENT_TXADMIN_EXEC_BATCHES_H
#define ASSENT_TXADMIN_EXEC_BATCHES_H

#include "coordinator/txadmin/exec/runner.h"

/* Adds the step's findings. The errors are those of runner_exec() and migration_next(). */
int batches_run(struct runner *r, struct plan_step *s, struct tx_error *e);

#endif
