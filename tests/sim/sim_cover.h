/* sim_cover: rows of coordinator/leader/base/commit.c's table that a run has come through; sim_cover_judge.h
 * says more. */
#ifndef ASSENT_SIM_COVER_H
#define ASSENT_SIM_COVER_H

#include "coordinator/leader/base/commit.h"
#include "tests/sim/sim.h"

/* It has just taken a step. */
void cover_commit(enum commit_state before, enum commit_event event, const struct commit *c);

#endif
