/* client_pause: serves WIRE_PAUSE, which tx_snapshot_open() sends to pause commits (commit_pause.h). */
#ifndef ASSENT_LEADER_PAUSE_CLIENT_PAUSE_H
#define ASSENT_LEADER_PAUSE_CLIENT_PAUSE_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part client_pause_part;

void client_pause_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                          const struct wire_pause *m);

#endif
