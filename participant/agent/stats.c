/* stats: updates the agent's counters. */
#include "participant/agent/stats.h"

#include <time.h>

void stats_note_fault(struct resource_stats *r, enum resource_fault kind)
{
    r->failed_s[kind] = time(NULL);
}

void stats_note_answer(struct agent_stats *a, struct resource_stats *r, const struct agent_branch *branch,
                       enum rm_outcome outcome)
{
    /* Do not time the prepare of a branch whose last statement may have prepared it already. */
    if (branch->state == AT_PREPARING && (branch->statements == NULL || !branch->statements->last))
        histogram_add(&a->prepare, clock_now_us() - branch->called_us);
    if (branch->state != AT_COMMITTING && branch->state != AT_ROLLING_BACK)
        return;
    if (outcome == RM_UNKNOWN || outcome == RM_FAILED) {
        r->retries++;
        stats_note_fault(r, FAULT_OF_PHASE_TWO);
    } else if (outcome == RM_DONE && branch->state == AT_COMMITTING) {
        histogram_add(&a->phase_two, clock_now_us() - branch->called_us);
    } else if (outcome == RM_DONE) {
        a->rollbacks++;
    }
}
