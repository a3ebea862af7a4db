/* test_power: a group recovers from a power failure, whichever majority starts, and in any order. It is set up
 * as in the manual: a node's keys file lists the keys that existed when the node was created, and an operator
 * added those of later nodes. */
#include <stdio.h>
#include <string.h>

#include "libtx/libtx.h"
#include "libtx/shared/net/keys.h"
#include "tests/lib/kits/kit.h"

enum { NODES = 3, SPARE = 4, COME_BACK_MS = 20000, APART_MS = 1500 };

static struct world *world;
static struct world_process *node[SPARE + 1];

static void assert_admin(const char *const *args)
{
    struct world_output o = world_admin(world, args);

    if (o.code != 0)
        fail_msg("txadmin %s %s ended with %d: %s%s", args[0], args[1], o.code, o.text, o.error);
    world_output_release(&o);
}

static void new_node(unsigned id)
{
    char path[WORLD_PATH_SIZE];

    node[id] = world_node_new(world, id, true,
                              WORLD_ARGS("--keys", world_node_keys(world, id, path), "--snapshot_size", "64k"));
}

static void join(unsigned id)
{
    char name[16], text[KEY_TEXT_SIZE];

    snprintf(name, sizeof name, "node_%u", id);
    assert_admin(WORLD_ARGS("key", "add", name, "coordinator", world_public_key(world, name, text)));
    new_node(id);
    world_node_add(world, node[id], id);
}

FIXTURE(open_group)
{
    const struct world_options options = {.name = "power", .fail = kit_fail};

    world = world_new(&options);
    memset(node, 0, sizeof node);
    new_node(1);
    world_node_begin(world, node[1], 1);
    for (unsigned id = 2; id <= NODES; id++)
        join(id);
}

static void power_off(void)
{
    for (unsigned id = 1; id <= SPARE; id++) {
        if (node[id] != NULL && world_process_running(node[id]))
            world_process_kill(node[id]);
    }
}

static bool has_leader(void *n)
{
    return world_group_leader(world, *(unsigned *)n) != 0;
}

/* Starts the nodes whose ids are the digits of `order`, `apart_ms` apart, and waits for a leader. */
static void power_on(const char *order, unsigned apart_ms)
{
    unsigned n = (unsigned)strlen(order);

    for (const char *c = order; *c != '\0'; c++) {
        if (c != order)
            world_sleep_ms(apart_ms);
        world_process_start(node[*c - '0'], NULL);
    }
    if (!world_wait(COME_BACK_MS, has_leader, &n))
        fail_msg("nodes %s were started, and none leads", order);
}

/* Adds and revokes a key, to append records to the log. */
static void change_keys(void)
{
    static unsigned n;
    char name[16], text[KEY_TEXT_SIZE];

    snprintf(name, sizeof name, "passer-by_%u", ++n);
    world_identity_make(world, name, text);
    assert_admin(WORLD_ARGS("key", "add", name, "client", text));
    assert_admin(WORLD_ARGS("key", "revoke", "--yes", text));
}

/* `apart_ms` applies only to the first order. */
static void go_through_every_order(unsigned apart_ms)
{
    static const char *const orders[] = {"123", "132", "213", "231", "312", "321"};

    for (size_t i = 0; i < sizeof orders / sizeof *orders; i++) {
        power_off();
        power_on(orders[i], i == 0 ? apart_ms : 0);
    }
}

SUITE(.open = open_group);

TEST(test_every_order)
{
    go_through_every_order(APART_MS);
}

static void fill_log(void)
{
    tx_client *client;

    for (int i = 0; i < 50; i++) {
        client = kit_open_client(world, (struct tx_client_options){0});
        tx_client_close(client);
    }
}

static bool all_have_snapshots(void)
{
    for (unsigned id = 1; id <= NODES; id++) {
        if (!world_process_logged(node[id], "event=snapshot index="))
            return false;
    }
    return true;
}

TEST(test_one_missing)
{
    static const char *const orders[] = {"23", "31", "12"};

    for (size_t i = 0; i < sizeof orders / sizeof *orders; i++) {
        power_off();
        power_on(orders[i], 0);
        change_keys();
    }
    power_off();
    power_on("123", 0);
}

/* After a snapshot, the peers' keys are no longer in the log. */
TEST(test_after_a_snapshot)
{
    for (int round = 0; !all_have_snapshots(); round++) {
        if (round == 100) /* far more than snapshot_size, however slow the machine is */
            fail_msg("not every node has made a snapshot");
        fill_log();
    }
    go_through_every_order(0);
}

/* Follows the manual: one node starts from the backup, and the others join it with empty directories. */
TEST(test_after_a_restore)
{
    char file[WORLD_PATH_SIZE + 16];

    snprintf(file, sizeof file, "%s/backup", world_dir(world));
    assert_admin(WORLD_ARGS("backup", file));
    power_off();
    world_node_restore(world, node[1], 1, file);
    for (unsigned id = 2; id <= NODES; id++) {
        world_node_wipe(world, id);
        world_node_add(world, node[id], id);
    }
    go_through_every_order(0);
}

static bool says_how_to_move(void *arg)
{
    struct world_output o = world_admin(world, WORLD_ARGS("doctor"));
    bool says = strstr(o.text, "old addresses again, and move one at a time") != NULL;

    (void)arg;
    world_output_release(&o);
    return says;
}

static void make_leader(unsigned id, unsigned nodes)
{
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    for (int i = 0; i < 20 && world_group_leader(world, nodes) != id; i++) {
        struct world_output o = world_admin(world, WORLD_ARGS("node", "transfer", number));

        world_output_release(&o);
        world_sleep_ms(100);
    }
    assert_int_equal(world_group_leader(world, nodes), id);
}

/* Node 1 is down while node 4 replaces node 3 and becomes leader, so node 1 does not know the leader's key. */
TEST(test_one_was_away_when_another_came)
{
    unsigned all = NODES;

    make_leader(2, NODES);
    world_process_kill(node[1]);
    join(SPARE);
    assert_admin(WORLD_ARGS("node", "remove", "3"));
    world_process_kill(node[3]);
    make_leader(SPARE, 2);
    world_process_start(node[1], NULL);
    if (!world_wait(COME_BACK_MS, has_leader, &all))
        fail_msg("node 1 does not take part again");
    assert_int_equal(world_group_leader(world, NODES), SPARE);
    power_off();
    power_on("41", 0);
}

SUITE(.open = open_group);

/* If all nodes change address at once, they cannot find each other, and `doctor` names the remedy. They recover
 * at their old addresses. */
TEST(test_all_get_new_addresses)
{
    struct world_process *old[NODES + 1];
    char addresses[256] = "";

    power_off();
    for (unsigned id = 1; id <= NODES; id++) {
        size_t n = strlen(addresses);

        snprintf(addresses + n, sizeof addresses - n, "%s%s", n > 0 ? "," : "", world_node_address(world, id));
        old[id] = node[id];
        new_node(id);
        world_process_start(node[id], NULL);
    }
    if (!world_wait(COME_BACK_MS, says_how_to_move, NULL))
        fail_msg("txadmin doctor doesn't say what to do");
    power_off();
    for (unsigned id = 1; id <= NODES; id++)
        world_process_start(old[id], NULL);
    assert_admin(WORLD_ARGS("--coordinators", addresses, "node", "list", "--wait", "--timeout", "20s"));
}
