/* sim_hold: restore points and snapshots. They are made in every third seed, so that the other seeds have no
 * pauses. */
#ifndef ASSENT_SIM_HOLD_H
#define ASSENT_SIM_HOLD_H

#include "libtx/libtx.h"
#include "tests/sim/sim.h"

/* Each of these acts only on a random fraction of its calls. `leader` may be NULL. */
void sim_hold_make_point(struct proc *leader);
void sim_hold_read_snapshot(tx_client *client);

#endif
