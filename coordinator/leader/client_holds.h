/* client_holds: serves WIRE_HOLD, which tx_snapshot_open() sends to pause commits. */
#ifndef ASSENT_CLIENT_HOLDS_H
#define ASSENT_CLIENT_HOLDS_H

#include "coordinator/leader/leader_internal.h"

void client_holds_request(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                          const struct wire_hold *m);
/* Frees the clients' holds. Call it after holds_clear(). */
void client_holds_clear(struct leader *ld);

#endif
