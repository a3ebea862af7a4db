/* client_pause: serves WIRE_PAUSE, which tx_snapshot_open() sends to pause commits (commit_pause.h). */
#ifndef ASSENT_LEADER_CLIENT_PAUSE_H
#define ASSENT_LEADER_CLIENT_PAUSE_H

#include "coordinator/leader/leader_internal.h"

struct client_pauses *client_pause_new(void);

void client_pause_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                          const struct wire_pause *m);
/* Frees the clients' pauses. Call it after commit_pause_clear(). */
void client_pause_clear(struct leader *ld);

#endif
