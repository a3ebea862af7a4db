/* resolve_all: changes many transactions after a single confirmation. */
#ifndef ASSENT_TXADMIN_RESOLVE_ALL_H
#define ASSENT_TXADMIN_RESOLVE_ALL_H

#include "coordinator/txadmin/txadmin.h"

/* Runs resolve --all, which follows the coordinator's advice for each transaction that is left to an operator.
 */
enum exit_status resolve_all(const struct arguments *a);
/* Runs forget --all, which drops the records of heuristic outcomes in which every branch ended as decided. */
enum exit_status forget_all(const struct arguments *a);

#endif
