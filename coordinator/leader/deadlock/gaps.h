/* gaps: reports what deadlock detection leaves out. Rounds run several times a second, so it reports each cause
 * at most once a minute. */
#ifndef ASSENT_LEADER_DEADLOCK_GAPS_H
#define ASSENT_LEADER_DEADLOCK_GAPS_H

#include "coordinator/leader/core/state.h"

enum gap_cause { GAP_BRANCHES, GAP_QUESTIONS, GAP_ANSWER, GAP_WAITS, GAP_HOLDERS, GAP_CAUSES };

/* Initialize it with zeros. */
struct gaps {
    uint64_t quiet_until_ms[GAP_CAUSES];
};

/* Calls leader_ops.deadlock_gap, unless this cause was reported recently. `resource` may be "". */
void gaps_report(const struct leader *ld, struct gaps *gaps, enum gap_cause cause, const char *resource);

#endif
