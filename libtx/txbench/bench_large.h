/* bench_large: a background load that keeps reading large rows through an agent during a run. */
#ifndef ASSENT_BENCH_LARGE_H
#define ASSENT_BENCH_LARGE_H

#include "libtx/txbench/bench.h"

enum { BENCH_LARGE_BYTES = 16000000 };

/*
 * Starts reading from the first database with a separate client. On failure, prints a message and returns
 * false.
 */
bool bench_large_begin(const struct bench_setup *setup, const struct tx_client_options *options);
/* Stops the load. Prints a message and returns false if a read has failed. */
bool bench_large_end(void);

#endif
