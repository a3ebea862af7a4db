/* remedy: what the user can do about a database's error. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_REMEDY_H
#define ASSENT_TXADMIN_EXEC_REMEDY_H

#include "coordinator/txadmin/exec/plan.h"
#include "libtx/libtx_step.h"

/* Returns a sentence, or NULL if the error's own message must do. `s` is the step that has failed, or NULL. */
const char *remedy_find(const struct exec_plan *p, const struct plan_step *s, const struct tx_cause *cause,
                        const struct tx_error *e);

#endif
