/* results: shows what the steps have returned. */
#ifndef ASSENT_TXADMIN_EXEC_RESULTS_H
#define ASSENT_TXADMIN_EXEC_RESULTS_H

#include <cjson/cJSON.h>

#include "coordinator/txadmin/exec/plan.h"

/* Prints the new results, or appends them to the array `json` unless that is NULL. Prints new messages
 * on standard error in both cases. Frees the rows and findings. */
void results_flush(struct exec_plan *p, cJSON *json);

#endif
