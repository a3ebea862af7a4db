/* jobs: serves WIRE_JOB. The leader passes a client's job to an agent of the resource, and the answer back. If
 * that agent refuses, the leader tries the next one. Nothing is logged or remembered, so a duplicate request is
 * simply another job.
 */
#ifndef ASSENT_LEADER_JOBS_H
#define ASSENT_LEADER_JOBS_H

#include "coordinator/leader/leader_internal.h"

struct jobs *jobs_new(void);

/* Answers within JOB_ANSWER_MS. authorize_request() must have accepted the request. */
void jobs_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                  const struct wire_job *m);
/* Tells a client to ask again if the agent that has its job stops responding. */
void jobs_tick(struct leader *ld);
/* Call pending_clear() first, because pending inspections point to the jobs. */
void jobs_clear(struct leader *ld);

#endif
