/* sim_rolling: before the random faults, some seeds take the agents of each resource out of service one by one,
 * while an application runs remote transactions and nothing else goes wrong. An orderly stop must not fail or
 * delay any transaction. Any other loss may hit only those that began within a second of it. */
#ifndef ASSENT_SIM_ROLLING_H
#define ASSENT_SIM_ROLLING_H

#include "tests/sim/sim.h"

/* Runs this phase if the seed has one. The agents must be running, and `app` must be down. */
void rolling_run(struct proc *app);

#endif
