/* gaps: words the causes, and limits how often each is reported. */
#include "coordinator/leader/deadlock/gaps.h"

enum { GAP_QUIET_MS = 60000 };

static const char *const gap_reasons[GAP_CAUSES] = {
    [GAP_BRANCHES] = "too many branches are older than deadlock_timeout",
    [GAP_QUESTIONS] = "long transactions are open on too many resources",
    [GAP_ANSWER] = "an agent did not report its lock waits",
    [GAP_WAITS] = "too many sessions wait for locks",
    [GAP_HOLDERS] = "the waiting sessions have too many lock holders",
};

void gaps_report(const struct leader *ld, struct gaps *gaps, enum gap_cause cause, const char *resource)
{
    if (ld->ops.deadlock_gap == NULL || ld->now < gaps->quiet_until_ms[cause])
        return;
    gaps->quiet_until_ms[cause] = ld->now + GAP_QUIET_MS;
    ld->ops.deadlock_gap(ld->ops.ctx, resource, gap_reasons[cause]);
}
