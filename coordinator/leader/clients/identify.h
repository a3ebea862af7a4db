/* identify: serves WIRE_IDENTIFY: which database the agent of a resource serves. Clients that commit on their
 * own connections ask, to detect a connection that is enlisted under the wrong resource name.
 *
 * The leader asks the resource's first agent, once for all clients that want to know at the same time. The
 * answer is valid for a few seconds, or until the resource's agents change.
 */
#ifndef ASSENT_LEADER_CLIENTS_IDENTIFY_H
#define ASSENT_LEADER_CLIENTS_IDENTIFY_H

#include "coordinator/leader/core/state.h"

/* Replies with WIRE_IDENTITY, after asking the resource's agent if necessary. The reply has no identity if no
 * agent can supply one now. During a drain, and only then, it replies with TX_ENOTFOUND. */
void identify_answer(struct leader *ld, const struct reply_to *from, const char *resource);

#endif
