/* inspect: passes the leader's questions (TASK_INSPECT) on to the resource. The answer is a report. The
 * questions are
 *   {"inspect": "<transaction>", "branch": n, "resource": "…"}   one branch, its locks, and who waits for it
 *   {"trace": "<transaction>", "resource": "…"}                  what is known of one transaction
 *   {"scan": "<resource>"}       answered when all prepared branches have been reported
 *   {"diagnose": "<resource>"}   the resource's problems
 *   {"waits": "<resource>"}      who waits for whose locks
 *   {"test": "<resource>"}, {"identify": "<resource>"}, {"moment": "<resource>"}   see struct rm_ops
 *   {"lineage": "<resource>", "position": "…", "gid": "…", "proof": "…", "reconnect": true}   likewise
 *   {"point": "<step>", "resource": "…", "target": "…"}          see db/restore_point.h
 *   {"job": "<resource>", "target": "…", "op": n, …}             a client's job, with the fields of struct
 *       wire_delegation. The answer is {"result": "…", "text": "…", "target": "…"}. The result is "done",
 *       "rolled back", "unknowable", "later", or "refused" if only another agent can help.
 * If something fails, the answer is {"error": "…"}. */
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
