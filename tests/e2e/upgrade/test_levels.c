/* test_levels: released agents accept evidence that carries a commit level. In each test the branch has
 * committed already, so the agent has only the evidence to go by. */
#include <pthread.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

static bool is_synchronous(void *bank)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

FIXTURE(open_group)
{
    versions_open(&kit, "levels", &(struct kit_options){.nodes = 1});
    world_standby_new(kit.world, "standby", kit.bank[1], false);
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    assert_true(world_wait(KIT_SETTLE_MS, is_synchronous, kit.bank[1]));
}

SUITE(.open = open_group);

/* Evidence that the agent rejects would leave a heuristic hazard in the list. */
TEST(test_two_phases)
{
    static const char *const levels[] = {"remote_apply", "on"};

    versions_use(&kit, CURRENT);
    for (int i = 0; i < 2; i++) {
        world_sql(kit.bank[1], "ALTER ROLE app SET synchronous_commit = %s", levels[i]);
        kit_await_crash(kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.all_committed=kill"),
                        "client.all_committed");
        kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction is in flight");
    }
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT count(*) FROM receipts"), 2);
}

static void *commit(void *t)
{
    return txn_commit(t, TXN_COMPLETED, NULL) == TX_OK ? t : NULL;
}

/* The current agent makes the evidence and dies. The released one replaces it. */
TEST(test_one_phase)
{
    static const char sql[] = "UPDATE accounts SET balance = balance WHERE id = 1"
                              " AND set_config('synchronous_commit', 'remote_apply', true) <> ''";
    tx_client *client;
    pthread_t thread;
    void *committed;
    txn *t;

    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    versions_set(&kit, kit.agent[1], CURRENT);
    world_process_start_ready(kit.agent[1], "ASSENT_CRASH=agent.committed=kill");
    kit_await_agents(&kit);
    client = kit_default_client(&kit);
    t = kit_begin(client);
    assert_int_equal(txn_exec(t, "bank_b", sql, 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(pthread_create(&thread, NULL, commit, t), 0);
    kit_await_crash(kit.agent[1], "agent.committed");
    versions_change(&kit, kit.agent[1], RELEASED);
    pthread_join(thread, &committed);
    assert_non_null(committed);
    txn_free(t);
    tx_client_close(client);
}
