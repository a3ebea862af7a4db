/* test_daily_backup: the program of assent-backup.service, and what the nodes report of its files. Node N
 * watches the directory backupsN. The tests build on each other. Run it from the root of the source. */
#include <limits.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"

#define METRIC "assent_backup_time_seconds"
#define DOCTOR WORLD_ARGS("doctor")
#define NO_BACKUP "  note     backups                   no node reports a backup"
#define OLD_COPIES "for day in 1 2 3 4 5 6 7 8; do echo old >backups1/daily-2020-01-0$day.backup; done;"

enum { DONE };

static struct monitored node[4];
static unsigned follower;

/* Runs the commands in the world's directory, and expects them to succeed and to print `expected`. There,
 * `daily` runs the program for backups1 with the settings of a follower. */
static void run(const char *commands, const char *expected)
{
    static const char script[] =
        "cd \"$1\"; program=$2 txadmin=$3 operator=$4 keys=$5 address=$6; export LC_ALL=C;"
        "daily() { env -i PATH=\"$PATH\" CREDENTIALS_DIRECTORY=\"$PWD/credentials\" "
        "\"$program\" \"$txadmin\" \"$PWD/settings\" \"$PWD/backups1\" >said 2>&1; }; eval \"$7\"";
    char program[PATH_MAX], txadmin[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    struct world *w = kit.world;
    struct world_output o;

    assert_non_null(realpath("libtx/packaging/daily-backup", program));
    o = world_run(w, WORLD_ARGS("/bin/sh", "-ec", script, "sh", world_dir(w), program,
                                world_program(w, "txadmin", txadmin), world_identity(w, "operator", key),
                                world_keys(w, keys), world_node_address(w, follower), commands));
    if (o.code != 0 || strstr(o.text, expected) == NULL)
        fail_msg("%s\nended with %d, and printed: %s%s", commands, o.code, o.text, o.error);
    world_output_release(&o);
}

FIXTURE(open_world)
{
    kit.world = world_new(&(struct world_options){.name = "daily-backup", .no_fsync = true, .fail = kit_fail});
    for (unsigned id = 1; id <= 3; id++) {
        char path[WORLD_PATH_SIZE];

        snprintf(path, sizeof path, "%s/backups%u", world_dir(kit.world), id);
        setenv("ASSENT_BACKUP_DIR", path, 1);
        monitored_init(&node[id], kit.world);
        node[id].process = world_node_new(kit.world, id, true, WORLD_ARGS(MONITORED_FLAGS(&node[id])));
        (id == 1 ? world_node_begin : world_node_add)(kit.world, node[id].process, id);
    }
    unsetenv("ASSENT_BACKUP_DIR");
    follower = world_group_leader(kit.world, 3) % 3 + 1;
    run("mkdir credentials; cp -p \"$operator\" credentials/ops.key;"
        "printf '%s\\n' '#keys = /wrong' \"keys = \\\"$keys\\\" # quoted\" 'listen = tcp://*:1' "
        "\"  advertise=$address  # bare\" \"tls = 'require'\" 'tls_ca = # empty' >settings",
        "");
}

SUITE(.open = open_world);

TEST(test_a_group_without_backups_gets_only_a_note)
{
    kit_await_admin(&kit, DOCTOR, DONE, NO_BACKUP);
    assert_true(isnan(monitored_value(&node[1], METRIC)));
}

/* A node must ignore unfinished files, the operator's own backups, and a backup with a future date. */
TEST(test_doctor_warns_only_if_all_backups_are_old)
{
    run("mkdir backups1 backups2; touch -d @1577836800 backups1/daily-2020-01-01.backup; cd backups2;"
        "touch -d @1577923200 daily-2020-01-02.backup; touch -d @1000 daily-1970-01-01.backup;"
        "touch assent.backup.part copy.part assent.backup.before-restore-1;"
        "touch assent.backup assent-2020-01-03.backup; touch -d '1 year' daily-2999-01-01.backup",
        "");
    kit_await_admin(&kit, DOCTOR, DONE,
                    "  warning  backups                   all are older than two days; "
                    "node 1: 2020-01-01 00:00 UTC, node 2: 2020-01-02 00:00 UTC, node 3: none\n");
    monitored_await_value(&node[2], METRIC, 1577923200, 1577923200);
    assert_true(isnan(monitored_value(&node[3], METRIC)));
    run("touch -d '47 hours ago' backups2/daily-2020-01-02.backup", "");
    kit_await_admin(&kit, DOCTOR, DONE, "  ok       backups                   node 1: 2020-01-01 00:00 UTC, ");
}

TEST(test_a_report_ends_with_its_files)
{
    run("rm -r backups1/* backups2", "");
    kit_await_admin(&kit, DOCTOR, DONE, NO_BACKUP);
}

TEST(test_a_backup_keeps_the_last_seven_copies)
{
    const double began_s = (double)time(NULL) - 1;

    run(OLD_COPIES "touch backups1/assent.backup.before-restore-1 backups1/assent-2019-12-31.backup;"
                   "daily || { cat said; false; }; cd backups1; newest=$(ls daily-* | tail -n 1);"
                   "cmp assent.backup $newest; stat -c %a $newest; ls | grep -vx $newest | xargs",
        "600\nassent-2019-12-31.backup assent.backup assent.backup.before-restore-1 daily-2020-01-03.backup "
        "daily-2020-01-04.backup daily-2020-01-05.backup daily-2020-01-06.backup daily-2020-01-07.backup "
        "daily-2020-01-08.backup\n");
    monitored_await_value(&node[1], METRIC, began_s, INFINITY);
}

TEST(test_a_missing_key_is_named)
{
    run("echo missing >credentials/ops.key; if daily; then false; fi; cat said;"
        "cp -p \"$operator\" credentials/ops.key",
        "LoadCredential=ops.key:FILE");
}

TEST(test_a_restore_keeps_the_backup_from_before_it)
{
    char path[WORLD_PATH_SIZE];

    run("cp -p backups1/assent.backup restored", "");
    for (unsigned id = 1; id <= 3; id++)
        world_process_stop(node[id].process);
    snprintf(path, sizeof path, "%s/restored", world_dir(kit.world));
    world_node_restore(kit.world, node[follower].process, follower, path);
    run("daily || cat said; cmp restored backups1/assent.backup.before-restore-2; cat said",
        "is the ledger as of");
}

TEST(test_a_new_group_replaces_and_deletes_nothing)
{
    world_process_stop(node[follower].process);
    world_node_wipe(kit.world, follower);
    world_node_begin(kit.world, node[follower].process, follower);
    run(OLD_COPIES "cksum backups1/* >before; if daily; then false; fi; cksum backups1/* | diff before -;"
                   "cat said",
        "this backup belongs to another group");
}
