/* test_early_vote: a last statement that prepares its branch returns the vote, so the leader need not ask the
 * agent for it. */
#include <pthread.h>
#include <signal.h>

#include "tests/lib/kits/client_kit.h"

struct attempt {
    const char *receipt;
    txn *t;
    int rc;
    struct tx_error e;
};

/* Begins both branches, so that the client has their marks, and then sends their last statements. */
static void *execute(void *arg)
{
    struct attempt *a = arg;
    const struct txn_statement first[] = {{"bank_a", "SELECT 1", 0, NULL, NULL},
                                          {"bank_b", "SELECT 1", 0, NULL, NULL}};
    const struct txn_statement last[] = {{"bank_a", "INSERT INTO receipts VALUES ($1)", 1, &a->receipt, NULL},
                                         {"bank_b", "INSERT INTO receipts VALUES ($1)", 1, &a->receipt, NULL}};

    a->rc = txn_exec_all(a->t, first, 2, 0, &a->e);
    if (a->rc == TX_OK)
        a->rc = txn_exec_all(a->t, last, 2, 1, &a->e);
    return NULL;
}

static txn *begin_voted(const char *receipt)
{
    struct attempt a = {.receipt = receipt, .t = kit_begin(client)};

    execute(&a);
    if (a.rc != TX_OK)
        fail_msg("%s", a.e.msg);
    return a.t;
}

static void assert_settled(const char *receipt, long long receipts)
{
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, receipt), receipts);
}

KIT();
SUITE(.set_up = set_up_client, .tear_down = tear_down_client);

TEST(test_the_decision_needs_no_agent)
{
    txn *t = begin_voted("frozen");

    world_process_signal(kit.agent[0], SIGSTOP);
    kit_commit(t, TXN_DECISION_LOGGED);
    world_process_kill(kit.agent[0]);
    world_process_start_ready(kit.agent[0], NULL);
    assert_settled("frozen", 2);
}

/* The statement succeeds, and PREPARE TRANSACTION fails on a deferred constraint. */
TEST(test_a_failed_prepare_is_no_vote)
{
    struct tx_error e;
    txn *t;

    world_sql(kit.bank[1],
              "CREATE TABLE allowed (name text PRIMARY KEY); ALTER TABLE receipts ADD FOREIGN KEY (name)"
              " REFERENCES allowed DEFERRABLE INITIALLY DEFERRED NOT VALID");
    t = begin_voted("deferred");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    assert_settled("deferred", 0);
    world_sql(kit.bank[1], "DROP TABLE allowed CASCADE");
}

static void require_standby(const char *name)
{
    world_sql(kit.bank[0], "ALTER SYSTEM SET synchronous_standby_names = '%s'", name);
    world_server_stop(kit.bank[0]);
    world_server_start(kit.bank[0]);
    kit_await_agents(&kit);
}

static bool cancels_the_wait(void *server)
{
    return world_sql_number(server, "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity"
                                    " WHERE wait_event = 'SyncRep' AND query LIKE 'PREPARE%%'") > 0;
}

/* A failover could lose this branch, although the server has answered PREPARE TRANSACTION with success. */
TEST(test_a_prepare_without_the_standby_is_no_vote)
{
    struct attempt a = {.receipt = "unconfirmed"};
    pthread_t thread;

    require_standby("nobody");
    a.t = kit_begin(client);
    assert_int_equal(pthread_create(&thread, NULL, execute, &a), 0);
    assert_true(world_wait(KIT_SETTLE_MS, cancels_the_wait, kit.bank[0]));
    pthread_join(thread, NULL);
    assert_int_equal(a.rc, TX_OK);
    assert_int_not_equal(txn_commit(a.t, TXN_DECISION_LOGGED, &a.e), TX_OK);
    txn_free(a.t);
    require_standby("");
    kit_assert_sound(&kit);
}
