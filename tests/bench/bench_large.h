/* bench_large: a program that reads one large row after the other through an agent, beside a run; called by
 * txbench.
 */
#ifndef ASSENT_BENCH_LARGE_H
#define ASSENT_BENCH_LARGE_H

#include "tests/bench/bench.h"

enum { BENCH_LARGE_BYTES = 16000000 };

/* Begins to read, from the first database and with a client of its own. False: a message was printed. */
bool bench_large_begin(const struct bench_setup *setup, const struct tx_client_options *options);
/* False: a row could not be read; a message was printed. */
bool bench_large_end(void);

#endif
