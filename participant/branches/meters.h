/* meters: what the agent counts for its metrics. No decision depends on it. All zero is the start. */
#ifndef ASSENT_METERS_H
#define ASSENT_METERS_H

#include "libtx/shared/log/histogram.h"
#include "participant/branches/branches.h"

enum resource_fault { FAULT_OF_CONNECTION, FAULT_OF_DEFINITION, FAULT_OF_PHASE_TWO, FAULT_KINDS };

struct resource_meters {
    uint64_t retries;
    int64_t failed_s[FAULT_KINDS]; /* wall clock; 0: never */
};

struct agent_meters {
    struct histogram prepare, phase_two;
    uint64_t rollbacks;
};

void meters_note_fault(struct resource_meters *r, enum resource_fault kind);
/* The resource has answered about this branch, whose state has not changed yet. */
void meters_note_answer(struct agent_meters *a, struct resource_meters *r, const struct agent_branch *h,
                        enum rm_outcome outcome);

#endif
