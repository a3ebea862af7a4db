/* detector: looks for deadlocks across databases (docs/deadlocks.md). While clients report old transactions
 * with several branches, it asks the agents of their resources again and again who waits for whom. It writes
 * nothing to the log: the victim's client rolls back (libtx/calls/open/roster.h). */
#ifndef ASSENT_DETECTOR_H
#define ASSENT_DETECTOR_H

#include "coordinator/leader/base/leader_internal.h"

void detector_tick(struct leader *ld);
/* The questions to agents must have ended before. */
void detector_clear(struct leader *ld);

#endif
