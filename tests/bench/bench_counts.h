/* bench_counts: what coordinators and databases have counted since they were started: messages and forced
 * writes. Used by bench_profile.
 */
#ifndef ASSENT_BENCH_COUNTS_H
#define ASSENT_BENCH_COUNTS_H

#include "tests/bench/bench.h"

struct bench_counts {
    double at;               /* seconds, bench_now() */
    double nodes;            /* coordinators that were asked */
    double client_messages;  /* between applications and coordinators, both directions */
    double agent_messages;   /* likewise, agents */
    double peer_messages;    /* between coordinators */
    double forced;           /* writes of all coordinators' logs */
    double leader_forced_ms; /* what they took the leader */
    double database_syncs;   /* of the logs of all database servers (PostgreSQL 14 and later) */
};

/* status: a command of the shell that prints what `txadmin --json status` says of each coordinator, one after
 * the other; NULL: nobody is asked. False: somebody did not answer, and a message has been printed. */
bool bench_counts_take(const struct bench_setup *setup, const char *status, struct bench_counts *out);

#endif
