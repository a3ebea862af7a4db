/* test_survivor: two of three nodes are lost, and the third has restarted. The tests run in order: they follow
 * docs/operations/recover.md from the last good backup to a restored group of three. No step may destroy that
 * backup. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/manual.h"

enum { NODES = 3, SURVIVOR = 3 };
enum { DONE = 0, REFUSED = 1, USAGE = 2, SILENCE = 4, DENIED = 5 };

static struct kit_account half_committed;

/* Runs a shell command as the operator, in the world's directory. */
static void assert_shell(const char *command, int code, const char *part)
{
    static const char script[] = "PATH=$(dirname \"$(realpath \"$1\")\"):$PATH; cd \"$0\"; exec 2>&1; "
                                 "export ASSENT_IDENTITY=operator.key; eval \"$2\"";
    char program[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", script, world_dir(kit.world),
                                        world_program(kit.world, "txadmin", program), command));

    if (o.code != code || strstr(o.text, part) == NULL)
        fail_msg("%s: exit code %d: %s", command, o.code, o.text);
    world_output_release(&o);
}

static const char *path_of(const char *name)
{
    static char path[2 * WORLD_PATH_SIZE];

    snprintf(path, sizeof path, "%s/%s", world_dir(kit.world), name);
    return path;
}

static void run_systemctl(void *arg, const char *host, const char *request)
{
    (void)arg;
    (void)host;
    if (strcmp(request, "systemctl stop txcoordd") == 0) {
        assert_int_equal(world_process_stop(kit.node[SURVIVOR]), 0);
        return;
    }
    assert_string_equal(request, "systemctl start txcoordd");
    world_node_restore(kit.world, kit.node[1], 1, path_of("restore"));
}

/* `backup` takes the place of the page's assent.backup. */
static void follow(const char *heading, const char *backup)
{
    char data[WORLD_PATH_SIZE];
    const char *const *words = WORLD_ARGS("sudo ", "", "-o assent ", "", "/etc/assent/", "./", "assent.backup",
                                          backup, "/var/lib/assent", world_node_data(kit.world, SURVIVOR, data),
                                          "tcp://10.0.0.3:7401", world_node_address(kit.world, SURVIVOR));

    manual_follow(
        &(struct manual){
            .world = kit.world, .page = "docs/operations/recover.md", .words = words, .act = run_systemctl},
        heading);
}

static void kill_nodes(void)
{
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
}

static void start_alone(unsigned id)
{
    kill_nodes();
    world_process_start(kit.node[id], NULL);
    kit_await_admin(&kit, WORLD_ARGS("status"), DONE, "");
}

FIXTURE(open_group)
{
    set_up_banks(state);
}

KIT(.nodes = NODES, .no_reset = true);
SUITE(.open = open_group);

/* Node 1, which txadmin asks first, is a follower. */
TEST(test_overlapping_backups_succeed)
{
    kit_make_leader(&kit, SURVIVOR);
    assert_shell("seq 6 | xargs -P6 -I{} txadmin --timeout 30s backup early.backup", DONE, "log index");
    assert_false(world_process_logged(kit.node[1], "act=backup"));
    assert_shell("echo damaged >second && txadmin backup second --previous early.backup", DONE, "log index");
    assert_shell("txadmin backup - --previous=- </dev/null >out", USAGE, "standard input is empty");
    assert_shell("txadmin backup out --previous missing", USAGE, "missing: No such file");
    assert_shell("printf 'ASNB\\77\\0\\0\\0' >future && txadmin backup future", REFUSED, "upgrade it");
}

/* Node 2 misses the backup. After it, a key is revoked, and a transfer is committed in only one bank. */
TEST(test_the_survivor_makes_no_ordinary_backup)
{
    tx_client *client = kit_client(&kit);

    world_process_kill(kit.node[2]);
    kit_transfer(&kit, client);
    tx_client_close(client);
    follow("## Take a backup", "assent.backup");
    assert_shell("cp assent.backup good && txadmin key revoke observer --yes", DONE, "Revoked");
    kit_await_admin(&kit, WORLD_ARGS("transactions"), DONE, "No ");
    world_process_kill(kit.agent[0]);
    world_process_kill(kit.agent[1]);
    kit_hear(kit_start_patient(&kit, "ASSENT_CRASH=client.decided=kill"), &half_committed, KIT_SETTLE_MS);
    assert_int_equal(half_committed.n, 1);
    world_sql(kit.bank[0], "COMMIT PREPARED 'assent-%s-1'", half_committed.results[0].id);
    assert_shell("txadmin backup late.backup", DONE, "log index");
    start_alone(SURVIVOR);
    assert_shell("txadmin --timeout 500ms backup assent.backup", SILENCE, "--salvage");
    assert_shell("txadmin --timeout 500ms backup dated", SILENCE, "--salvage");
    assert_shell("txadmin --timeout 500ms backup - >out", SILENCE, "--salvage");
    assert_shell("txadmin backup --salvage assent.backup", REFUSED, "never replaces");
    assert_shell("cmp good assent.backup && test ! -e dated && test ! -s out", DONE, "");
}

