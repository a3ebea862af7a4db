/* test_storm: many clients return at once to a node with a tight CPU limit. */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

enum {
    CROWD = 200,
    PERIOD_MS = 100,
    ORDERLY_PERIODS = 80, /* under the limit, the crowd would need so many periods to connect one by one */
    STORM_MS = 20000,
    PATIENCE_MS = 120000,
};

static atomic_bool is_limited;
static pthread_t limiter;
static int node_pid;
static int64_t quota_ns;

/* Opens idle clients. */
static int run_crowd(int argc, char **argv)
{
    static tx_client *clients[CROWD];
    const struct tx_client_options options = {.connect_timeout_ms = PATIENCE_MS};
    struct rlimit files;

    (void)argc, (void)argv;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 ||
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max}) != 0)
        return 1;
    for (size_t i = 0; i < CROWD; i++) {
        if (tx_client_open(&clients[i], &options, NULL) != TX_OK)
            return 1;
    }
    world_client_report("open");
    return pause();
}

CLIENT("crowd", run_crowd);

static int64_t read_cpu_ns(int pid)
{
    struct timespec t = {0};
    clockid_t clock;

    if (clock_getcpuclockid(pid, &clock) == 0)
        (void)clock_gettime(clock, &t);
    return t.tv_sec * 1000000000 + t.tv_nsec;
}

/* Enforces the quota with signals, because a cgroup would need root. */
static void *limit_node(void *arg)
{
    int64_t allowed_ns = read_cpu_ns(node_pid);

    while (is_limited) {
        allowed_ns = MIN(allowed_ns, read_cpu_ns(node_pid)) + quota_ns;
        for (uint64_t end_ms = world_now_ms() + PERIOD_MS; world_now_ms() < end_ms; usleep(500))
            kill(node_pid, read_cpu_ns(node_pid) < allowed_ns ? SIGCONT : SIGSTOP);
    }
    kill(node_pid, SIGCONT);
    return arg;
}

FIXTURE(lift_limit)
{
    if (atomic_exchange(&is_limited, false))
        pthread_join(limiter, NULL);
}

/* Returns the length of the kernel's queue at a listening address. */
static int read_backlog(const char *address)
{
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/ss", "-Hltn", "sport", "=", strrchr(address, ':')));
    int backlog = 0;

    assert_int_equal(sscanf(o.text, "LISTEN %*d %d", &backlog), 1);
    world_output_release(&o);
    return backlog;
}

static tx_client *open_patiently(void)
{
    return kit_open_client(kit.world, (struct tx_client_options){.connect_timeout_ms = PATIENCE_MS,
                                                                 .commit_timeout_ms = PATIENCE_MS});
}

/* Restarts the node under its limit, and lets the whole crowd return at once. */
static bool storm_swamps(struct world_process *node, struct world_process *crowd)
{
    world_process_signal(crowd, SIGSTOP);
    world_process_kill(node);
    world_process_start_ready(node, NULL);
    (void)kit_await_group(&kit);
    node_pid = world_process_pid(node);
    is_limited = true;
    assert_int_equal(pthread_create(&limiter, NULL, limit_node, NULL), 0);
    world_process_signal(crowd, SIGCONT);
    for (uint64_t end_ms = world_now_ms() + STORM_MS; world_now_ms() < end_ms; world_sleep_ms(PERIOD_MS)) {
        if (world_process_logged(node, "event=swamped"))
            return true;
    }
    return false;
}

KIT(.nodes = 1);

TEST(test_a_swamped_node_admits_a_late_program, .tear_down = lift_limit)
{
    const char *address = world_node_address(kit.world, 1);
    struct world_process *node = kit.node[1], *crowd;
    int64_t before_ns = read_cpu_ns(world_process_pid(node));
    int usual_backlog = read_backlog(address);
    char line[WORLD_LINE_SIZE];
    tx_client *client;

    crowd = world_client_start(kit.world, "crowd", NULL, WORLD_ARGS("crowd"));
    assert_true(world_client_hear(crowd, line, PATIENCE_MS));
    assert_false(world_process_logged(node, "event=swamped"));
    quota_ns = (read_cpu_ns(world_process_pid(node)) - before_ns) / ORDERLY_PERIODS;

    /* A busy machine inflates that measurement, so tighten the limit if the node copes. */
    UNTIL (storm_swamps(node, crowd), PATIENCE_MS) {
        lift_limit(state);
        quota_ns /= 2;
    }
    UNTIL (read_backlog(address) < usual_backlog, PATIENCE_MS)
        world_sleep_ms(PERIOD_MS);
    assert_int_equal(read_backlog(world_node_peer(kit.world, 1)), usual_backlog);
    client = open_patiently();
    kit_transfer(&kit, client);
    tx_client_close(client);

    world_process_kill(crowd);
    lift_limit(state);
    UNTIL (read_backlog(address) == usual_backlog, PATIENCE_MS) {
        tx_client_close(open_patiently());
        world_sleep_ms(5 * PERIOD_MS);
    }
    kit_assert_sound(&kit);
}
