/* cmd_resolve: changes many transactions after a single confirmation, for resolve --all and forget --all. */
#ifndef ASSENT_TXADMIN_CMD_RESOLVE_H
#define ASSENT_TXADMIN_CMD_RESOLVE_H

#include <stddef.h>

#include "coordinator/txadmin/txadmin.h"

/* Runs resolve --all, which follows the coordinator's advice for each transaction that a restore left
 * undecided. */
enum exit_status resolve_all(const struct arguments *a);

#endif
