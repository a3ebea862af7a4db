/* bench_cpu: sums the processor time of each kind of process; see proc(5). */
#include "libtx/txbench/bench_cpu.h"

#include <dirent.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

const char *const bench_process_names[BENCH_PROCESSES] = {"databases", "application", "coordinators", "agents"};

struct process_stat {
    char name[16];
    pid_t parent;
    long children_user, children_system; /* clock ticks of the children that have ended */
};

static bool read_stat(pid_t pid, struct process_stat *s)
{
    char path[32];
    FILE *f;
    int n;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    f = fopen(path, "re");
    if (f == NULL)
        return false;
    n = fscanf(f, "%*d (%15[^)]) %*c %d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %ld %ld", s->name,
               &s->parent, &s->children_user, &s->children_system);
    fclose(f);
    return n == 4;
}

static bool is_below(pid_t pid, pid_t root)
{
    struct process_stat s;

    while (pid != root && read_stat(pid, &s))
        pid = s.parent;
    return pid == root;
}

/* Returns BENCH_PROCESSES if the process does not count. */
static enum bench_process classify(pid_t pid, const char *name, pid_t root)
{
    bool is_ours = is_below(pid, root);

    if (is_ours &&
        (strcmp(name, "postgres") == 0 || strcmp(name, "mysqld") == 0 || strcmp(name, "mariadbd") == 0))
        return BENCH_SERVERS;
    if (is_ours && strcmp(name, "txcoordd") == 0)
        return BENCH_COORDINATORS;
    if (is_ours && strcmp(name, "txagentd") == 0)
        return BENCH_AGENTS;
    return is_below(pid, getpid()) ? BENCH_APPLICATION : BENCH_PROCESSES;
}

static double clock_ms(clockid_t clock)
{
    struct timespec t;

    return clock_gettime(clock, &t) == 0 ? (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6 : 0;
}

/* Reads the process's clock, because /proc rounds to ticks of 10 ms. The calling thread does not count, since
 * it only measures. */
static void add_process(struct bench_cpu *cpu, pid_t pid, pid_t root)
{
    struct process_stat s;
    enum bench_process kind = read_stat(pid, &s) ? classify(pid, s.name, root) : BENCH_PROCESSES;
    clockid_t clock;

    if (kind == BENCH_PROCESSES || clock_getcpuclockid(pid, &clock) != 0)
        return;
    cpu->ms[kind] += clock_ms(clock) - (pid == getpid() ? clock_ms(CLOCK_THREAD_CPUTIME_ID) : 0);
    cpu->ms[kind] += (double)(s.children_user + s.children_system) * 1e3 / (double)sysconf(_SC_CLK_TCK);
}

static double read_switches(void)
{
    FILE *f = fopen("/proc/stat", "re");
    double switches = 0;
    char line[256];

    if (f == NULL)
        return 0;
    while (fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, "ctxt ", 5) == 0)
            switches = strtod(line + 5, NULL);
    }
    fclose(f);
    return switches;
}

struct bench_cpu bench_cpu_read(pid_t root)
{
    DIR *proc = root != 0 ? opendir("/proc") : NULL;
    struct bench_cpu cpu = {.switches = 0};

    if (proc == NULL)
        return cpu;
    for (const struct dirent *e = readdir(proc); e != NULL; e = readdir(proc))
        add_process(&cpu, (pid_t)strtol(e->d_name, NULL, 10), root);
    closedir(proc);
    cpu.switches = read_switches();
    return cpu;
}

struct bench_cpu bench_cpu_since(pid_t root, const struct bench_cpu *before, double transactions)
{
    struct bench_cpu cpu = bench_cpu_read(root);

    for (int i = 0; i < BENCH_PROCESSES; i++)
        cpu.ms[i] = (cpu.ms[i] - before->ms[i]) / transactions;
    cpu.switches = (cpu.switches - before->switches) / transactions;
    return cpu;
}

double bench_cpu_sum_ms(const struct bench_cpu *cpu)
{
    double sum = 0;

    for (int i = 0; i < BENCH_PROCESSES; i++)
        sum += cpu->ms[i];
    return sum;
}
