/* test_daily_backup: the backups that the nodes take by themselves, and what doctor and the metrics report.
 * Node 1 has the directory `named`, node 2 the one beside its data, and node 3 the environment's. The tests
 * build on each other. */
#include <cjson/cJSON.h>
#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "coordinator/ledger/backup.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/until.h"
#include "tests/lib/world/monitored.h"

#define DOCTOR WORLD_ARGS("doctor")
#define FAILING "assent_backup_failing"
#define SUCCESS "event=backup "

enum { DONE, PATIENCE_MS = 30000, DAY_S = 86400 };

static const char *const directories[] = {NULL, "named", "node_2.data.backups", "from_variable"};
static struct monitored node[4];

static const char *in_world(const char *name, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%s/%s", world_dir(kit.world), name);
    return out;
}

/* Runs the commands in the world's directory, and returns whether they succeed. */
static bool succeeds(const char *commands)
{
    struct world_output o = world_run(
        kit.world, WORLD_ARGS("/bin/sh", "-ec", "cd \"$0\"; eval \"$1\"", world_dir(kit.world), commands));

    world_output_release(&o);
    return o.code == 0;
}

/* Returns the log index of the node's newest backup, or 0. */
static uint64_t read_index(unsigned id)
{
    char path[2 * WORLD_PATH_SIZE];
    struct tx_error e;
    struct backup b;
    uint64_t index;

    snprintf(path, sizeof path, "%s/%s/assent.backup", world_dir(kit.world), directories[id]);
    index = backup_load(&b, path, &e) == TX_OK ? b.index : 0;
    backup_release(&b);
    return index;
}

/* Changes the ledger, and returns an index at which it has that change. */
static uint64_t add_resource(const char *name)
{
    char path[WORLD_PATH_SIZE];
    uint64_t index;
    cJSON *answer;

    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", name, "jms"), DONE, "");
    answer = world_admin_json(kit.world, WORLD_ARGS("backup", in_world(name, path)), NULL);
    index = (uint64_t)cJSON_GetNumberValue(cJSON_GetObjectItem(answer, "index"));
    cJSON_Delete(answer);
    assert_true(index > 0);
    return index;
}

FIXTURE(open_world)
{
    char path[WORLD_PATH_SIZE];

    kit.world = world_new(&(struct world_options){.name = "daily-backup", .no_fsync = true, .fail = kit_fail});
    for (unsigned id = 1; id <= 3; id++) {
        /* Node 1 gets the variable too, because the setting must override it. */
        setenv("ASSENT_BACKUP_DIR", id == 2 ? "" : in_world(directories[3], path), 1);
        monitored_init(&node[id], kit.world);
        node[id].process = world_node_new(kit.world, id, true,
                                          WORLD_ARGS(MONITORED_FLAGS(&node[id]), "--daily_backup=on",
                                                     id == 1 ? "--backup_dir" : NULL, in_world("named", path)));
        (id == 1 ? world_node_begin : world_node_add)(kit.world, node[id].process, id);
    }
}

SUITE(.open = open_world);

TEST(test_each_node_backs_up_at_its_start)
{
    for (unsigned id = 1; id <= 3; id++) {
        monitored_await_value(&node[id], "assent_backup_time_seconds", (double)time(NULL) - 3600, INFINITY);
        assert_true(read_index(id) > 0);
    }
    assert_true(succeeds(
        "test \"$(stat -c %a named named/assent.backup named/daily-*.backup | uniq | xargs)\" = '700 600'"));
    kit_await_admin(&kit, DOCTOR, DONE, " UTC, node 3: 2");
}

TEST(test_a_new_resource_reaches_every_backup)
{
    uint64_t index = add_resource("first");

    for (unsigned id = 1; id <= 3; id++)
        UNTIL (read_index(id) >= index, PATIENCE_MS)
            poll(NULL, 0, 20);
}

TEST(test_a_failure_of_one_follower_shows_until_it_is_corrected)
{
    unsigned id = world_group_leader(kit.world, 3) % 3 + 1;
    char text[200];

    snprintf(text, sizeof text, "mv %1$s away; touch %1$s", directories[id]);
    assert_true(succeeds(text));
    add_resource("second");
    snprintf(text, sizeof text, "  warning  backups                   node %u cannot take its backup: ", id);
    kit_await_admin(&kit, DOCTOR, DONE, text);
    kit_assert_admin(&kit, DOCTOR, DONE, "Not a directory");
    assert_true(monitored_value(&node[id], FAILING) == 1);
    assert_true(monitored_value(&node[id % 3 + 1], FAILING) == 0);
    assert_true(world_process_logged(node[id].process, "event=backup_failed"));
    snprintf(text, sizeof text, "rm %1$s; mv away %1$s", directories[id]);
    assert_true(succeeds(text));
    monitored_await_value(&node[id], FAILING, 0, 0);
}

