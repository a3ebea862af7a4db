/* snapshot_hold: asks the leader to pause commits while a snapshot is taken (WIRE_HOLD). */
#ifndef LIBTX_SNAPSHOT_HOLD_H
#define LIBTX_SNAPSHOT_HOLD_H

#include "libtx/client/client.h"

struct snapshot_hold {
    struct tx_client *client;
    uint64_t token, index;
};

/* Returns when all commits in these resources are finished, and new ones wait. If it succeeds, the caller must
 * call snapshot_hold_end() soon. */
int snapshot_hold_begin(struct snapshot_hold *h, struct tx_client *client, const char *const *resources,
                        size_t n, struct tx_error *e);
/* Lets commits resume. ◆ Only TX_OK means that they were paused the whole time. */
int snapshot_hold_end(struct snapshot_hold *h, struct tx_error *e);

#endif
