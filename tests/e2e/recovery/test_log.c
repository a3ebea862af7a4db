/* test_log: how a coordinator checks its decision log when it starts. It cuts off a torn tail. For any other
 * damage it refuses to start, and names the remedy. The unit tests cover every record boundary. */
#include <errno.h>
#include <glob.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/load/decisions.h"

enum {
    SESSIONS = 20,
    SNAPSHOT_SESSIONS = 1920,
    THREADS = 16,
    FINISHED = 100000, /* transactions */
    FINISHED_BYTES = 16 << 20,
    OUTSTANDING = 64,
};

FIXTURE(open_group)
{
    struct world_options options = {.name = "log", .fail = kit_fail};

    kit.world = world_new(&options);
    kit.coordinator = world_coordinator_new(kit.world, "coordinator",
                                            WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "64k"));
}

/* Helpers */

static const char *in_data(const char *name, char out[2 * WORLD_PATH_SIZE])
{
    snprintf(out, 2 * WORLD_PATH_SIZE, "%s/coordinator.data/%s", world_dir(kit.world), name);
    return out;
}

/* Each test begins with an empty data directory. */
FIXTURE(set_up)
{
    char pattern[2 * WORLD_PATH_SIZE];
    glob_t files;

    world_process_kill(kit.coordinator);
    if (glob(in_data("*", pattern), 0, NULL, &files) == 0) {
        for (size_t i = 0; i < files.gl_pathc; i++)
            assert_int_equal(unlink(files.gl_pathv[i]), 0);
        globfree(&files);
    }
}

static void *open_and_close(void *n)
{
    for (int i = *(int *)n; i > 0; i--)
        tx_client_close(kit_client(&kit));
    return NULL;
}

/* Opens and closes sessions to fill the log. Uses several threads if `n` is large. */
static void open_sessions(int n)
{
    pthread_t threads[THREADS];
    int each = n / THREADS;

    if (n < 10 * THREADS) {
        open_and_close(&n);
        return;
    }
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, open_and_close, &each), 0);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
}

static void run_and_kill(int sessions)
{
    world_process_start_ready(kit.coordinator, NULL);
    open_sessions(sessions);
    world_process_kill(kit.coordinator);
}

/* Opens a session and returns its number, which is higher than all earlier ones. */
static unsigned long newest_session(void)
{
    tx_client *client = kit_client(&kit);
    unsigned long session = 0;
    struct tx_error e;
    txn *t;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    assert_int_equal(sscanf(txn_id(t), "%*[^-]-%lu", &session), 1);
    txn_free(t);
    tx_client_close(client);
    return session;
}

/* Returns the offset of the file's last nonzero byte. */
static long last_byte(const char *name)
{
    char path[2 * WORLD_PATH_SIZE];
    FILE *f = fopen(in_data(name, path), "r");
    long last = -1;
    int c;

    assert_non_null(f);
    for (long at = 0; (c = fgetc(f)) != EOF; at++) {
        if (c != 0)
            last = at;
    }
    fclose(f);
    return last;
}

static void flip(const char *name, long at)
{
    char path[2 * WORLD_PATH_SIZE];
    FILE *f = fopen(in_data(name, path), "r+");
    int c;

    assert_non_null(f);
    assert_int_equal(fseek(f, at, SEEK_SET), 0);
    c = fgetc(f);
    assert_int_equal(fseek(f, at, SEEK_SET), 0);
    fputc(c ^ 0x40, f);
    fclose(f);
}

static void remove_file(const char *name)
{
    char path[2 * WORLD_PATH_SIZE];

    assert_int_equal(unlink(in_data(name, path)), 0);
}

/* Expects the coordinator to refuse to start, naming this file and the remedy. */
static void assert_refuses(const char *file)
{
    world_process_start(kit.coordinator, NULL);
    assert_int_equal(world_process_wait(kit.coordinator, 20000), 1);
    assert_true(world_process_logged(kit.coordinator, file));
    assert_true(world_process_logged(kit.coordinator, "restore a txadmin backup, never a copy"));
    assert_false(world_process_logged(kit.coordinator, "event=ready"));
}

SUITE(.open = open_group, .set_up = set_up);

/* Tests */

TEST(test_nothing_is_lost_by_kill)
{
    unsigned long first, second;

    run_and_kill(SESSIONS);
    world_process_start_ready(kit.coordinator, NULL);
    first = newest_session();
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    second = newest_session();
    assert_true(first > SESSIONS);
    assert_true(second > first);
}

TEST(test_nothing_is_lost_by_a_stop)
{
    world_process_start_ready(kit.coordinator, NULL);
    open_sessions(SESSIONS);
    assert_int_equal(world_process_stop(kit.coordinator), 0);
    world_process_start_ready(kit.coordinator, NULL);
    assert_true(newest_session() > SESSIONS);
    assert_int_equal(world_process_stop(kit.coordinator), 0);
}

