/* test_business_names: an operator finds the name of a stuck transaction, and an application counts its
 * commits. */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static tx_client *client;
static PGconn *conns[2];
static char id[KIT_ID_SIZE];

FIXTURE(open_group)
{
    kit_await_agents(&kit);
    kit_connect_both(&kit, conns);
    assert_int_equal(tx_client_open(&client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(kit.world)},
                                    NULL),
                     0);
}

static txn *begin_transfer(const char *name)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_set_name(t, name), strlen(name) > 63 ? TX_ETOOBIG : TX_OK);
    snprintf(id, sizeof id, "%s", txn_id(t));
    for (int i = 0; i < 2; i++) {
        kit_enlist(t, world_server_name(kit.bank[i]), conns[i]);
        kit_move(conns[i], id, 0);
    }
    return t;
}

FIXTURE(close_group)
{
    tx_client_close(client);
    kit_disconnect_both(conns);
}

KIT(.no_reset = true);
SUITE(.open = open_group, .close = close_group);

TEST(a_client_counts_its_transactions)
{
    struct tx_error e;
    struct tx_stats s;
    txn *t;

    kit_commit(begin_transfer("a name that is too long for its limit is cut, and fails no transaction"),
               TXN_COMPLETED);
    txn_free(begin_transfer(""));
    txn_free(begin_transfer("order 1"));
    t = kit_begin(client);
    txn_set_name(t, "order 2");
    assert_string_not_equal(txn_id(t), "");
    assert_int_equal(txn_exec(t, "bank_a", "INSERT INTO checked VALUES (1), (1)", 0, NULL, NULL, &e), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "rolled back: branch 1 on bank_a voted no"));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EINVAL);
    assert_int_equal(txn_set_name(t, "late"), TX_EINVAL);
    txn_free(t);
    assert_int_equal(tx_client_stats(client, &s, sizeof s), TX_OK);
    assert_true(s.begun == 4 && s.committed == 1 && s.aborted == 1 && s.rolled_back == 2 && s.commit_us > 0);
    assert_int_equal(s.latency[TX_BUCKETS - 1].commits, 2);
}

static void *commit_in_thread(void *t)
{
    return txn_commit(t, TXN_COMPLETED, NULL) == TX_OK ? t : NULL;
}

TEST(a_commit_that_hangs_before_its_decision_has_its_name)
{
    PGconn *rival = kit_connect(&kit, 1);
    txn *t = begin_transfer("checkout 4711");
    pthread_t thread;
    void *committed;

    kit_exec(rival, "BEGIN; INSERT INTO checked VALUES (7)");
    kit_exec(conns[1], "INSERT INTO checked VALUES (7)"); /* its PREPARE waits for the rival */
    assert_int_equal(pthread_create(&thread, NULL, commit_in_thread, t), 0);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "Name         checkout 4711\nState        in doubt");
    PQfinish(rival);
    pthread_join(thread, &committed);
    assert_non_null(committed);
    txn_free(t);
}

TEST(a_name_survives_a_restart_and_stays_text)
{
    static const char logged[] = "transaction_name=\"a' event=ready %s [2J\\\\ ?\"";

    world_process_kill(kit.agent[1]);
    kit_commit(begin_transfer("a\"\nevent=ready %s\033[2J\\ \xff"), TXN_DECISION_LOGGED);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "  a\" event=ready %s [2J\\ ?\n");
    world_sql(kit.bank[1], "ROLLBACK PREPARED 'assent-%s-2'", id);
    world_process_start_ready(kit.agent[1], NULL);
    world_process_await(kit.agent[1], logged, KIT_SETTLE_MS);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "waits for an operator");
    kit_assert_admin(&kit, WORLD_ARGS("--json", "show", id), 0, "\"a\\\" event=ready %s [2J\\\\ ?\"");
    kit_assert_admin(&kit, WORLD_ARGS("forget", id, "--yes"), 0, "Forgotten");
    world_process_await(kit.coordinator, "transaction_name=\"a", KIT_SETTLE_MS);
}

TEST(an_agent_names_the_branch_that_timed_out)
{
    tx_client *hasty = kit_client(&kit);
    txn *t = kit_begin(hasty);

    txn_set_name(t, "report 9");
    assert_int_equal(txn_exec(t, "bank_a", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    world_process_await(kit.agent[0], "transaction_name=\"report 9\"", KIT_SETTLE_MS);
    txn_free(t);
    tx_client_close(hasty);
}
