/* delegations: what a client asks an agent to do on a second connection: to look up or confirm a commit, or to
 * cancel the statement of a deadlock's victim.
 *
 * The leader passes the request to an agent of the resource, and the answer back. If that agent refuses, the
 * leader tries the next one. Nothing is logged or remembered, so a duplicate request is simply another
 * delegation. */
#ifndef ASSENT_LEADER_CLIENTS_DELEGATIONS_H
#define ASSENT_LEADER_CLIENTS_DELEGATIONS_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part delegations_part;

/* Answers within DELEGATION_ANSWER_MS. authorize_request() must have accepted the request. */
void delegations_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                         const struct wire_delegation *m);

#endif
