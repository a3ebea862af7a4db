/*
 * bench_peer: runs the same transfers with another transaction manager, for comparison. The peer is an external
 * program, so it can be written in any language.
 *
 * It is started as COMMAND ACCOUNTS CONNINFO CONNINFO, with libpq connection strings. For each input line
 * "CLIENTS SECONDS" it runs that load and prints "TRANSACTIONS/S P50-MS P99-MS". It exits at the end of its
 * input.
 */
#ifndef ASSENT_BENCH_PEER_H
#define ASSENT_BENCH_PEER_H

#include <stdio.h>
#include <sys/types.h>

#include "libtx/txbench/bench.h"

struct bench_peer {
    pid_t pid; /* 0 if no peer is running */
    FILE *to, *from;
};

/* Starts the peer with a shell command. On failure, prints a message and returns false. */
bool bench_peer_open(struct bench_peer *p, const char *command, const struct bench_setup *setup);
/* Has the peer make one run. On failure, prints a message and returns false. */
bool bench_peer_run(struct bench_peer *p, unsigned clients, unsigned seconds, struct bench_figures *out);
/* Waits for the peer to exit. Returns false if it failed. */
bool bench_peer_close(struct bench_peer *p);

#endif
