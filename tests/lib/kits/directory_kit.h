/* directory_kit: finds an agent for a test that sends requests of its own. */
#ifndef ASSENT_TESTS_DIRECTORY_KIT_H
#define ASSENT_TESTS_DIRECTORY_KIT_H

#include "libtx/client/client.h"

/* Runs directory_join() to its end. */
static inline int directory_kit_join(struct tx_client *c, struct placement *p, uint64_t deadline_ms)
{
    struct question q = {.waiter = rpcs_waiter_take(c->rpcs)};
    int rc;

    while ((rc = directory_join(&c->directory, p, &q, deadline_ms, NULL)) == RPC_PENDING)
        rpcs_wait(c->rpcs, q.waiter, NULL, 0, rpc_next_ms(&q.rpc));
    rpcs_waiter_give(c->rpcs, q.waiter);
    return rc;
}

#endif
