/* scan: finds the transactions that are in the databases now, and not only those that the leader remembers. */
#ifndef ASSENT_TXADMIN_SCAN_H
#define ASSENT_TXADMIN_SCAN_H

#include "coordinator/txadmin/txadmin.h"

/* Makes the agents scan for prepared branches, and then fetches the transactions as list_fetch() does. `filter`
 * names a flag of the question "transactions", or is NULL. After EXIT_DONE the caller frees *answer, which has
 * two lists:
 *
 *   transactions
 *   unanswered    [{resource, unanswered}]: the resources that were not scanned, each with the reason.
 *                 ◆ They may have prepared branches that the first list lacks. */
enum exit_status scan_transactions(const struct arguments *a, const char *filter, cJSON **answer);

#endif
