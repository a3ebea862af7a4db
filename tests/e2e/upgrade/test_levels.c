/* test_levels: released agents accept evidence that carries a commit level. In each test the branch has
 * committed already, so the agent has only the evidence to go by. */
#include <pthread.h>

#include "tests/lib/versions.h"

static struct kit kit;

static bool is_synchronous(void *bank)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static int open_group(void **state)
{
    (void)state;
    versions_open(&kit, "levels", &(struct kit_options){.nodes = 1});
    world_standby_new(kit.world, "standby", kit.bank[1], false);
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    assert_true(world_wait(KIT_SETTLE_MS, is_synchronous, kit.bank[1]));
    return 0;
}

/* Evidence that the agent rejects would leave a heuristic hazard in the list. */
static void test_two_phases(void **state)
{
    static const char *const levels[] = {"remote_apply", "on"};

    (void)state;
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
static void test_one_phase(void **state)
{
    static const char sql[] = "UPDATE accounts SET balance = balance WHERE id = 1"
                              " AND set_config('synchronous_commit', 'remote_apply', true) <> ''";
    const struct tx_client_options o = {.coordinators = world_coordinators(kit.world)};
    tx_client *client;
    pthread_t thread;
    void *committed;
    txn *t;

    (void)state;
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    versions_set(&kit, kit.agent[1], CURRENT);
    world_process_start_ready(kit.agent[1], "ASSENT_CRASH=agent.committed=kill");
    kit_await_agents(&kit);
    assert_int_equal(tx_client_open(&client, &o, NULL), TX_OK);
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

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_two_phases), cmocka_unit_test(test_one_phase)};

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_group, NULL));
}
