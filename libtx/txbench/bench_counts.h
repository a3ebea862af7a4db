/* bench_counts: reads the coordinators' and the databases' counters of messages and forced writes. */
#ifndef ASSENT_BENCH_COUNTS_H
#define ASSENT_BENCH_COUNTS_H

#include "libtx/txbench/bench.h"

struct bench_counts {
    double at;               /* seconds, bench_now() */
    double nodes;            /* coordinators that were asked */
    double client_messages;  /* between applications and coordinators, both directions */
    double agent_messages;   /* between agents and coordinators, both directions */
    double peer_messages;    /* between coordinators */
    double forced;           /* forced log writes of all coordinators */
    double leader_forced_ms; /* the time that the leader spent in forced writes */
    double database_syncs;   /* WAL syncs of all database servers (PostgreSQL 14 and later) */
};

/*
 * `status` is a shell command that prints `txadmin --json status` for each coordinator, or NULL to skip them.
 * On failure, prints a message and returns false.
 */
bool bench_counts_take(const struct bench_setup *setup, const char *status, struct bench_counts *out);

#endif
