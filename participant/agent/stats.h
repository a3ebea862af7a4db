/* stats: the counters behind the agent's metrics. They start at zero, and no decision depends on them. */
#ifndef ASSENT_PARTICIPANT_AGENT_STATS_H
#define ASSENT_PARTICIPANT_AGENT_STATS_H

#include "libtx/shared/util/histogram.h"
#include "participant/agent/branch_table.h"

enum resource_fault { FAULT_OF_CONNECTION, FAULT_OF_DEFINITION, FAULT_OF_PHASE_TWO, FAULT_KINDS };

struct resource_stats {
    uint64_t retries;
    int64_t failed_s[FAULT_KINDS]; /* the Unix time of the last fault of each kind; 0: never */
};

struct agent_stats {
    struct histogram prepare, phase_two;
    uint64_t rollbacks;
};

void stats_note_fault(struct resource_stats *r, enum resource_fault kind);
/* Counts and times the resource's answer about a branch. Call it before the branch changes its state. */
void stats_note_answer(struct agent_stats *a, struct resource_stats *r, const struct agent_branch *branch,
                       enum rm_outcome outcome);

#endif
