/* test_unknown_key: a caller with an unknown key learns why it is refused. The callers are a node that is being
 * added, and programs whose keys were lost with the group's data directory. */
#include "libtx/libtx.h"
#include "tests/lib/keys_kit.h"

TEST(test_an_unknown_key)
{
    char key[KEY_TEXT_SIZE], path[WORLD_PATH_SIZE], words[256];
    const struct world_options options = {.name = "newcomer", .fail = kit_fail};
    struct world_process *first, *second;

    world = world_new(&options);
    world_identity_make(world, "newcomer", key);
    first = world_node_new(world, 1, true, NULL);
    second = world_node_new(world, 2, false, WORLD_ARGS("--identity", world_identity(world, "newcomer", path)));
    world_node_begin(world, first, 1);
    world_process_start(second, NULL);
    world_process_await(second, "event=waiting", LINE_MS);
    snprintf(words, sizeof words, "node 2 did not join: its key %s|txadmin key add NAME coordinator KEY", key);
    assert_admin(WORLD_ARGS("node", "add", "2", world_node_peer(world, 2)), REFUSED, words);
    assert_admin(WORLD_ARGS("key", "add", "newcomer", "coordinator", key), DONE, "newcomer");
    assert_admin(WORLD_ARGS("node", "add", "2", world_node_peer(world, 2)), DONE, "");
    assert_true(world_free(world, false));
}

static tx_client *open_client(const char *who)
{
    char identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];

    return kit_open_client(world, (struct tx_client_options){.identity = world_identity(world, who, identity),
                                                             .keys = world_keys(world, keys)});
}

static void lose_data(void)
{
    char data[WORLD_PATH_SIZE + 32], away[WORLD_PATH_SIZE + 32];

    snprintf(data, sizeof data, "%s/coordinator.data", world_dir(world));
    snprintf(away, sizeof away, "%s/coordinator.away", world_dir(world));
    world_process_kill(coordinator);
    assert_int_equal(rename(data, away), 0);
    world_process_start_ready(coordinator, NULL);
}

/* The new group knows only the keys in its node's keys file. */
TEST(test_a_lost_data_directory)
{
    static const char lost[] = "it now belongs to another group";
    char path[WORLD_PATH_SIZE];
    struct world_process *agent;
    enum tx_outcome outcome;
    struct tx_error e;
    tx_client *client;
    txn *t;

    open_world("lost");
    add_key("late_agent", "late_agent", "agent", "*");
    add_key("late_shop", "late_shop", "client", NULL);
    add_key("late_ops", "late_ops", "operator", NULL);
    agent = world_agent_new(world, "late", NULL, 0,
                            WORLD_ARGS("--identity", world_identity(world, "late_agent", path),
                                       "--resource.bank", "postgresql host=127.0.0.1 port=1 dbname=bank"));
    world_process_start_ready(agent, NULL);
    client = open_client("late_shop");
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    assert_status_as("late_ops", DONE, "leader");
    lose_data();
    world_process_await(agent, lost, LINE_MS);
    assert_false(world_process_logged(agent, "txadmin key add"));
    if (tx_client_outcome(client, txn_id(t), &outcome, &e) != TX_EDENIED || strstr(e.msg, lost) == NULL)
        fail_msg("the application hears: %s", e.msg);
    txn_free(t);
    tx_client_close(client);
    assert_status_as("late_ops", DENIED, "txadmin key add|Its group is new");
    assert_true(world_free(world, false));
}
