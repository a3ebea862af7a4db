/* test_orderly: runs the whole system from its start to a clean shutdown, and checks each program's exit code.
 * `make memcheck` runs this under valgrind, which reports its findings through the exit code. */
#include "tests/lib/kits/banks_kit.h"

static struct kit_account account;

enum {
    TRANSFERS = 2,
    ENDED_MS = 60000,
};

FIXTURE(set_up)
{
    account.n = 0;
}

static void run_transfers(enum kit_mode mode, int rc)
{
    size_t before = account.n;
    struct world_process *client = kit_start_transfers(&kit, mode, TRANSFERS, NULL);

    kit_hear(client, &account, ENDED_MS);
    assert_int_equal(world_process_wait(client, ENDED_MS), 0);
    assert_int_equal(account.n - before, TRANSFERS);
    for (size_t i = before; i < account.n; i++)
        assert_int_equal(account.results[i].rc, rc);
}

KIT();
SUITE(.set_up = set_up);

TEST(test_commits)
{
    run_transfers(KIT_DIRECT, TX_OK);
    run_transfers(KIT_MIXED, TX_OK);
    run_transfers(KIT_REMOTE, TX_OK);
    run_transfers(KIT_REFUSED, TX_EROLLBACK);
    run_transfers(KIT_SINGLE, TX_OK);
    kit_assert_results(&kit, &account);
}

/* Runs a client and kills it after the decision, before it commits its branches. */
static void run_victim(void)
{
    struct world_process *client = kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.decided=stop");

    kit_await_stop(client);
    world_process_kill(client);
    kit_hear(client, &account, ENDED_MS);
    assert_int_equal(account.n, 1);
}

static void stop_daemons(void)
{
    for (int i = 0; i < 2; i++)
        assert_int_equal(world_process_stop(kit.agent[i]), 0);
    assert_int_equal(world_process_stop(kit.coordinator), 0);
}

static void start_daemons(void)
{
    world_process_start_ready(kit.coordinator, NULL);
    for (int i = 0; i < 2; i++)
        world_process_start_ready(kit.agent[i], NULL);
}

/* Restarted daemons finish the branches that a client left prepared. Transfers also work after the coordinator
 * was killed. */
TEST(test_restarts)
{
    run_victim();
    stop_daemons();
    start_daemons();
    kit_assert_results(&kit, &account);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_agents(&kit);
    run_transfers(KIT_MIXED, TX_OK);
    kit_assert_results(&kit, &account);
}

TEST(test_the_end)
{
    stop_daemons();
}
