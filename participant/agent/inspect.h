/* inspect: passes the operator's questions (TASK_INSPECT) on to the resource. The answer is a report. The
 * questions are
 *   {"inspect": "<transaction>", "branch": n, "resource": "…"}   one branch, its locks, and who waits for it
 *   {"trace": "<transaction>", "resource": "…"}                  see trace_transaction()
 *   {"scan": "<resource>"}       answered when all prepared branches have been reported
 *   {"diagnose": "<resource>"}   the resource's problems
 *   {"waits": "<resource>"}      who waits for whose locks
 *   {"test": "<resource>"}, {"identify": "<resource>"}, {"moment": "<resource>"}   see struct rm_ops
 *   {"point": "<step>", "resource": "…", "target": "…"}          see db/restore_point.h
 * If something fails, the answer is {"error": "…"}. */
#ifndef ASSENT_PARTICIPANT_AGENT_INSPECT_H
#define ASSENT_PARTICIPANT_AGENT_INSPECT_H

#include <stdbool.h>

#include "libtx/shared/protocol/wire.h"
#include "participant/rm/rm.h"

struct agent;
struct resource;

void inquire(struct agent *a, const struct wire_task *item);
/* Answers the questions that wait for a scan. Call it when a scan ends, or when the resource goes down. */
void inspect_scanned(struct resource *r, bool complete);

/* Reports what a resource and this agent know about one transaction. This is the only evidence if the group
 * has lost the decision:
 *   {"prepared": [numbers], "committed": [numbers], "begun": [numbers], "told": "commit" | "abort"}
 * `committed` are the branches that the resource can prove to be committed, `begun` those that applications
 * began at this agent. `told` is the decision that a coordinator sent to this agent for any branch of the
 * transaction; it is missing if none came, or if the agent has forgotten it. The resource must be open. */
void trace_transaction(struct resource *r, const struct txid *id, rm_json_cb done, void *arg);

#endif