/* The log is as long as that backup's, but cannot confirm the half-committed transfer. */
TEST(test_a_salvage_drops_no_decision_of_the_backup)
{
    assert_shell("txadmin backup poorer --salvage --previous late.backup", REFUSED,
                 half_committed.results[0].id);
    assert_shell("test ! -e poorer", DONE, "");
}

/* The key is still in the node's keys file. */
TEST(test_the_survivor_refuses_the_revoked_key)
{
    assert_shell("txadmin --timeout 1s --identity observer.key status", SILENCE, "");
}

TEST(test_a_lagging_node_has_less_than_the_backup)
{
    start_alone(2);
    assert_shell("txadmin backup - --salvage --previous=- <assent.backup >out", REFUSED, "is newer");
    assert_shell("txadmin --json backup lagging --salvage --previous assent.backup", REFUSED, "\"ok\":\tfalse");
    assert_shell("test ! -s out && test ! -e lagging", DONE, "");
}

TEST(test_salvage_and_restore)
{
    const char *id = half_committed.results[0].id;

    start_alone(SURVIVOR);
    follow("**1. Get the newest ledger", "assent.backup");
    assert_shell("txadmin backup - --salvage >out && cmp out salvaged.backup", DONE, id);
    assert_shell("txadmin --json backup --salvage third", DONE, "\"unconfirmed_total\":\t1");
    follow("**2. Stop all old nodes", "");
    follow("**3. Start one node from the backup", "salvaged.backup");
    assert_shell("txadmin --coordinators ${ASSENT_COORDINATORS%%,*} --identity observer.key status", DENIED,
                 "");
    assert_shell("txadmin resources", DONE, "bank_b");
    for (unsigned node = 2; node <= NODES; node++) {
        world_node_wipe(kit.world, node);
        world_process_start(kit.node[node], NULL);
    }
    assert_shell("txadmin node form $ASSENT_COORDINATORS", DONE, "");
    world_process_start(kit.agent[0], NULL);
    world_process_start(kit.agent[1], NULL);
    kit_await_agents(&kit);
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--in-doubt"), DONE, id);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), DONE, "commit");
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
    follow("### 6. Decide the remaining transactions", "");
}

TEST(test_backups_go_on_in_the_new_log)
{
    assert_shell("txadmin backup - --previous=- <assent.backup >out", REFUSED, "from before a restore");
    assert_shell("test ! -s out", DONE, "");
    assert_shell("txadmin backup assent.backup", DONE, "is now assent.backup.before-restore-1");
    assert_shell("cmp good assent.backup.before-restore-1", DONE, "");
    follow("to keep several backups", "assent.backup");
    assert_shell("txadmin backup - --previous=- <assent.backup >out && mv out assent.backup", DONE, "");
    assert_shell("test ! -e assent.backup.before-restore-2", DONE, "");
}

TEST(test_a_restore_point_travels_as_an_archive)
{
    assert_shell("HOME=/nonexistent txadmin restore-point nightly --dir=- >point.tar", DONE,
                 "target is nightly-");
    assert_shell("mkdir points && tar -xf point.tar -C points && stat -c %a points/*", DONE, "600\n600\n");
    assert_shell("txadmin restore-point show nightly --dir points", DONE, "recovery_target_name = 'nightly-");
    assert_shell("txadmin backup points/*.ledger", REFUSED, "the ledger of the restore point nightly-");
    assert_shell("txadmin restore-point nightly --dir=- >/dev/full", REFUSED, "No space left");
    assert_shell("txadmin restore-point nightly --dir=- --json >out", USAGE, "--json");
    assert_shell("txadmin restore-point list --dir=-", USAGE, "Unpack");
}

TEST(test_a_restore_that_revives_a_key_is_noticed)
{
    kill_nodes();
    world_node_restore(kit.world, kit.node[1], 1, path_of("early.backup"));
    assert_shell("txadmin backup assent.backup", REFUSED, "\"observer\" is revoked in this backup");
    assert_shell("txadmin key revoke observer --yes && txadmin backup assent.backup", DONE, "before-restore-2");
}

TEST(test_a_new_group_leaves_the_backup_alone)
{
    world_process_kill(kit.agent[0]);
    world_process_kill(kit.agent[1]);
    kill_nodes();
    world_node_wipe(kit.world, 1);
    world_node_begin(kit.world, kit.node[1], 1);
    assert_shell("cp assent.backup good && txadmin backup assent.backup", REFUSED, "another group");
    assert_shell("cmp good assent.backup", DONE, "");
}
