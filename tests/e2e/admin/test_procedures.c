/* test_procedures: follows the manual's procedures for keys, groups and backups, on a group under load. If a
 * page has commands for a procedure, the test runs them (manual.h), without sudo and in its own directory. The
 * tests about haste and mishaps take the same steps in another order.
 *
 * Each node's keys file lists the keys that existed when the node was created. One application makes transfers
 * all the time, and its results are compared with the databases at the end. Another hears from the coordinators
 * only every three seconds, which is longer than a restart takes. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/net/keys.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/manual.h"

enum { NODES = 3 };

static tx_client *quiet;
static char old_key[NODES + 1][KEY_TEXT_SIZE];

/* The commands */

static const char *node_name(unsigned id, char name[16])
{
    snprintf(name, 16, "node_%u", id);
    return name;
}

static void move_identity(const char *from, const char *to)
{
    char from_path[WORLD_PATH_SIZE], to_path[WORLD_PATH_SIZE];

    assert_int_equal(rename(world_identity(kit.world, from, from_path), world_identity(kit.world, to, to_path)),
                     0);
}

/* Stands in for `txadmin keygen` on the node, which uses the new identity from its next start. */
static void make_identity(unsigned id, char text[KEY_TEXT_SIZE])
{
    char name[16];

    world_public_key(kit.world, node_name(id, name), old_key[id]);
    move_identity(name, "old");
    world_identity_make(kit.world, name, text);
}

/* Appends a key to a keys file. */
static void write_line(const char *file, const char *name, const char *role, const char *key)
{
    FILE *f = fopen(file, "a");

    assert_non_null(f);
    fprintf(f, "%s %s %s\n", name, role, key);
    assert_int_equal(fclose(f), 0);
}

static void add_new_key(unsigned id)
{
    char name[16], text[KEY_TEXT_SIZE], keys[WORLD_PATH_SIZE];

    make_identity(id, text);
    write_line(world_keys(kit.world, keys), node_name(id, name), "coordinator", text);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", name, "coordinator", text), 0, name);
}

static void revoke_old_key(unsigned id)
{
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", "--yes", old_key[id]), 0, "Revoked");
}

/* Returns what an application with this identity gets from tx_client_open(). */
static int open_as(const char *name)
{
    char path[WORLD_PATH_SIZE];
    struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                        .connect_timeout_ms = KIT_SETTLE_MS,
                                        .identity = world_identity(kit.world, name, path)};
    tx_client *client = NULL;
    int rc = tx_client_open(&client, &options, NULL);

    tx_client_close(client);
    return rc;
}

/* Stands in for `systemctl restart txcoordd`. */
static void restart(unsigned id)
{
    assert_int_equal(world_process_stop(kit.node[id]), 0);
    world_process_start(kit.node[id], NULL);
}

/* Stands in for `systemctl start txcoordd`. These nodes take their settings as flags, so this passes on the
 * `restore` setting that the page wrote to the file. */
static void start_node(unsigned id)
{
    char path[WORLD_PATH_SIZE + 16], backup[WORLD_PATH_SIZE];
    bool restores = false;
    FILE *f;

    snprintf(path, sizeof path, "%s/txcoordd.conf", world_dir(kit.world));
    f = fopen(path, "r");
    if (f != NULL) {
        restores = fscanf(f, "restore = %511[^\n]", backup) == 1;
        fclose(f);
    }
    if (restores)
        world_node_restore(kit.world, kit.node[id], id, backup);
    else
        world_process_start(kit.node[id], NULL);
}

/* Performs the steps that the page describes in prose or leaves to systemctl. */
static void act(void *arg, const char *host, const char *request)
{
    unsigned id = *(unsigned *)arg;
    char name[16], next[24], text[KEY_TEXT_SIZE], keys[WORLD_PATH_SIZE];

    (void)sscanf(host, "node_%u", &id);
    snprintf(next, sizeof next, "%s-2", node_name(id, name));
    if (strcmp(request, "systemctl restart txcoordd") == 0) {
        restart(id);
    } else if (strcmp(request, "systemctl start txcoordd") == 0) {
        start_node(id);
    } else if (strncmp(request, "Put the line ", 13) == 0) {
        write_line(world_keys(kit.world, keys), name, "coordinator", world_public_key(kit.world, next, text));
    } else if (strncmp(request, "Restart the application ", 24) == 0) {
        assert_int_equal(open_as("billing"), TX_OK);
        assert_int_equal(open_as("billing-2"), TX_OK);
    } else if (strncmp(request, "Write identity = ", 17) == 0) {
        move_identity(name, "old");
        move_identity(next, name);
    } else {
        fail_msg("who does \"%s\"?", request);
    }
}

