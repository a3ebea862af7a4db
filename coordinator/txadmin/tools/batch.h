/* batch: changes many transactions after a single confirmation, for resolve --all and forget --all. */
#ifndef ASSENT_TXADMIN_BATCH_H
#define ASSENT_TXADMIN_BATCH_H

#include <stddef.h>

#include "coordinator/txadmin/tools/txadmin.h"

/* Call this at the end of a verb. With --json it prints a failure in the format of a coordinator's answer.
 * Returns `status`. */
enum exit_status batch_end(const struct arguments *a, enum exit_status status);

/* Has agents look for prepared branches, then fetches the transactions: all of them, or only those that are
 * left to an operator. After EXIT_DONE the caller frees *answer: {resources: as in the answer to the question
 * look, transactions}. */
enum exit_status batch_fetch(const struct arguments *a, bool left_to_operator, cJSON **answer);
/* Returns a copy of `a` without --json, for the single questions: the verb prints one JSON answer at its end.
 */
struct arguments batch_arguments(const struct arguments *a);

/* Prints "12 of 50" on standard error: on a terminal after each step, otherwise every ten seconds. Call it with
 * `of` 0 at the end. */
void batch_progress(const char *what, size_t n, size_t of);

/* resolve --all: resolves each transaction that is left to an operator, if the databases show how. */
enum exit_status resolve_all(const struct arguments *a);
/* forget --all: drops the records of transactions that an operator has decided, if every branch ended as
 * decided. */
enum exit_status forget_all(const struct arguments *a);

#endif
