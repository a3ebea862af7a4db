/* results: shows what a step has returned on one resource. `rows` is NULL for a script. */
#ifndef ASSENT_TXADMIN_EXEC_RESULTS_H
#define ASSENT_TXADMIN_EXEC_RESULTS_H

#include <cjson/cJSON.h>

#include "coordinator/txadmin/exec/plan.h"

void results_print(const struct plan_resource *r, const txn_rows *rows);
/* Appends an item to the JSON array `results`. */
void results_add(cJSON *results, unsigned step, const struct plan_resource *r, const txn_rows *rows);

#endif
