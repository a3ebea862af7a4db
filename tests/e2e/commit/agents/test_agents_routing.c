/* Tests which of two agents the leader gives work to. Each agent serves both banks. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { AT_ONCE = 4, ROUNDS = 10, DIRECT_TRANSFERS = 200 };

/* The debug log gives these reasons for a commit: of a branch that the agent holds, and of any other. */
#define HELD "phase two"
#define NOT_HELD "a direct branch, or prepared before a restart"

static bool all_serve(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("resources"));
    int n = 0;

    (void)arg;
    for (const char *at = strstr(o.text, "serving"); at != NULL; at = strstr(at + 1, "serving"))
        n++;
    world_output_release(&o);
    return n == 4;
}

static void start_agent(int i, size_t n_banks, const char *const *flags)
{
    const char *name = i == 0 ? "first" : "second";

    kit.agent[i] = world_agent_new(kit.world, name, &kit.bank[2 - n_banks], n_banks, flags);
    world_process_start_ready(kit.agent[i], NULL);
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, name);
}

/* The first agent has weight 1, and connects first. The second reaches bank_a as another user. */
static void open_kit(bool mariadb, unsigned nodes, const char *second_weight)
{
    char conninfo[WORLD_PATH_SIZE], bank_a[2 * WORLD_PATH_SIZE];

    kit_open(&kit, "routing", &(struct kit_options){.no_agents = true, .mariadb = mariadb, .nodes = nodes});
    snprintf(bank_a, sizeof bank_a, "--resource.bank_a=postgresql %s",
             world_server_conninfo(kit.bank[0], "postgres", conninfo));
    start_agent(0, 2, WORLD_ARGS("--log_level", "debug", "--scan_interval", "500ms"));
    start_agent(1, 1, WORLD_ARGS("--log_level", "debug", "--weight", second_weight, bank_a));
    assert_true(world_wait(KIT_SETTLE_MS, all_serve, NULL));
}

/* Keeps several transactions open together, so that both agents hold branches. */
static void commit_remote_transfers(tx_client *client, int first_receipt)
{
    txn *t[AT_ONCE];
    struct tx_error e;
    char sql[64];

    for (int i = 0; i < AT_ONCE; i++) {
        t[i] = kit_begin(client);
        snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%d')", first_receipt + i);
        if (txn_exec(t[i], "bank_a", sql, 0, NULL, NULL, &e) != TX_OK ||
            txn_exec(t[i], "bank_b", sql, 0, NULL, NULL, &e) != TX_OK)
            fail_msg("%s", e.msg);
    }
    for (int i = 0; i < AT_ONCE; i++)
        kit_commit(t[i], TXN_COMPLETED);
}

SUITE(.tear_down = close_kit);

/* On a busy machine an agent may count as silent for a moment, so a few commits may go elsewhere. */
TEST(test_commits_go_to_the_holder_under_every_leader)
{
    tx_client *client;
    int receipt = 0;

    open_kit(true, 3, "1");
    client = kit_client(&kit);
    for (unsigned leader = 1; leader <= 3; leader++) {
        kit_make_leader(&kit, leader);
        assert_true(world_wait(KIT_SETTLE_MS, all_serve, NULL));
        for (int round = 0; round < ROUNDS; round++, receipt += AT_ONCE)
            commit_remote_transfers(client, receipt);
    }
    tx_client_close(client);
    kit_assert_sound(&kit);
    assert_int_not_equal(world_process_count_logged(kit.agent[0], HELD), 0);
    assert_int_not_equal(world_process_count_logged(kit.agent[1], HELD), 0);
    assert_in_range(world_process_count_logged(kit.agent[0], NOT_HELD) +
                        world_process_count_logged(kit.agent[1], NOT_HELD),
                    0, receipt / 5);
}

TEST(test_agents_finish_direct_branches_by_weight)
{
    static struct kit_account account;
    size_t first, second;

    open_kit(false, 0, "3");
    kit_hear(kit_start_transfers(&kit, KIT_LOGGED, DIRECT_TRANSFERS, NULL), &account, 4 * KIT_SETTLE_MS);
    kit_assert_results(&kit, &account);
    first = world_process_count_logged(kit.agent[0], NOT_HELD);
    second = world_process_count_logged(kit.agent[1], NOT_HELD);
    assert_true(first + second >= DIRECT_TRANSFERS);
    assert_in_range(100 * first / (first + second), 10, 42);
}

TEST(test_the_second_agent_replaces_one_that_lost_its_database)
{
    char folder[WORLD_PATH_SIZE];
    tx_client *client;

    open_kit(false, 0, "1");
    world_sql(kit.bank[0], "ALTER ROLE assent_agent NOLOGIN");
    world_server_end_sessions(kit.bank[0], "usename = 'assent_agent'");
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, "down");

    client = kit_client(&kit);
    commit_remote_transfers(client, 0);
    tx_client_close(client);
    snprintf(folder, sizeof folder, "%s/points", world_dir(kit.world));
    kit_await_admin(&kit, WORLD_ARGS("restore-point", "point", "--dir", folder), 0, "point");
    kit_await_admin(&kit, WORLD_ARGS("snapshot", "--", "true", "{snapshot}"), 0, "");
    kit_assert_sound(&kit);
}

/* Only the agent that began a branch remembers it. Each transaction loses branch 1, and has branch 2 prepared.
 */
TEST(test_resolve_asks_every_agent_for_lost_branches)
{
    tx_client *client;
    txn *t[AT_ONCE];
    struct tx_error e;

    open_kit(false, 0, "1");
    assert_int_equal(tx_client_open(&client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(kit.world),
                                                                .transaction_timeout_ms = 600000},
                                    &e),
                     TX_OK);
    for (int i = 0; i < AT_ONCE; i++) {
        t[i] = kit_begin(client);
        assert_int_equal(txn_exec(t[i], "bank_a", "SELECT 'lost'", 0, NULL, NULL, &e), TX_OK);
    }
    world_server_end_sessions(kit.bank[0], "state = 'idle in transaction'");
    for (int i = 0; i < AT_ONCE; i++) {
        char *gid;

        kit_prepare(&kit, txn_id(t[i]));
        gid = world_sql_text(kit.bank[0], "SELECT gid FROM pg_prepared_xacts");
        world_sql(kit.bank[0], "ROLLBACK PREPARED '%s'", gid);
        free(gid);
        kit_await_admin(&kit, WORLD_ARGS("resolve", txn_id(t[i]), "commit", "--yes"), 1,
                        "although an agent began it");
        txn_free(t[i]);
    }
    tx_client_close(client);
}
