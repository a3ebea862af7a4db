/* bench_loop: the mode step. One thread keeps a transfer in flight for each client, through libtx_step.h and
 * non-blocking libpq. */
#ifndef ASSENT_BENCH_LOOP_H
#define ASSENT_BENCH_LOOP_H

#include "libtx/txbench/bench.h"

struct bench_loop_options {
    unsigned seconds;  /* no transfer starts after this time */
    unsigned think_ms; /* the pause between two transfers of a client */
    bool commit_alone; /* a latency covers only the commit */
};

/* Makes one run in the calling thread, and adds each transfer's latency to `latencies`. On failure, prints a
 * message and returns false. The connections are in blocking mode again afterwards. */
bool bench_loop_run(struct bench_client *const *clients, unsigned n, const struct bench_loop_options *options,
                    struct bench_samples *latencies);

#endif
