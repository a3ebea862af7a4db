/* sim_silence: the leader gives up the transactions of a silent program, and no others. */
#ifndef ASSENT_SIM_SILENCE_H
#define ASSENT_SIM_SILENCE_H

#include "tests/sim/sim.h"

enum { SIM_SILENCE_TIMEOUT_MS = 2000 };

/* Returns whether this seed's coordinators have silence_timeout, and its applications outlast that. */
bool sim_silence_is_used(void);
/* Lets a program dawdle and freeze in the process `app`. Call it before the random faults begin. */
void sim_silence_play(struct proc *app);

#endif
