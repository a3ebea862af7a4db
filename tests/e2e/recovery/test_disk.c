/* test_disk: a node's disk fills up or fails in a group of three. The node logs the file, the error and the
 * remedy, and exits with 1. The others go on, and no client sees an error. While the fault lasts, each start
 * fails with one line. Afterwards the node starts, catches up and votes.
 *
 * Each node's data directory is a separate file system in memory. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum {
    NODES = 3,
    DISK_BYTES = 32 << 20,
};

/* What all faults have in common */

static unsigned pick(bool leader)
{
    unsigned id = kit_await_group(&kit);

    return leader ? id : id % NODES + 1;
}

static size_t count_lines(const char *text)
{
    size_t n = 0;

    for (; *text != '\0'; text++)
        n += *text == '\n';
    return n;
}

static void assert_said(const struct world_process *p, const char *file, const char *error, const char *remedy)
{
    char *log = world_process_output(p);

    if (strstr(log, file) == NULL || strstr(log, error) == NULL || strstr(log, remedy) == NULL)
        fail_msg("not said: \"%s\", \"%s\" and \"%s\":\n%s", file, error, remedy, log);
    free(log);
}

/* Expects the node to exit with this message, while the others keep committing. */
static void assert_stops(unsigned id, const char *file, const char *error, const char *remedy)
{
    assert_int_equal(world_process_wait(kit.node[id], KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(kit.node[id], "event=fatal"));
    assert_said(kit.node[id], file, error, remedy);
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
}

/* Restarts the node while the fault lasts, as a supervisor would. It must exit with one line of output. */
static void assert_start_fails(unsigned id, const char *error, const char *remedy)
{
    char *log;

    world_process_start(kit.node[id], NULL);
    assert_int_equal(world_process_wait(kit.node[id], KIT_SETTLE_MS), 1);
    assert_said(kit.node[id], "txcoordd: ", error, remedy);
    log = world_process_output(kit.node[id]);
    if (count_lines(log) != 1)
        fail_msg("more than one line: %s", log);
    free(log);
}

/* Restarts the node, and proves that it votes: commits continue while another node is down. */
static void assert_comes_back(unsigned id)
{
    unsigned other;

    world_process_start_ready(kit.node[id], NULL);
    other = kit_await_group(&kit);
    if (other == id)
        other = id % NODES + 1;
    world_process_kill(kit.node[other]);
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_process_start_ready(kit.node[other], NULL);
    (void)kit_await_group(&kit);
    kit_load_end(&kit);
}

/* The disk is full */

static const char no_space[] = "No space left on device", make_room[] = "make room, then start this node again";

static void fill_disk(bool leader)
{
    unsigned id = pick(leader);

    kit_load_begin(&kit, KIT_MIXED);
    /* Also fill the space that the history gives up. */
    UNTIL (!world_process_running(kit.node[id]), KIT_SETTLE_MS) {
        world_node_disk_fill(kit.world, id, 0);
        world_sleep_ms(1500);
    }
    assert_stops(id, "", no_space, make_room);
    world_node_disk_fill(kit.world, id, 0);
    assert_start_fails(id, no_space, make_room);
    world_node_disk_free(kit.world, id);
    assert_comes_back(id);
}

KIT(.nodes = NODES, .coordinator_flags = WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "64k"),
    .disk_bytes = DISK_BYTES, .watched = true);

TEST(test_disk_full_on_a_follower)
{
    fill_disk(false);
}

TEST(test_disk_full_on_the_leader)
{
    fill_disk(true);
}

/* The disk fails */

static void fail_calls(unsigned id, struct world_fault fault, const char *file, const char *remedy)
{
    kit_load_begin(&kit, KIT_MIXED);
    world_process_fault(kit.node[id], fault);
    assert_stops(id, file, strerror(fault.error), remedy);
    world_process_fault(kit.node[id], (struct world_fault){0});
    assert_comes_back(id);
}

static const char look[] = "look at the disk and the kernel's log";

TEST(test_forced_write_fails_on_a_follower)
{
    fail_calls(pick(false), (struct world_fault){WORLD_SYNC, "/log-", EIO}, "log-0", look);
}

TEST(test_forced_write_fails_on_the_leader)
{
    fail_calls(pick(true), (struct world_fault){WORLD_SYNC, "/log-", EIO}, "log-0", look);
}