/* Follows the procedure under `heading`, with node `id` in place of the page's node 1. */
static void follow(const char *page, const char *heading, unsigned id)
{
    char name[16], directory[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    const char *const words[] = {"sudo ",
                                 "",
                                 "chown assent ",
                                 "test -f ",
                                 "-o assent ",
                                 "",
                                 "/etc/assent/keys",
                                 world_node_keys(kit.world, id, keys),
                                 "/etc/assent/",
                                 directory,
                                 "node2",
                                 "node_2",
                                 "node3",
                                 "node_3",
                                 "node4",
                                 "node_4",
                                 "node1",
                                 node_name(id, name),
                                 "tcp://10.0.0.2:7402",
                                 world_node_peer(kit.world, 2),
                                 "tcp://10.0.0.4:7402",
                                 world_node_peer(kit.world, 4),
                                 NULL};
    const struct manual m = {.world = kit.world, .page = page, .words = words, .act = act, .arg = &id};

    snprintf(directory, sizeof directory, "%s/", world_dir(kit.world));
    manual_follow(&m, heading);
}

static void await_all(void)
{
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait", "--timeout", "30s"), 0, "leader");
}

/* The group under load */

static void assert_at_work(void)
{
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_transfer(&kit, quiet);
}

FIXTURE(begin_work)
{
    quiet = kit_open_client(kit.world, (struct tx_client_options){.application_name = "quiet",
                                                                  .session_timeout_ms = 12000,
                                                                  .transaction_timeout_ms = 60000});
    kit_load_begin(&kit, KIT_MIXED);
    assert_at_work();
}

static void end_work(void)
{
    kit_await_agents(&kit);
    assert_at_work();
    tx_client_close(quiet);
    kit_load_end_mixed(&kit);
}

KIT(.nodes = NODES, .late_keys = true);
SUITE(.set_up = begin_work);

/* Adding and rotating an application's key */

TEST(test_add_and_rotate_a_key)
{
    follow("docs/operations/keys.md", "## Add a key", 1);
    follow("docs/operations/keys.md", "## Rotate a key", 1);
    assert_int_equal(open_as("billing"), TX_EDENIED);
    assert_int_equal(open_as("billing-2"), TX_OK);
    end_work();
}

/* Rotating a coordinator's key */

TEST(test_rotate_node_by_node)
{
    static const unsigned order[] = {2, 3, 1};

    for (size_t i = 0; i < NODES; i++) {
        follow("docs/operations/keys.md", "## Rotate a coordinator's key", order[i]);
        assert_at_work();
    }
    end_work();
}

/* A node starts with its revoked key, as it would after a mistake or a theft. */
TEST(test_a_revoked_key_stays_out)
{
    char refused[32];

    add_new_key(3);
    restart(3);
    await_all();
    revoke_old_key(3);
    world_process_kill(kit.node[3]);
    move_identity("node_3", "new");
    move_identity("old", "node_3");
    kit_await_admin(&kit, WORLD_ARGS("node", "list"), 0, "down");
    world_process_start(kit.node[3], NULL);
    snprintf(refused, sizeof refused, "key=%.8s act=handshake", old_key[3]);
    world_process_await(kit.node[1], refused, KIT_SETTLE_MS);
    assert_at_work();
    kit_assert_admin(&kit, WORLD_ARGS("node", "list"), 0, "down");
    move_identity("new", "node_3");
    restart(3);
    await_all();
    end_work();
}

TEST(test_rotate_all_at_once)
{
    for (unsigned id = 1; id <= NODES; id++)
        add_new_key(id);
    for (unsigned id = 1; id <= NODES; id++)
        restart(id);
    await_all();
    for (unsigned id = 1; id <= NODES; id++)
        revoke_old_key(id);
    end_work();
}

TEST(test_power_fails_while_keys_are_rotated)
{
    for (unsigned id = 1; id <= NODES; id++)
        add_new_key(id);
    restart(2);
    await_all();
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    for (unsigned id = NODES; id >= 1; id--)
        world_process_start(kit.node[id], NULL);
    await_all();
    for (unsigned id = 1; id <= NODES; id++)
        revoke_old_key(id);
    end_work();
}

/* Losing the last operator key */

/* The procedure works on any single node, whether or not it leads. */
TEST(test_the_last_operators_key_is_lost)
{
    char path[WORLD_PATH_SIZE];

    for (unsigned id = 1; id <= NODES; id++) {
        follow("docs/operations/keys.md", "## Replace a lost operator key", id);
        kit_await_admin(&kit, WORLD_ARGS("key", "list", "--identity", world_identity(kit.world, "ops2", path)),
                        0, "ops2");
        assert_int_equal(unlink(path), 0); /* loses the new key for the next round */
    }
    end_work();
}

/* `key add` names a hung application that has not received the key. Its session lasts for an hour, so later
 * tests must not add keys: they would wait for it too. */
TEST(test_who_has_not_heard_of_a_key)
{
    struct world_process *hangs = kit_start_patient(&kit, "KIT_PAUSE_MS=600000");
    char line[WORLD_LINE_SIZE], text[KEY_TEXT_SIZE];

    assert_true(world_client_hear(hangs, line, KIT_SETTLE_MS)); /* the attempt; its result comes next */
    assert_true(world_client_hear(hangs, line, KIT_SETTLE_MS));
    assert_memory_equal(line, "told 0 ", 7);
    world_process_signal(hangs, SIGSTOP);
    world_identity_make(kit.world, "spare", text);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "spare", "coordinator", text, "--timeout", "2s"), 0,
                     "some programs have not received it yet: session");
    end_work();
}

