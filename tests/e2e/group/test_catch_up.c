/* test_catch_up: in a group of three with a short log, lagging nodes catch up from a snapshot, and a new node
 * loses its data while it joins. Disk use stays bounded however long the load runs. */
#include <cjson/cJSON.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/load/decisions.h"

enum {
    NODES = 3,
    MANY = 200000, /* decisions; untruncated, their log would be twice DISK_LIMIT */
    SOME = 4000,   /* more decisions than the log keeps */
    OUTSTANDING = 128,
    SEGMENT = 2 << 20,
    /* Allows for current and spare segments, one that a snapshot is about to release, and small files. */
    DISK_LIMIT = 6 * SEGMENT,
};

static void decide(uint64_t count)
{
    struct decisions_options options = {
        .coordinators = world_coordinators(kit.world), .outstanding = OUTSTANDING, .count = count};
    struct tx_error e;
    uint64_t done;

    if (decisions_run(&options, &done, &e) != TX_OK)
        fail_msg("after %llu decisions: %s", (unsigned long long)done, e.msg);
    assert_int_equal(done, count);
}

static double status_number(const char *object, const char *name)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), NULL);
    double n = cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(status, object), name));

    cJSON_Delete(status);
    return n;
}

/* Disk */

static void *decide_many(void *arg)
{
    int *over = arg;

    decide(MANY);
    __atomic_store_n(over, 1, __ATOMIC_RELEASE);
    return NULL;
}

KIT(.nodes = NODES, .coordinator_flags = WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "64k"),
    .watched = true);

TEST(test_disk_use_is_bounded)
{
    size_t bytes, most[NODES + 1] = {0};
    pthread_t thread;
    int over = 0;

    assert_int_equal(pthread_create(&thread, NULL, decide_many, &over), 0);
    while (!__atomic_load_n(&over, __ATOMIC_ACQUIRE)) {
        for (unsigned id = 1; id <= NODES; id++) {
            bytes = world_node_bytes(kit.world, id);
            most[id] = bytes > most[id] ? bytes : most[id];
        }
        world_sleep_ms(5);
    }
    pthread_join(thread, NULL);
    (void)kit_await_group(&kit);
    printf("# most bytes on disk in %d decisions: %zu, %zu, %zu; snapshots: %.0f\n", MANY, most[1], most[2],
           most[3], status_number("log", "snapshots"));
    for (unsigned id = 1; id <= NODES; id++)
        assert_true(most[id] <= DISK_LIMIT);
    /* Without truncation, the log alone would have exceeded the limit. */
    assert_true(status_number("log", "snapshots") * (64 << 10) > (int)DISK_LIMIT);
}

/* A node that needs entries which the log has dropped */

static void fall_behind(unsigned id)
{
    world_process_kill(kit.node[id]);
    kit_load_drain(&kit);
    decide(SOME);
}

TEST(test_away_for_long)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;

    kit_load_begin(&kit, KIT_MIXED);
    fall_behind(id);
    world_process_start_ready(kit.node[id], NULL);
    world_process_await(kit.node[id], "event=snapshot_install", KIT_SETTLE_MS);
    (void)kit_await_group(&kit);
    kit_make_leader(&kit, id);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_load_end(&kit);
}

/* The leader's snapshot does not fit on the disk, so the node exits after each start until there is room. */
TEST(test_disk_full_of_a_snapshot_from_the_leader)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;

    kit_load_begin(&kit, KIT_DIRECT);
    fall_behind(id);
    world_process_fault(kit.node[id], (struct world_fault){WORLD_WRITE, "/snapshot", ENOSPC});
    for (int i = 0; i < 2; i++) {
        world_process_start(kit.node[id], NULL);
        assert_int_equal(world_process_wait(kit.node[id], KIT_SETTLE_MS), 1);
        assert_true(world_process_logged(kit.node[id], "snapshot from the leader: snapshot.tmp: No space"));
        assert_true(world_process_logged(kit.node[id], "make room, then start this node again"));
    }
    world_process_fault(kit.node[id], (struct world_fault){0});
    world_process_start_ready(kit.node[id], NULL);
    world_process_await(kit.node[id], "event=snapshot_install", KIT_SETTLE_MS);
    (void)kit_await_group(&kit);
    kit_load_end(&kit);
}

