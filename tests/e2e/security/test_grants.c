/* test_grants: an agent's key grants only one of its two databases. The agent serves that one, and the other is
 * reported as refused until an operator adds it to the key. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static const char *add_key(const char *name, const char *resources, char path[WORLD_PATH_SIZE])
{
    char text[KEY_TEXT_SIZE];

    world_identity_make(kit.world, name, text);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", name, "agent", text, resources), 0, name);
    return world_identity(kit.world, name, path);
}

static struct world_process *start_agent(const char *name, const char *resources)
{
    char path[WORLD_PATH_SIZE];
    struct world_process *agent =
        world_agent_new(kit.world, name, kit.bank, 2, WORLD_ARGS("--identity", add_key(name, resources, path)));

    world_process_start_ready(agent, NULL);
    return agent;
}

static void grant(const char *name, const char *resources, int code, const char *part)
{
    struct identity identity;
    char path[WORLD_PATH_SIZE], text[KEY_TEXT_SIZE];

    assert_int_equal(identity_load(&identity, world_identity(kit.world, name, path), NULL), TX_OK);
    key_format(identity.public_key, text);
    identity_wipe(&identity);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", name, "agent", text, resources), code, part);
}

static bool is_up(void *arg)
{
    return world_resources_up(kit.world, arg) > 0;
}

static int change(const char *resource, struct tx_error *e)
{
    tx_client *client = kit_client(&kit);
    txn *t = kit_begin(client);
    int rc = txn_exec(t, resource, "UPDATE accounts SET balance = balance WHERE id = 1", 0, NULL, NULL, e);

    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    tx_client_close(client);
    return rc;
}

KIT(.no_agents = true, .no_reset = true);

TEST(test_more_resources_for_a_key)
{
    struct world_process *agent = start_agent("half", "bank_a");
    struct tx_error e;

    assert_true(world_wait(KIT_SETTLE_MS, is_up, (void *)(uintptr_t)WORLD_ARGS("bank_a")));
    if (change("bank_a", &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(change("bank_b", &e), TX_ENOTFOUND);
    assert_non_null(strstr(e.msg, "its key \"half\" does not name this resource"));
    kit_assert_admin(&kit, WORLD_ARGS("resources"), 0, "agent half may not serve it");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, "txadmin key add NAME agent KEY RESOURCE");
    world_process_await(agent, "may not serve resource bank_b", KIT_SETTLE_MS);
    world_process_await(kit.coordinator, "what=bank_b outcome=denied", KIT_SETTLE_MS);
    grant("half", "bank_b", 0, "serve bank_a,bank_b");
    assert_true(world_wait(KIT_SETTLE_MS, is_up, (void *)(uintptr_t)WORLD_ARGS("bank_b")));
    if (change("bank_b", &e) != TX_OK)
        fail_msg("%s", e.msg);
    grant("half", "bank_b", 1, "already exists");
    kit_assert_admin(&kit, WORLD_ARGS("key", "list"), 0, "bank_a,bank_b");
    assert_int_equal(world_process_stop(agent), 0);
}
