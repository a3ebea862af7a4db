/* resolve_all: follows the coordinator's advice for each transaction that is left to an operator. */
#ifndef ASSENT_TXADMIN_RESOLVE_ALL_H
#define ASSENT_TXADMIN_RESOLVE_ALL_H

#include "coordinator/txadmin/txadmin.h"

/* Runs resolve --all, which shows its plan and asks once. */
enum exit_status resolve_all(const struct arguments *a);
/* Does the same without asking, and prints only errors. After EXIT_DONE the caller frees *answer:
 *
 *   transactions   [{id, action, reason, done, …}]
 *   unfinished     [{id, next}]: decided, but agents have not finished them
 *   unanswered     as in scan.h
 *   left           the number of items in these lists that are not done */
enum exit_status resolve_all_quietly(const struct arguments *a, cJSON **answer);

#endif