/* A new node that loses its data before it votes */

static void restart_empty(unsigned id)
{
    world_process_kill(kit.node[id]);
    world_node_wipe(kit.world, id);
    world_process_start(kit.node[id], NULL);
}

/* Starts `txadmin node add` in the background. */
static struct world_process *start_adding(unsigned id)
{
    char program[WORLD_PATH_SIZE], number[16];
    struct world_process *p;

    snprintf(number, sizeof number, "%u", id);
    p = world_process_new(kit.world, "adding",
                          WORLD_ARGS(world_program(kit.world, "txadmin", program), "node", "add", number,
                                     world_node_peer(kit.world, id)));
    world_process_start(p, NULL);
    return p;
}

/* Removes the node and starts it again, after so many decisions that it will need a snapshot to join. */
static void begin_newcomer(unsigned id)
{
    kit_make_leader(&kit, id % NODES + 1);
    kit_remove_node(&kit, id);
    decide(SOME);
    world_process_start(kit.node[id], NULL);
    world_process_await(kit.node[id], "event=waiting", KIT_SETTLE_MS);
}

static void assert_added(struct world_process *adding)
{
    int code = world_process_wait(adding, 2 * KIT_SETTLE_MS);

    if (code != 0)
        fail_msg("node add: exit code %d: %s", code, world_process_output(adding));
    (void)kit_await_group(&kit);
}

/* Returns whether the group accepts a node that was started without data. */
static bool is_taken_in(unsigned id)
{
    uint64_t end = world_now_ms() + KIT_SETTLE_MS;

    while (world_process_running(kit.node[id]) && !world_process_logged(kit.node[id], "event=ready") &&
           world_now_ms() < end)
        world_sleep_ms(20);
    return world_process_running(kit.node[id]);
}

/* The node dies at its first log entry, after acknowledging the snapshot, and comes back empty. The running
 * `node add` then completes. If the snapshot alone brought the node up to date, it is already a voter, and the
 * group refuses it. */
TEST(test_newcomer_is_wiped_while_it_is_added)
{
    struct world_process *adding;

    kit_load_begin(&kit, KIT_DIRECT);
    begin_newcomer(NODES);
    world_process_fault(kit.node[NODES], (struct world_fault){WORLD_WRITE, "/log-00000002", EIO});
    adding = start_adding(NODES);
    assert_int_equal(world_process_wait(kit.node[NODES], KIT_SETTLE_MS), 1);
    world_process_fault(kit.node[NODES], (struct world_fault){0});
    restart_empty(NODES);
    if (!is_taken_in(NODES)) {
        assert_int_equal(world_process_wait(adding, KIT_SETTLE_MS), 0);
        kit_remove_node(&kit, NODES);
        kit_add_node(&kit, NODES);
    } else {
        assert_added(adding);
    }
    kit_load_end(&kit);
}

static bool is_listed(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("node", "list"));
    bool found = strstr(o.text, arg) != NULL;

    world_output_release(&o);
    return found;
}

/* The leader dies before the new node has caught up. The node stays a non-voting member until `node add` runs
 * again, which works even if the node has lost its data. */
TEST(test_newcomer_is_left_without_a_vote)
{
    struct world_process *adding;

    begin_newcomer(NODES);
    world_process_signal(kit.node[NODES], SIGSTOP);
    adding = start_adding(NODES);
    assert_true(world_wait(KIT_SETTLE_MS, is_listed, "catching up"));
    world_process_kill(kit.node[1]);
    world_process_kill(adding);
    world_process_start_ready(kit.node[1], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, is_listed, "leader"));
    assert_true(is_listed("catching up"));
    restart_empty(NODES);
    adding = start_adding(NODES);
    assert_added(adding);
}

/* The group */
