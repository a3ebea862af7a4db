/* sim_ranks: gives branches different ranks, and checks that they commit in that order. */
#ifndef ASSENT_SIM_RANKS_H
#define ASSENT_SIM_RANKS_H

#include "coordinator/ledger/ledger.h"
#include "tests/sim/sim_server.h"

struct txn;

/* In some seeds, ranks the branches of a transaction that is about to commit. */
void sim_ranks_assign(struct txn *t);
/* Returns the decision as a new leader sees it. */
struct decision sim_ranks_adopt(const struct decision *logged);
void sim_ranks_check_commit(const struct work_item *w);

#endif
