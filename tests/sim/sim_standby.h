/* sim_standby: in some seeds, one resource is a participant. Its agents are the participant's processes, which
 * share a store. Each run counts as a server, so one process works and the others are standbys. */
#ifndef ASSENT_SIM_STANDBY_H
#define ASSENT_SIM_STANDBY_H

#include "tests/sim/sim.h"

bool sim_is_participant(unsigned server);
/* Before the random faults begin, checks that a standby takes over when the first process dies, and no sooner.
 */
void sim_standby_play_takeover(void);
/* Sometimes gives a standby an old store, and freezes the process that works. */
void sim_standby_tick(void);
/* Does the same once the system is at rest, when no other fault hides the result. Returns false if there is no
 * standby. */
bool sim_standby_play_old_store(void);
/* Returns the participant's process that has the verdict "primary", or NULL. */
struct proc *sim_standby_find_primary(void);

#endif
