/* test_agent_idle: with idle_timeout, agents give back the connections of a burst. bank_a is PostgreSQL, and
 * bank_b is MariaDB. */
#include "tests/lib/kits/banks_kit.h"

enum { BURST = 10, PATIENT_MS = 3600000 };

KIT(.mariadb = true, .agent_flags = WORLD_ARGS("--idle_timeout=500ms"));

static long long count_sessions(int bank)
{
    return world_sql_number(kit.bank[bank], "SELECT count(*) FROM %s = 'assent_agent'",
                            bank == 0 ? "pg_stat_activity WHERE usename"
                                      : "information_schema.PROCESSLIST WHERE user");
}

/* Counts the sessions that have ended without a logout. MariaDB logs a warning for each. */
static long long count_aborted(void)
{
    return world_sql_number(
        kit.bank[1],
        "SELECT variable_value FROM %s_schema.global_status WHERE variable_name = 'Aborted_clients'",
        world_is_mysql() ? "performance" : "information");
}

static txn *begin_in_both(tx_client *client)
{
    static unsigned n_receipts;
    txn *t = kit_begin(client);
    struct tx_error e;
    char sql[64];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('r%u')", n_receipts++);
    for (int i = 0; i < 2; i++) {
        if (txn_exec(t, world_server_name(kit.bank[i]), sql, 0, NULL, NULL, &e) != TX_OK)
            fail_msg("%s", e.msg);
    }
    return t;
}

TEST(test_pools_shrink_around_an_open_branch_and_grow_again)
{
    tx_client *client =
        kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = PATIENT_MS});
    long long n_aborted = count_aborted();
    txn *burst[BURST];

    for (int i = 0; i < BURST; i++)
        burst[i] = begin_in_both(client);
    assert_true(count_sessions(0) > BURST && count_sessions(1) > BURST);
    for (int i = 0; i < BURST - 1; i++)
        kit_commit(burst[i], TXN_COMPLETED);
    UNTIL (count_sessions(0) <= BURST / 2 && count_sessions(1) <= BURST / 2, KIT_SETTLE_MS)
        kit_commit(begin_in_both(client), TXN_COMPLETED);
    kit_commit(burst[BURST - 1], TXN_COMPLETED);
    UNTIL (count_sessions(0) == 1 && count_sessions(1) == 2, KIT_SETTLE_MS)
        world_sleep_ms(50);
    assert_int_equal(count_aborted(), n_aborted);
    kit_commit(begin_in_both(client), TXN_COMPLETED);
    kit_assert_sound(&kit);
    for (int i = 0; i < 2; i++)
        assert_false(world_process_logged(kit.agent[i], "state=down"));
    tx_client_close(client);
}
