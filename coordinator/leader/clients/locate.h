/* locate: tells a client which agents take statements for a resource. */
#ifndef ASSENT_LEADER_CLIENTS_LOCATE_H
#define ASSENT_LEADER_CLIENTS_LOCATE_H

#include "coordinator/leader/core/state.h"

/* Lists the live agents that listen, best state first. Only serving agents have a weight. If there is none, the
 * first agent gets one, so that the client finds out from that agent what is wrong. */
void locate_answer(struct leader *ld, const struct reply_to *from, const struct wire_locate *m);

#endif
