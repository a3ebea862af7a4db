/*
 * floor: measures how fast the databases can finish prepared transactions without Assent. It prepares as many
 * as the agent must recover, with gids of the same length, and then commits them directly.
 */
#ifndef ASSENT_OUTAGE_FLOOR_H
#define ASSENT_OUTAGE_FLOOR_H

#include "tests/lib/world/world.h"

enum { BANKS_MAX = 16 };

void floor_prepare(struct world *w, struct world_server *const banks[], int n_banks, unsigned transactions);
/* Commits the prepared transactions in all databases at once, pipelined over a few connections to each. */
void floor_commit(struct world *w, struct world_server *const banks[], int n_banks, unsigned transactions);

#endif
