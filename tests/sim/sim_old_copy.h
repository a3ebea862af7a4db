/* sim_old_copy: starts coordinators from saved data directories. */
#ifndef ASSENT_SIM_OLD_COPY_H
#define ASSENT_SIM_OLD_COPY_H

#include "tests/sim/sim.h"

/* Saves the first node's directory. Call it while that node leads a group of one. */
void sim_old_copy_note_founder(void);
/* In some seeds, plays one restore step by step. The group must be whole and idle, and is so again afterwards.
 */
void sim_old_copy_play(unsigned nodes);
/* In some seeds, saves a directory during the faults, and later starts a node from it. */
void sim_old_copy_tick(unsigned nodes);
/* Returns whether a copy exists. The members must not change meanwhile, because a new one is no witness. */
bool sim_old_copy_exists(void);

#endif
