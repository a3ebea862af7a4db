/* test_first_lock: a group with the released version's data takes its first lock only when all nodes are new.
 */
#include <string.h>

#include "libtx/libtx_lock.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

enum { NODES = 3, PAIRS = 500 /* more than a snapshot's worth of log */ };

static struct tx_error refusal;

/* Returns false while a restarted node has not reported its version. */
static bool is_refused_for_its_version(void *client)
{
    tx_lock *lock;

    assert_int_equal(tx_lock_acquire(client, "a", TX_LOCK_EXCLUSIVE, 0, &lock, &refusal), TX_EREFUSED);
    return strstr(refusal.msg, "has not reported") == NULL;
}

static void assert_no_locks_yet(tx_client *client, const char *why)
{
    kit_make_leader(&kit, 1);
    kit_transfer(&kit, client); /* finds the leader, because an old follower does not redirect a lock request */
    assert_true(world_wait(KIT_SETTLE_MS, is_refused_for_its_version, client));
    assert_non_null(strstr(refusal.msg, why));
    kit_transfer(&kit, client);
}

static bool takes_a_lock(void *client)
{
    tx_lock *lock;

    return tx_lock_acquire(client, "b", TX_LOCK_EXCLUSIVE, 0, &lock, NULL) == TX_OK &&
           tx_lock_release(lock, NULL) == TX_OK;
}

FIXTURE(open_group)
{
    static const char *const flags[] = {"--snapshot_size", "64k", NULL};

    versions_open(&kit, "first_lock", &(struct kit_options){.nodes = NODES, .coordinator_flags = flags});
}

SUITE(.open = open_group);

TEST(test_rolling_upgrade)
{
    tx_client *client = kit_default_client(&kit);

    assert_no_locks_yet(client, "a coordinator runs an older version");
    versions_change(&kit, kit.node[1], CURRENT);
    versions_change(&kit, kit.node[2], CURRENT);
    assert_no_locks_yet(client, "node 3 runs an older version");
    versions_change(&kit, kit.node[3], CURRENT);
    assert_true(world_wait(KIT_SETTLE_MS, takes_a_lock, client));
    tx_client_close(client);
}

/* A follower applies committed entries before it acknowledges them, so the old node stops before it has caught
 * up. */
TEST(test_an_old_node_gets_no_vote)
{
    kit_remove_node(&kit, 3);
    versions_set(&kit, kit.node[3], RELEASED);
    world_process_start(kit.node[3], NULL);
    world_process_await(kit.node[3], "event=waiting", KIT_SETTLE_MS);
    versions_use(&kit, CURRENT);
    kit_assert_admin(&kit, WORLD_ARGS("node", "add", "3", world_node_peer(kit.world, 3)), 1,
                     "did not catch up");
    assert_true(world_process_logged(kit.node[3], "upgrade this node"));
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", "3"), 1, "not a member");
    world_process_kill(kit.node[3]);
    world_node_wipe(kit.world, 3);
    versions_set(&kit, kit.node[3], CURRENT);
    kit_add_node(&kit, 3);
}

/* Node 3 gets the lock with a snapshot. After the restart, node 1 stays down and reports no version. */
TEST(test_the_migrated_data)
{
    tx_client *client = kit_default_client(&kit);
    tx_lock *lock;

    versions_use(&kit, CURRENT);
    assert_int_equal(tx_lock_acquire(client, "a", TX_LOCK_EXCLUSIVE, 0, &lock, NULL), TX_OK);
    kit_remove_node(&kit, 3);
    for (int i = 0; i < PAIRS; i++)
        assert_true(takes_a_lock(client));
    kit_add_node(&kit, 3);
    kit_make_leader(&kit, 3);
    assert_int_equal(tx_lock_watch(lock, 0, NULL), TX_OK);
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    for (unsigned id = 2; id <= NODES; id++)
        world_process_start(kit.node[id], NULL);
    assert_true(takes_a_lock(client));
    assert_int_equal(tx_lock_watch(lock, 0, NULL), TX_OK);
    kit_transfer(&kit, client);
    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    tx_client_close(client);
    kit_assert_sound(&kit);
}
