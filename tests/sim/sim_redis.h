/* sim_redis: in some seeds, one or two of the resources are of the kind `redis`. They have only remote
 * branches, which always write and take no locks. Such a branch must commit after the transaction's other
 * branches. */
#ifndef ASSENT_SIM_REDIS_H
#define ASSENT_SIM_REDIS_H

#include "tests/sim/sim_server.h"

bool sim_is_redis(unsigned server);
/* Checks claim 7. Call it at the moment at which a branch commits in any server. */
void sim_redis_check_commit(const struct work_item *w);
/* Counts a commit with TXN_DECISION_LOGGED that has returned while its Redis branch must still wait. */
void sim_redis_note_logged(const struct txid *id);

#endif