TEST(test_a_node_backs_up_only_after_it_has_caught_up)
{
    uint64_t index;
    char *log;

    world_process_stop(node[3].process);
    UNTIL (world_group_leader(kit.world, 2) != 0, PATIENCE_MS)
        poll(NULL, 0, 20);
    index = add_resource("third");
    world_process_stop(node[1].process);
    world_process_stop(node[2].process);
    world_process_start(node[3].process, NULL);
    monitored_await(&node[3], "/metrics", FAILING);
    poll(NULL, 0, 1000); /* gives the lone node time for the mistake */
    assert_false(world_process_logged(node[3].process, "event=backup"));
    world_process_start(node[1].process, NULL);
    world_process_await(node[3].process, SUCCESS, PATIENCE_MS);
    log = world_process_output(node[3].process);
    assert_true(strtoull(strstr(strstr(log, SUCCESS), "index=") + strlen("index="), NULL, 10) >= index);
    free(log);
    world_process_stop(node[3].process);
}

/* Opening a FIFO blocks like a hung mount. */
TEST(test_a_hung_directory_delays_neither_the_log_nor_the_exit)
{
    assert_true(succeeds("rm from_variable/assent.backup; mkfifo from_variable/assent.backup"));
    world_process_start_ready(node[3].process, NULL);
    UNTIL (succeeds("test -e from_variable/assent.backup.part"), PATIENCE_MS)
        poll(NULL, 0, 20);
    add_resource("fourth"); /* node 2 is down, so this needs node 3 */
    assert_int_equal(world_process_stop(node[3].process), 0);
    world_process_stop(node[1].process);
}

TEST(test_a_restore_changes_no_file_until_it_is_confirmed)
{
    char path[WORLD_PATH_SIZE];

    assert_true(succeeds("cp named/assent.backup before; cksum named/* >sums"));
    world_node_restore(kit.world, node[1].process, 1, in_world("first", path));
    poll(NULL, 0, 1000); /* gives the node time for the mistake */
    assert_true(succeeds("cksum named/* | diff sums -"));
    assert_true(monitored_value(&node[1], FAILING) == 0);
    kit_await_admin(&kit, DOCTOR, DONE, "node 1: none until the restore is confirmed");
}

TEST(test_a_confirmed_restore_keeps_the_backup_from_before_it)
{
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), DONE, "Confirmed");
    world_process_await(node[1].process, SUCCESS, PATIENCE_MS);
    assert_true(
        succeeds("cd named; cmp ../before assent.backup.before-restore-1; ! cmp ../before assent.backup"));
    assert_true(succeeds("test ! -e named/assent.backup.before-restore-2"));
}

/* Starts the node in a time zone in which the day ends after a few seconds. If the day ends before the first
 * backup, the test tries again with a longer day. */
TEST(test_a_new_day_brings_a_new_file)
{
    for (long seconds = 2; seconds < 100; seconds *= 2) {
        long midnight_s = time(NULL) + seconds, offset_s = midnight_s % DAY_S;
        char zone[32];

        world_process_stop(node[1].process);
        assert_true(succeeds("rm named/daily-*"));
        snprintf(zone, sizeof zone, "TZ=XXX%ld:%02ld:%02ld", offset_s / 3600, offset_s / 60 % 60,
                 offset_s % 60);
        world_process_start_ready(node[1].process, zone);
        world_process_await(node[1].process, SUCCESS, PATIENCE_MS);
        if (time(NULL) >= midnight_s)
            continue;
        UNTIL (succeeds("set -- named/daily-*; test $# = 2"), PATIENCE_MS)
            poll(NULL, 0, 50);
        return;
    }
    fail_msg("the node never backed up before midnight");
}

TEST(test_a_new_group_replaces_nothing)
{
    world_process_stop(node[1].process);
    assert_true(succeeds("cksum named/*.backup* >sums"));
    world_node_wipe(kit.world, 1);
    world_node_begin(kit.world, node[1].process, 1);
    kit_await_admin(&kit, DOCTOR, DONE, "named: assent.backup belongs to another group");
    world_process_stop(node[1].process);
    assert_true(succeeds("cksum named/*.backup* | diff sums -"));
}

TEST(test_backups_can_be_turned_off)
{
    struct world_process *p = world_node_new(kit.world, 4, true, WORLD_ARGS("--daily_backup=off"));

    unsetenv("ASSENT_BACKUP_DIR");
    world_node_begin(kit.world, p, 4);
    kit_await_admin(&kit, DOCTOR, DONE,
                    "  note     backups                   daily_backup is off on every node");
    assert_true(succeeds("test ! -e node_4.data.backups"));
}
