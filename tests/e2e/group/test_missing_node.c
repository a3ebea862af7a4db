/* test_missing_node: a restarted group uses a feature for the first time, although one node stays down. */
#include "libtx/libtx_lock.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/calls_kit.h"

enum { NODES = 3 };

/* The two nodes that return never hear the third. */
FIXTURE(restart_without_a_node)
{
    kit_open(&kit, "missing_node", &(struct kit_options){.nodes = NODES});
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    for (unsigned id = 1; id < NODES; id++)
        world_process_start(kit.node[id], NULL);
    kit_await_agents(&kit);
}

SUITE(.open = restart_without_a_node, .close = close_kit);

TEST(test_first_lock)
{
    tx_client *client = kit_client(&kit);
    struct tx_error e;
    tx_lock *lock;

    if (tx_lock_acquire(client, "first", TX_LOCK_EXCLUSIVE, 0, &lock, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    tx_client_close(client);
}

TEST(test_first_call)
{
    tx_client *client = kit_client(&kit);
    PGconn *conn = kit_connect(&kit, 0);
    txn *t = kit_begin(client);
    struct tx_error e;

    kit_enlist(t, "bank_a", conn);
    kit_move(conn, "first", 0);
    if (call_stock(client, t, "first", &e) != TX_OK)
        fail_msg("%s", e.msg);
    kit_commit(t, TXN_COMPLETED);
    PQfinish(conn);
    tx_client_close(client);
}

TEST(test_first_drain)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "drain", "bank_b"), 0, "");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "resume", "bank_b"), 0, "");
}
