/* test_finished_branches: a client that has committed only some of its branches, and an agent that cannot prove
 * a commit, work with released programs. Those of 0.6.0 lack version 12 of the messages. */
#include <signal.h>
#include <stdlib.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

static struct kit_account account;

FIXTURE(open_group)
{
    setenv("ASSENT_HOSTING", "hidden-wal", 1);
    versions_open(&kit, "finished", &(struct kit_options){.nodes = 1});
}

SUITE(.open = open_group);

static void use(enum version coordinator, enum version others)
{
    versions_change(&kit, kit.node[1], coordinator);
    for (int i = 0; i < 2; i++)
        versions_change(&kit, kit.agent[i], others);
    kit_await_agents(&kit);
}

static void await_end(struct world_process *client)
{
    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    world_process_wait(client, KIT_SETTLE_MS);
    assert_int_equal(account.n, 1);
}

/* An agent commits the branch in bank_a, and the client that in bank_b. */
static void commit_half_each(void)
{
    const long long before = world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts");
    struct world_process *client;

    world_process_kill(kit.agent[1]);
    client = kit_start_patient(&kit, "ASSENT_CRASH=client.decided=stop");
    kit_await_stop(client);
    UNTIL (world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts") > before, KIT_SETTLE_MS)
        world_sleep_ms(10);
    world_process_signal(client, SIGCONT);
    UNTIL (world_prepared_count(kit.bank[1]) == 0, KIT_SETTLE_MS)
        world_sleep_ms(10);
    world_process_start_ready(kit.agent[1], NULL);
    await_end(client);
    assert_int_equal(account.results[0].rc, TX_OK);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction is in flight");
}

static void leave_unproven(void)
{
    world_process_kill(kit.agent[1]);
    await_end(kit_start_patient(&kit, "ASSENT_CRASH=client.all_committed=kill"));
    world_server_stop(kit.bank[1]);
    world_server_start(kit.bank[1]);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("show", account.results[0].id), 0, "restarted or failed over");
    kit_await_admin(&kit, WORLD_ARGS("forget", account.results[0].id, "--yes"), 0, "");
}

TEST(test_a_released_coordinator)
{
    use(RELEASED, CURRENT);
    commit_half_each();
    leave_unproven();
}

TEST(test_released_clients_and_agents)
{
    use(CURRENT, RELEASED);
    commit_half_each();
    leave_unproven();
}
