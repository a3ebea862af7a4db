/* inspect: answers the leader's questions about a resource (question.h). The answer is a report. */
#ifndef ASSENT_PARTICIPANT_AGENT_INSPECT_H
#define ASSENT_PARTICIPANT_AGENT_INSPECT_H

#include <stdbool.h>

#include "libtx/shared/protocol/wire.h"

struct agent;
struct resource;

/* Starts to answer a TASK_INSPECT, unless the agent is already answering it. */
void inspect_take_task(struct agent *a, const struct wire_task *task);
/* Answers the questions that wait for a scan. Call it when a scan ends, or when the resource goes down. */
void inspect_scanned(struct resource *r, bool complete);

#endif
