/* snapshot_pause: asks the leader to pause commits while a snapshot is taken (WIRE_PAUSE). */
#ifndef ASSENT_LIBTX_TXN_SNAPSHOT_SNAPSHOT_PAUSE_H
#define ASSENT_LIBTX_TXN_SNAPSHOT_SNAPSHOT_PAUSE_H

#include "libtx/client/client.h"

struct snapshot_pause {
    struct tx_client *client;
    uint64_t token, index;
};

/* Returns when all commits in these resources are finished, and new ones wait. If it succeeds, the caller must
 * call snapshot_pause_end() soon. */
int snapshot_pause_begin(struct snapshot_pause *p, struct tx_client *client, const char *const *resources,
                         size_t n, struct tx_error *e);
/* Lets commits resume. ◆ Only TX_OK means that they were paused the whole time. */
int snapshot_pause_end(struct snapshot_pause *p, struct tx_error *e);

#endif
