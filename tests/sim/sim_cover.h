/* sim_cover: records which rows of the leader's transition table a run reaches. See sim_cover_judge.h. */
#ifndef ASSENT_SIM_COVER_H
#define ASSENT_SIM_COVER_H

#include "coordinator/leader/core/commit_fsm.h"
#include "tests/sim/sim.h"

/* Records the transition that `c` has just made. */
void cover_commit(enum commit_state before, enum commit_event event, const struct commit_fsm *c);

#endif
