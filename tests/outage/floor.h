/* floor: how fast the databases themselves finish prepared transactions. As many are prepared in each as a
 * recovery has to finish, under names of the same length, and a program that does nothing else commits them.
 *
 * Called by outage; calls world and doubts.
 */
#ifndef ASSENT_OUTAGE_FLOOR_H
#define ASSENT_OUTAGE_FLOOR_H

#include "tests/lib/world.h"

enum { BANKS_MAX = 16 };

void floor_prepare(struct world *w, struct world_server *const banks[], int n_banks, unsigned transactions);
/* Commits them in all databases at once, over a few connections to each, many in one round trip. */
void floor_commit(struct world *w, struct world_server *const banks[], int n_banks, unsigned transactions);

#endif
