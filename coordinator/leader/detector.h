/* detector: looks for deadlocks across databases (docs/deadlocks.md). While clients report old transactions
 * with several branches, or waits for named locks, it asks the agents again and again who waits for whom. It
 * writes nothing to the log: the victim's client rolls back (libtx/client/roster.h). */
#ifndef ASSENT_DETECTOR_H
#define ASSENT_DETECTOR_H

#include "coordinator/leader/leader_internal.h"

void detector_tick(struct leader *ld);
/* Call pending_clear() first, because pending inquiries point into the detector's memory. */
void detector_clear(struct leader *ld);

#endif
