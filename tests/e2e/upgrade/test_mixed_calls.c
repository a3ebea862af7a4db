/* test_mixed_calls: a call to a service is refused while a coordinator or the service's agent is older than
 * 0.4.0. With later releases it commits at each step of an upgrade and a downgrade. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/calls_kit.h"
#include "tests/lib/world/versions.h"

enum { NODES = 3 };

static struct tx_error e;
static unsigned first_node; /* the client asks this node first */

static int commit_call(const char *receipt)
{
    tx_client *client = kit_open_client(
        kit.world, (struct tx_client_options){.coordinators = world_node_address(kit.world, first_node)});
    txn *t = kit_begin(client);
    int rc = call_stock(client, t, receipt, &e);

    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, &e);
    txn_free(t);
    tx_client_close(client);
    return rc;
}

static void assert_refused(int code, const char *why)
{
    int rc = commit_call("refused");

    if (rc != code || strstr(e.msg, why) == NULL)
        fail_msg("got %d: %s", rc, rc != TX_OK ? e.msg : "");
}

static void assert_committed(const char *receipt)
{
    if (commit_call(receipt) != TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(kit_receipts(&kit, receipt), 1);
}

static bool has_calls(void)
{
    return versions_release_since("0.4.0");
}

static bool lacks_calls(void)
{
    return !has_calls();
}

/* Changes each coordinator and then the service's agent. Each changed node leads for one call. */
static void change_with_calls(enum version v)
{
    char receipt[32];

    for (unsigned id = 1; id <= NODES; id++) {
        versions_change(&kit, kit.node[id], v);
        kit_make_leader(&kit, id);
        kit_await_agents(&kit);
        snprintf(receipt, sizeof receipt, "%s %u", versions_name(v), id);
        assert_committed(receipt);
    }
    versions_change(&kit, kit.agent[1], v);
    kit_await_agents(&kit);
    assert_committed(versions_name(v));
}

TEST(test_upgrade_and_downgrade, .only_if = has_calls)
{
    versions_open(&kit, "mixed_calls", &(struct kit_options){.nodes = NODES});
    first_node = 1;
    assert_committed("first");
    change_with_calls(CURRENT);
    change_with_calls(RELEASED);
}

TEST(test_rolling_upgrade, .only_if = lacks_calls)
{
    versions_open(&kit, "mixed_calls", &(struct kit_options){.nodes = NODES});
    versions_change(&kit, kit.node[1], CURRENT);
    versions_change(&kit, kit.node[2], CURRENT);
    kit_make_leader(&kit, 3);
    first_node = 3;
    assert_refused(TX_EREFUSED, "0.4.0");
    kit_make_leader(&kit, 1);
    assert_refused(TX_EREFUSED, "0.4.0");
    first_node = 1;
    assert_refused(TX_EREFUSED, "node 3 runs an older version");

    versions_change(&kit, kit.node[3], CURRENT);
    kit_make_leader(&kit, 2);
    kit_await_agents(&kit);
    assert_refused(TX_EROLLBACK, "needs agents of version 0.4.0");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
    versions_change(&kit, kit.agent[1], CURRENT);
    kit_await_agents(&kit);
    assert_committed("upgraded");

    /* Node 3 cannot go back, and the others no longer need its version. */
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    world_process_start(kit.node[1], NULL);
    world_process_start(kit.node[2], NULL);
    assert_committed("restarted");
    versions_set(&kit, kit.node[3], RELEASED);
    world_process_start(kit.node[3], NULL);
    world_process_await(kit.node[3], "upgrade this node", KIT_SETTLE_MS);
    world_process_kill(kit.node[3]);
}
