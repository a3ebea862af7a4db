/* sim_lock: named locks, in every fourth seed. Its check uses only what applications and databases have seen.
 */
#ifndef ASSENT_SIM_LOCK_H
#define ASSENT_SIM_LOCK_H

#include "libtx/libtx.h"
#include "tests/sim/sim.h"

/* Each of these acts only on a random fraction of its calls. `leader` may be NULL. */
void sim_lock_take(txn *t);
void sim_lock_break(struct proc *leader);
/* Of two committed transactions with conflicting locks, one was committed everywhere before the other got its
 * lock. */
void sim_lock_check(void);

#endif
