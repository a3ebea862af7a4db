/* decisions: load for coordinators, without databases. It uses libtx's sessions and calls to request commits,
 * like a client that has prepared two branches itself. */
#ifndef ASSENT_DECISIONS_H
#define ASSENT_DECISIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/err.h"
#include "tests/lib/world/world.h"

struct decisions_options {
    const char *coordinators;
    unsigned outstanding; /* number of concurrent commit requests */
    uint64_t count;       /* total number of commits; 0 runs until *stop is set */
    const int *stop;      /* read atomically; may be NULL if `count` is set */
    bool unfinished;      /* the client never says that its branches are committed: they stay in flight */
    /* Optional callback with the latency of each decision. Calls come from several threads, but never
     * overlap. */
    void (*decided)(void *arg, double seconds);
    void *arg;
};

/* Registers the load's resources with the world's coordinators, in place of an agent. */
int decisions_register(const struct world *w, struct tx_error *e);
/* Reports two resources once, as their agent would. */
int decisions_report(const struct world *w, const struct wire_resource resources[2], struct tx_error *e);

/* Runs the load and sets *done to the number of COMMIT decisions. Fails if a transaction does not commit, or
 * gets no answer within a minute. */
int decisions_run(const struct decisions_options *options, uint64_t *done, struct tx_error *e);

#endif
