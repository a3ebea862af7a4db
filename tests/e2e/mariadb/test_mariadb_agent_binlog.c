/* test_mariadb_agent_binlog: an agent's commits must be durable in a MariaDB server with a binary log. InnoDB
 * then skips the flush of some commits and relies on binary log recovery, which ignores XA. */
#include <stdio.h>

#include "tests/lib/kits/client_kit.h"

enum { CRASHES = 6 };

static void insert(txn *t, const char *bank, int number)
{
    struct tx_error e;
    char sql[96];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%d')", number);
    if (txn_exec(t, bank, sql, 0, NULL, NULL, &e) != TX_OK)
        fail_msg("%s: %s", sql, e.msg);
}

static void crash(struct world_server *s)
{
    world_server_kill(s);
    world_server_start(s);
    kit_await_agents(&kit);
}

/* Kills the server right after each commit returns. With `both`, a second branch forces two phases. */
static void assert_commits_outlive_crashes(bool both)
{
    for (int i = 0; i < CRASHES; i++) {
        txn *t = kit_begin(client);

        insert(t, "bank_b", i);
        if (both)
            insert(t, "bank_a", i);
        kit_commit(t, TXN_COMPLETED);
        crash(kit.bank[1]);
        if (world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM receipts WHERE name = '%d'", i) != 1)
            fail_msg("commit %d was acknowledged, and is gone", i);
    }
}

KIT(.mariadb = true, .settings = WORLD_ARGS("log-bin=binlog", "server-id=1", "sync-binlog=1"));
SUITE(.set_up = set_up_client, .tear_down = tear_down_client);

TEST(test_one_phase_outlives_a_crash)
{
    assert_commits_outlive_crashes(false);
    assert_int_equal(world_prepared_count(kit.bank[1]), 0);
}

TEST(test_prepared_commit_outlives_a_crash)
{
    assert_commits_outlive_crashes(true);
    kit_assert_sound(&kit);
}

TEST(test_doctor_knows_the_binary_log)
{
    const char *const *doctor = WORLD_ARGS("doctor");

    kit_assert_admin(&kit, doctor, 0, "the binary log is on, and forced to the disk");
    world_sql(kit.bank[1], "SET GLOBAL sync_binlog = 0");
    kit_assert_admin(&kit, doctor, 3, "SET GLOBAL sync_binlog = 1");
    world_sql(kit.bank[1], "SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = %d",
              world_is_mysql() ? 1 : 3); /* only MariaDB has the value 3 */
    kit_assert_admin(&kit, doctor, 0, "every commit is forced to the disk");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 0,
                     "prepared branches are forced to the disk");
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
}

static bool old_receipt_is_gone(void *arg)
{
    (void)arg;
    return world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM assent.receipt WHERE gid = 'old'") == 0;
}

/* binlog_format = STATEMENT refuses some statements at READ COMMITTED. The restart makes the agent delete old
 * receipts sooner. */
TEST(test_old_receipts_go_in_statement_format)
{
    world_sql(kit.bank[1], "SET GLOBAL binlog_format = 'STATEMENT';"
                           "INSERT INTO assent.receipt VALUES ('old', 1, NOW() - INTERVAL 9 DAY)");
    world_process_kill(kit.agent[1]);
    world_process_start_ready(kit.agent[1], NULL);
    if (!world_wait(KIT_SETTLE_MS, old_receipt_is_gone, NULL))
        fail_msg("the old receipt stays");
    world_sql(kit.bank[1], "SET GLOBAL binlog_format = 'MIXED'");
}
