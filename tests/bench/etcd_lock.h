/* etcd_lock: calls etcd's Lock service over gRPC, on one connection with one lease. etcd has no client for C,
 * and its JSON gateway would slow it down. Any error ends in world_fail(). */
#ifndef ASSENT_TESTS_ETCD_LOCK_H
#define ASSENT_TESTS_ETCD_LOCK_H

#include <stdio.h>

#include "tests/lib/world.h"

struct etcd_lock {
    struct world *world;
    FILE *in;
    uint32_t stream;
    uint8_t lease;
};

/* `lease` is an id from 1 to 127 that must differ for each connection. The lease lasts for hours. */
void etcd_lock_connect(struct etcd_lock *c, struct world *w, unsigned port, uint8_t lease);
void etcd_lock_take(struct etcd_lock *c, const char *name);
void etcd_lock_release(struct etcd_lock *c, const char *name);

#endif