TEST(test_write_fails_on_the_leader)
{
    fail_calls(pick(true), (struct world_fault){WORLD_WRITE, "/log-", EIO}, "log-0", look);
}

TEST(test_disk_full_in_a_snapshot)
{
    fail_calls(pick(false), (struct world_fault){WORLD_WRITE, "/snapshot", ENOSPC}, "snapshot", make_room);
    fail_calls(pick(true), (struct world_fault){WORLD_WRITE, "/snapshot", ENOSPC}, "snapshot", make_room);
}

/* Every write and sync fails, even after a restart. */
TEST(test_broken_disk)
{
    unsigned id = pick(false);

    kit_load_begin(&kit, KIT_DIRECT);
    world_process_fault(kit.node[id], (struct world_fault){WORLD_WRITE | WORLD_SYNC, "/", EIO});
    assert_stops(id, "", strerror(EIO), look); /* the file may be the log or a snapshot */
    assert_start_fails(id, strerror(EIO), look);
    assert_start_fails(id, strerror(EIO), look);
    world_process_fault(kit.node[id], (struct world_fault){0});
    assert_comes_back(id);
}

/* Limits of the process */

/* Starts a separate coordinator after running the `ulimit` commands in `limits`. It is insecure, so that it
 * creates its log at once. */
static struct world_process *start_limited(const char *name, const char *limits)
{
    char program[WORLD_PATH_SIZE], data[WORLD_PATH_SIZE + 32], listen[64], script[128];
    struct world_process *p;

    snprintf(script, sizeof script, "%s && exec \"$@\"", limits);
    snprintf(data, sizeof data, "%s/%s.data", world_dir(kit.world), name);
    snprintf(listen, sizeof listen, "tcp://127.0.0.1:%u", world_port(kit.world));
    p = world_process_new(kit.world, name,
                          WORLD_ARGS("/bin/sh", "-c", script, "sh",
                                     world_program(kit.world, "txcoordd", program), "--config", "/dev/null",
                                     "--data_dir", data, "--listen", listen, "--insecure=true"));
    world_process_start(p, NULL);
    return p;
}

static void assert_refuses_limit(struct world_process *p, const char *error, const char *remedy)
{
    char *log;

    assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), 1);
    assert_said(p, "txcoordd: ", error, remedy);
    log = world_process_output(p);
    assert_int_equal(count_lines(log), 1 + world_process_count_logged(p, "event=insecure"));
    free(log);
}

static unsigned long open_files_limit(struct world_process *p)
{
    char path[64], line[256];
    unsigned long soft = 0;
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/limits", world_process_pid(p));
    f = fopen(path, "r");
    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL)
        sscanf(line, "Max open files %lu", &soft);
    fclose(f);
    return soft;
}

/* Each connection needs a descriptor. The coordinator raises its soft limit to the hard limit, and refuses to
 * start if that is too low. */
TEST(test_open_files)
{
    struct world_process *p;

    assert_refuses_limit(start_limited("few_files", "ulimit -n 40"), "limit of open files", "LimitNOFILE");
    p = start_limited("more_files", "ulimit -Sn 40 && ulimit -Hn 400");
    world_process_await_ready(p);
    assert_int_equal(open_files_limit(p), 400);
    assert_int_equal(world_process_stop(p), 0);
}

/* A node that runs out of descriptors stops when its log cannot open the next file. */
static void use_up_files(bool leader)
{
    unsigned id = pick(leader);

    kit_load_begin(&kit, KIT_MIXED);
    world_process_limit_files(kit.node[id], 3);
    assert_stops(id, "", strerror(EMFILE), "LimitNOFILE");
    assert_comes_back(id);
}

TEST(test_no_descriptor_on_a_follower)
{
    use_up_files(false);
}

TEST(test_no_descriptor_on_the_leader)
{
    use_up_files(true);
}

/* The coordinator must exit with a message rather than die of SIGXFSZ. */
TEST(test_file_size_limit)
{
    struct world_process *p = start_limited("small_files", "ulimit -f 100");

    assert_refuses_limit(p, strerror(EFBIG), "LimitFSIZE");
}

/* The group */

ON_START(enter_namespace)
{
    world_private_mounts();
}
