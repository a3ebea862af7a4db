/* test_outage_cause: txn_cause() calls the errors of everyday outages temporary. For remote branches that rests
 * on the words of agents, coordinators and database libraries. bank_b is MariaDB. */
#include <stdio.h>

#include "libtx/client/client.h"
#include "libtx/libtx_step.h"
#include "tests/lib/kit.h"

/* What a transaction does after its first statement. */
enum next { NEXT_STATEMENT, NEXT_ONE_PHASE, NEXT_TWO_PHASES, NEXTS };

static const char *const banks[] = {"bank_a", "bank_b"};
static struct kit kit;
static tx_client *client;
static struct tx_error e;

static int set_up(void **state)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .transaction_timeout_ms = 10 * KIT_SETTLE_MS,
                                              .commit_timeout_ms = KIT_SETTLE_MS};

    (void)state;
    kit_settle(&kit);
    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    tx_client_close(client);
    return 0;
}

static int write_row(txn *t, int bank)
{
    static int n;
    char sql[64];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('row %d')", ++n);
    return txn_exec(t, banks[bank], sql, 0, NULL, NULL, &e);
}

/* Frees the transaction. */
static void assert_temporary(txn *t, int rc)
{
    struct tx_cause cause;

    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    assert_int_not_equal(rc, TX_OK);
    if (!cause.is_temporary)
        fail_msg("not temporary: %d %s", rc, e.msg);
}

static void begin_writers(txn *writers[2][NEXTS])
{
    for (int bank = 0; bank < 2; bank++) {
        for (enum next next = 0; next < NEXTS; next++) {
            writers[bank][next] = kit_begin(client);
            assert_int_equal(write_row(writers[bank][next], bank), TX_OK);
        }
        (void)txn_id(writers[bank][NEXT_TWO_PHASES]);
    }
}

static void end_writers(txn *writers[2][NEXTS])
{
    for (int bank = 0; bank < 2; bank++) {
        for (enum next next = 0; next < NEXTS; next++) {
            txn *t = writers[bank][next];

            assert_temporary(t, next == NEXT_STATEMENT ? write_row(t, bank) : txn_commit(t, TXN_COMPLETED, &e));
        }
    }
}

static void test_restarted_agents(void **state)
{
    txn *writers[2][NEXTS];

    (void)state;
    begin_writers(writers);
    for (int bank = 0; bank < 2; bank++)
        world_process_kill(kit.agent[bank]);
    kit_settle(&kit);
    end_writers(writers);
}

static void test_restarted_databases(void **state)
{
    txn *writers[2][NEXTS];

    (void)state;
    begin_writers(writers);
    for (int bank = 0; bank < 2; bank++)
        world_server_kill(kit.bank[bank]);
    kit_settle(&kit);
    end_writers(writers);
}

/* The code changes when the leader notices that the agent is gone. */
static void test_stopped_agent(void **state)
{
    int rc = TX_OK;

    (void)state;
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    client->transaction_timeout_ms = 1000;
    for (int i = 0; rc != TX_ENOTFOUND; i++) {
        txn *t = kit_begin(client);

        assert_true(i < KIT_SETTLE_MS / 100);
        rc = write_row(t, 0);
        assert_temporary(t, rc);
        world_sleep_ms(100);
    }
}

static int open_group(void **state)
{
    (void)state;
    kit_open(&kit, "outage-cause", &(struct kit_options){.mariadb = true});
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_restarted_agents, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_restarted_databases, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_stopped_agent, set_up, tear_down),
    };

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_group, NULL));
}