TEST(test_torn_tail_is_cut)
{
    run_and_kill(SESSIONS);
    flip("log-00000001", last_byte("log-00000001"));
    world_process_start_ready(kit.coordinator, NULL);
    assert_true(world_process_logged(kit.coordinator, "event=log_tail_cut"));
    assert_true(newest_session() > SESSIONS - 2);
    /* The next start finds nothing more to cut. */
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    assert_false(world_process_logged(kit.coordinator, "event=log_tail_cut"));
}

TEST(test_damage_in_the_middle)
{
    run_and_kill(SESSIONS);
    flip("log-00000001", 4096 + (last_byte("log-00000001") - 4096) / 2);
    assert_refuses("log-00000001");
    assert_refuses("log-00000001"); /* a second start fails too */
}

TEST(test_damage_in_a_header)
{
    run_and_kill(SESSIONS);
    flip("log-00000001", 3);
    assert_refuses("log-00000001");
}

TEST(test_tail_that_a_clean_stop_left)
{
    world_process_start_ready(kit.coordinator, NULL);
    open_sessions(SESSIONS);
    assert_int_equal(world_process_stop(kit.coordinator), 0);
    flip("log-00000001", last_byte("log-00000001"));
    assert_refuses("log-00000001");
}

TEST(test_missing_log_file)
{
    run_and_kill(SESSIONS);
    remove_file("log-00000001");
    assert_refuses("log-00000001");
}

TEST(test_damaged_metadata)
{
    run_and_kill(SESSIONS);
    flip("meta", 20);
    assert_refuses("meta");
}

/* Copies the snapshot's file name to `out`. */
static void find_snapshot(char out[64])
{
    char pattern[2 * WORLD_PATH_SIZE];
    glob_t files;

    assert_int_equal(glob(in_data("snapshot-*", pattern), 0, NULL, &files), 0);
    snprintf(out, 64, "%s", strrchr(files.gl_pathv[files.gl_pathc - 1], '/') + 1);
    globfree(&files);
}

TEST(test_snapshot_takes_the_place_of_the_log)
{
    char name[64];
    long middle;

    run_and_kill(SNAPSHOT_SESSIONS);
    find_snapshot(name);
    world_process_start_ready(kit.coordinator, NULL);
    assert_true(newest_session() > SNAPSHOT_SESSIONS);
    world_process_kill(kit.coordinator);
    find_snapshot(name);
    middle = last_byte(name) / 2;
    flip(name, middle);
    assert_refuses(name);
    flip(name, middle);
    world_process_start_ready(kit.coordinator, NULL);
    world_process_kill(kit.coordinator);
    find_snapshot(name);
    remove_file(name);
    assert_refuses(name);
}

/* Returns the total size of the files in the data directory. */
/* Leaves out the history, which has its own limits. */
static size_t bytes_of_data(void)
{
    char pattern[2 * WORLD_PATH_SIZE];
    struct stat st;
    size_t sum = 0;
    glob_t files;

    assert_int_equal(glob(in_data("*", pattern), 0, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++)
        sum += strstr(files.gl_pathv[i], "/history-") == NULL && stat(files.gl_pathv[i], &st) == 0
                   ? (size_t)st.st_size
                   : 0;
    globfree(&files);
    return sum;
}

static void decide(uint64_t count)
{
    struct decisions_options options = {
        .coordinators = world_coordinators(kit.world), .outstanding = OUTSTANDING, .count = count};
    uint64_t done;
    struct tx_error e;

    if (decisions_run(&options, &done, &e) != TX_OK || done != count)
        fail_msg("%llu of %llu: %s", (unsigned long long)done, (unsigned long long)count, e.msg);
}

/* Finished transactions use neither memory nor the log's disk, however many there were. */
TEST(test_finished_transactions_take_no_room)
{
    struct tx_error e;
    long peak_kib;
    size_t bytes;

    world_process_start_ready(kit.coordinator, NULL);
    assert_int_equal(decisions_register(kit.world, &e), TX_OK);
    decide(FINISHED / 5);
    peak_kib = world_process_peak_kib(kit.coordinator);
    decide(FINISHED);
    bytes = bytes_of_data();
    printf("# %ld KiB, then %ld KiB; %zu KiB on the disk\n", peak_kib, world_process_peak_kib(kit.coordinator),
           bytes >> 10);
#ifndef __SANITIZE_ADDRESS__ /* AddressSanitizer holds on to freed memory */
    assert_true(world_process_peak_kib(kit.coordinator) < peak_kib + peak_kib / 2); /* 25 bytes a transaction */
#endif
    assert_true(bytes < FINISHED_BYTES);
    world_process_kill(kit.coordinator);
}
