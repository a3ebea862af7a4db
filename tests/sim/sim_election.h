/* sim_election: checks that a dead leader is replaced early, and a healthy one is not. */
#ifndef ASSENT_SIM_ELECTION_H
#define ASSENT_SIM_ELECTION_H

#include "tests/sim/sim.h"

/* Plays both cases in some seeds. The group must be newly formed, and is whole again afterwards. */
void sim_election_play(struct proc *leader, unsigned nodes);

#endif