/* Three or five coordinators */

TEST(test_restart_one_after_the_other)
{
    follow("docs/operations/install.md", "## Restart the nodes", 1);
    end_work();
}

static void restore_group(void)
{
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    follow("docs/operations/recover.md", "Start one node from the backup", 1);
    for (unsigned id = 2; id <= NODES; id++) {
        world_node_wipe(kit.world, id);
        world_node_add(kit.world, kit.node[id], id);
    }
    await_all();
    kit_await_agents(&kit);
    kit_resolve_all(&kit);
    end_work();
}

TEST(test_nodes_move)
{
    for (unsigned id = 1; id <= NODES; id++) {
        assert_int_equal(world_process_stop(kit.node[id]), 0);
        kit_new_node(&kit, id, true); /* the same data, other ports */
        world_process_start(kit.node[id], NULL);
        await_all();
        assert_at_work();
    }
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    for (unsigned id = 1; id <= NODES; id++)
        world_process_start(kit.node[id], NULL);
    end_work();
}

/* All nodes lose their data. */
TEST(test_restore_from_a_backup)
{
    follow("docs/operations/recover.md", "## Take a backup", 1);
    assert_at_work();
    restore_group();
}

/* The power fails under load, and only one node comes back. */
TEST(test_restore_from_a_survivor)
{
    char path[WORLD_PATH_SIZE + 16];

    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    world_process_start(kit.node[3], NULL);
    snprintf(path, sizeof path, "%s/assent.backup", world_dir(kit.world));
    unlink(path);
    kit_await_admin(&kit, WORLD_ARGS("backup", "--salvage", path), 0, "may not have been committed");
    restore_group();
}

TEST(test_a_node_has_lost_its_data)
{
    world_process_kill(kit.node[2]);
    world_node_wipe(kit.world, 2);
    follow("docs/operations/recover.md", "The node may then keep its number", 1);
    await_all();
    end_work();
}

TEST(test_a_node_is_dead_for_good)
{
    world_process_kill(kit.node[2]);
    kit_new_node(&kit, 4, true);
    world_process_start(kit.node[4], NULL);
    follow("docs/operations/recover.md", "Let it take the dead node's place", 1);
    await_all();
    end_work();
}
