/* batch: changes many transactions after a single confirmation, for resolve --all and forget --all. */
#ifndef ASSENT_TXADMIN_BATCH_H
#define ASSENT_TXADMIN_BATCH_H

#include <stddef.h>

#include "coordinator/txadmin/txadmin.h"

/* Call this at the end of a verb. With --json it prints a failure in the format of a coordinator's answer.
 * Returns `status`. */
enum exit_status batch_end(const struct arguments *a, enum exit_status status);

/* Makes the agents scan for prepared branches, then fetches all transactions, or only those that an operator
 * must decide. After EXIT_DONE the caller frees *answer. It has the lists "transactions" and "resources"; the
 * latter shows which agents did not answer. */
enum exit_status batch_fetch(const struct arguments *a, bool left_to_operator, cJSON **answer);
/* Returns a copy of `a` without --json and --limit. The verb uses it for its individual requests, because it
 * must print only one JSON document, at the end. */
struct arguments batch_arguments(const struct arguments *a);

/* Prints "12 of 50" on standard error: on a terminal after each step, otherwise every ten seconds. Call it with
 * a `total` of 0 at the end. */
void batch_progress(const char *what, size_t n, size_t total);

/* Runs resolve --all, which follows the coordinator's advice for each transaction that a restore left
 * undecided. */
enum exit_status resolve_all(const struct arguments *a);
/* Runs forget --all, which drops the records of transactions that an operator has decided, if every branch
 * ended as decided. */
enum exit_status forget_all(const struct arguments *a);

#endif
