/* bench_cpu: the processor time that each kind of process has used, from /proc. */
#ifndef ASSENT_BENCH_CPU_H
#define ASSENT_BENCH_CPU_H

#include <sys/types.h>

enum bench_process {
    BENCH_SERVERS,
    BENCH_APPLICATION, /* this program and its peer */
    BENCH_COORDINATORS,
    BENCH_AGENTS,
    BENCH_PROCESSES
};

extern const char *const bench_process_names[BENCH_PROCESSES];

struct bench_cpu {
    double ms[BENCH_PROCESSES]; /* user and system time */
    double switches;            /* context switches of the whole machine */
};

/* Returns the totals so far. Servers and daemons count if they descend from `root`; 0: nothing counts. */
struct bench_cpu bench_cpu_read(pid_t root);
/* Returns the use since `before`, divided by the number of transactions. */
struct bench_cpu bench_cpu_since(pid_t root, const struct bench_cpu *before, double transactions);
double bench_cpu_sum_ms(const struct bench_cpu *cpu);

#endif
