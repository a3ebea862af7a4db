/* bench_locks [ROUNDS [MS]]: compares named locks with etcd's, on one node and on three. The two take turns for
 * MS milliseconds in each round; the table has the medians of the rounds.
 *
 * Every thread has its own session and its own connection to the leader. Both systems answer a lock and an
 * unlock only after a majority has forced it to disk. Assent encrypts its connections, and etcd does not.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "libtx/libtx_lock.h"
#include "tests/bench/etcd_lock.h"
#include "tests/lib/deployment.h"
#include "tests/lib/etcd.h"

enum { THREADS = 101, ROUND_LIMIT = 99, SAMPLE_LIMIT = 4096 };
/* An owner keeps the lock for KEEP_MS, so that the previous one can queue up again. Each waiter also waits for
 * SETTLE_MS more, because etcd may take 100 ms to start a new watch. */
enum { KEEP_MS = 8, SETTLE_MS = 110 };

struct contender {
    pthread_t thread;
    tx_client *client;
    tx_lock *lock;
    struct etcd_lock etcd;
};

static struct world *world;
static struct contender contenders[THREADS];

static struct {
    bool is_etcd;
    unsigned ms, waiters;
    atomic_bool is_measuring, is_over;
    atomic_uint count;
    _Atomic double released_ms;
    double samples[SAMPLE_LIMIT];
} trial;

static double exact_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static int by_size(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static double median_of(double *values, size_t n)
{
    qsort(values, n, sizeof *values, by_size);
    return (values[(n - 1) / 2] + values[n / 2]) / 2;
}

static void contender_lock(struct contender *c, const char *name)
{
    struct tx_error e;

    if (trial.is_etcd)
        etcd_lock_take(&c->etcd, name);
    else if (tx_lock_acquire(c->client, name, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &c->lock, &e) != TX_OK)
        world_fail(world, "%s", e.msg);
}

static void contender_unlock(struct contender *c, const char *name)
{
    struct tx_error e;

    if (trial.is_etcd)
        etcd_lock_release(&c->etcd, name);
    else if (tx_lock_release(c->lock, &e) != TX_OK)
        world_fail(world, "%s", e.msg);
}

static void *make_pairs(void *arg)
{
    struct contender *c = arg;
    char name[16];

    snprintf(name, sizeof name, "own%u", c->etcd.lease);
    while (!trial.is_over) {
        contender_lock(c, name);
        contender_unlock(c, name);
        trial.count += trial.is_measuring;
    }
    return NULL;
}

/* A hand-over lasts from the owner's call to unlock until the waiter's call returns. */
static void *hand_over(void *arg)
{
    while (!trial.is_over) {
        double asked_ms = exact_ms();

        contender_lock(arg, "common");
        if (trial.is_measuring && asked_ms < trial.released_ms && trial.count < SAMPLE_LIMIT)
            trial.samples[trial.count++] = exact_ms() - trial.released_ms;
        world_sleep_ms(trial.is_over ? 0 : KEEP_MS + SETTLE_MS / trial.waiters);
        trial.released_ms = exact_ms();
        contender_unlock(arg, "common");
    }
    return NULL;
}

static const struct lock_case {
    const char *name;
    void *(*run)(void *contender);
    unsigned threads;
} cases[] = {
    {"pairs/s, 1 client", make_pairs, 1},          {"pairs/s, 100 clients", make_pairs, 100},
    {"hand-over ms, 1 waiter", hand_over, 2},      {"hand-over ms, 10 waiters", hand_over, 11},
    {"hand-over ms, 100 waiters", hand_over, 101},
};

static double run_turn(const struct lock_case *c, bool is_etcd)
{
    double took_ms;

    trial.is_etcd = is_etcd;
    trial.is_over = false;
    trial.count = 0;
    trial.waiters = c->threads - 1;
    for (unsigned i = 0; i < c->threads; i++)
        if (pthread_create(&contenders[i].thread, NULL, c->run, &contenders[i]) != 0)
            world_fail(world, "cannot start a thread");
    world_sleep_ms(trial.ms / 4);
    took_ms = -exact_ms();
    for (trial.is_measuring = true; trial.count == 0 || took_ms + exact_ms() < trial.ms;)
        world_sleep_ms(trial.ms);
    trial.is_measuring = false;
    took_ms += exact_ms();
    trial.is_over = true;
    for (unsigned i = 0; i < c->threads; i++)
        pthread_join(contenders[i].thread, NULL);
    return c->run == make_pairs ? trial.count * 1e3 / took_ms : median_of(trial.samples, trial.count);
}

static void print_case(unsigned nodes, const struct lock_case *c, size_t rounds)
{
    double ours[ROUND_LIMIT] = {0}, theirs[ROUND_LIMIT] = {0}, a, b;
    int digits = c->run == make_pairs ? 0 : 2;

    for (size_t i = 0; i < rounds; i++) {
        ours[i] = run_turn(c, false);
        theirs[i] = run_turn(c, true);
    }
    a = median_of(ours, rounds);
    b = median_of(theirs, rounds);
    printf("%5u  %-26s %9.*f %9.*f %8.1f\n", nodes, c->name, digits, a, digits, b,
           c->run == make_pairs ? a / b : b / a);
    fflush(stdout);
}

/* Overwrites one block, which is the cheapest forced write. */
static void print_disk_limit(void)
{
    struct world *w = world_new(&(struct world_options){.name = "bench-locks"});
    char path[WORLD_PATH_SIZE];
    double began_ms = exact_ms();
    unsigned writes = 0;
    int fd;

    snprintf(path, sizeof path, "%s/forced", world_dir(w));
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        world_fail(w, "cannot create %s", path);
    for (; exact_ms() - began_ms < trial.ms; writes++)
        if (pwrite(fd, &writes, sizeof writes, 0) < 0 || fdatasync(fd) != 0)
            world_fail(w, "cannot write %s", path);
    printf("the disk alone: %.0f pairs of forced writes a second\n",
           writes * 1e3 / 2 / (exact_ms() - began_ms));
    close(fd);
    world_free(w, false);
}

static void open_both(unsigned nodes)
{
    struct deployment d;
    unsigned port;

    deployment_open(&d, &(struct deployment_options){.name = "bench-locks", .nodes = nodes});
    world = d.world;
    port = etcd_start(world, nodes);
    for (unsigned i = 0; i < THREADS; i++) {
        etcd_lock_connect(&contenders[i].etcd, world, port, (uint8_t)(i + 1));
        contenders[i].client = deployment_client(&d, NULL);
    }
}

static void close_both(void)
{
    for (unsigned i = 0; i < THREADS; i++) {
        fclose(contenders[i].etcd.in);
        tx_client_close(contenders[i].client);
    }
    world_free(world, false);
}

int main(int argc, char **argv)
{
    size_t rounds = argc > 1 ? strtoul(argv[1], NULL, 10) : 3;

    trial.ms = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 500;
    if (rounds == 0 || rounds > ROUND_LIMIT || trial.ms == 0) {
        fprintf(stderr, "usage: bench_locks [ROUNDS [MS]], with 1 to %d rounds\n", ROUND_LIMIT);
        return 2;
    }
    print_disk_limit();
    printf("%5s  %-26s %9s %9s %8s\n", "nodes", "", "Assent", "etcd", "speed-up");
    for (unsigned nodes = 1; nodes <= 3; nodes += 2) {
        open_both(nodes);
        for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
            print_case(nodes, &cases[i], rounds);
        close_both();
    }
    return 0;
}
