/* test_outages: the coordinator, an agent or a database is down when it is needed. Also covers the fence that
 * keeps a client with an expired session from committing. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/client/client.h"
#include "tests/lib/kits/banks_kit.h"

static PGconn *conn[2];

FIXTURE(set_up)
{
    kit_connect_both(&kit, conn);
}

FIXTURE(tear_down)
{
    kit_disconnect_both(conn);
}

static tx_client *open_client(unsigned commit_timeout_ms)
{
    return kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 2000,
                                                                 .transaction_timeout_ms = 4000,
                                                                 .commit_timeout_ms = commit_timeout_ms});
}

static txn *begin(tx_client *client, const char *receipt)
{
    static const char *const names[2] = {"bank_a", "bank_b"};
    txn *t = kit_begin(client);

    for (int i = 0; i < 2; i++) {
        kit_enlist(t, names[i], conn[i]);
        kit_move(conn[i], receipt, i == 0 ? -1 : 1);
    }
    return t;
}

KIT();
SUITE(.set_up = set_up, .tear_down = tear_down);

/* The coordinator */

TEST(test_no_coordinator_at_open)
{
    struct tx_client_options options = {.coordinators = "tcp://127.0.0.1:1", .connect_timeout_ms = 300};
    struct tx_error e;
    tx_client *client;
    int rc = tx_client_open(&client, &options, &e);

    assert_true(rc == TX_EUNREACHABLE || rc == TX_ETIMEOUT);
    assert_non_null(strstr(e.msg, "127.0.0.1:1"));
}

/* The coordinator is down during the commit and comes back. The caller notices only a delay. */
TEST(test_commit_waits_for_the_coordinator)
{
    struct world_process *client;
    static struct kit_account account;

    account.n = 0;
    client = kit_start_transfers(&kit, KIT_DIRECT, 3, "ASSENT_CRASH=client.all_prepared:2=stop");
    kit_await_stop(client);
    world_process_kill(kit.coordinator);
    world_process_signal(client, SIGCONT);
    world_sleep_ms(300);
    world_process_start_ready(kit.coordinator, NULL);
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, 3);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
    kit_assert_results(&kit, &account);
}

/* The coordinator dies before the request is sent. No decision can exist, so libtx rolls back. */
TEST(test_coordinator_gone_before_commit)
{
    tx_client *client = open_client(700);
    txn *t = begin(client, "too late");
    struct tx_error e;

    world_process_kill(kit.coordinator);
    UNTIL (!rpcs_may_reach_leader(client->rpcs), KIT_SETTLE_MS)
        world_sleep_ms(10);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
    world_process_start_ready(kit.coordinator, NULL);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "too late"), 0);
    tx_client_close(client);
}

/* The coordinator does not answer the request. The result is "in doubt", with the id for a later lookup, and
 * the agents finish the prepared branches. */
TEST(test_in_doubt_when_no_answer_comes)
{
    tx_client *client = open_client(700);
    txn *t = begin(client, "doubtful");
    enum tx_outcome outcome, again;
    char id[KIT_ID_SIZE];
    struct tx_error e;

    snprintf(id, sizeof id, "%s", txn_id(t));
    world_process_signal(kit.coordinator, SIGSTOP);
    kit_await_stop(kit.coordinator);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EINDOUBT);
    assert_non_null(strstr(e.msg, id));
    txn_free(t);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
    world_process_signal(kit.coordinator, SIGCONT);
    kit_assert_sound(&kit);
    assert_int_equal(tx_client_outcome(client, id, &outcome, &e), TX_OK);
    assert_true(outcome == TX_OUTCOME_COMMITTED || outcome == TX_OUTCOME_ABORTED);
    assert_int_equal(kit_receipts(&kit, "doubtful"), outcome == TX_OUTCOME_COMMITTED ? 2 : 0);
    assert_int_equal(tx_client_outcome(client, id, &again, &e), TX_OK);
    assert_int_equal(again, outcome);
    tx_client_close(client);
}

TEST(test_coordinator_restarts_during_a_transaction)
{
    tx_client *client = open_client(10000);
    struct tx_error e;
    txn *t;

    t = begin(client, "restarted");
    assert_int_equal(world_process_stop(kit.coordinator), 0);
    world_process_start_ready(kit.coordinator, NULL);
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
    txn_free(t);
    tx_client_close(client);
    kit_assert_sound(&kit);
}

/* The agents */

/* Direct branches need no agent while all goes well. */
TEST(test_direct_branches_without_agents)
{
    tx_client *client = open_client(5000);
    struct tx_error e;
    txn *t;

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    t = begin(client, "no agents");
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
    txn_free(t);
    tx_client_close(client);
    kit_assert_sound(&kit);
}

TEST(test_decided_branches_wait_for_their_agent)
{
    tx_client *client = open_client(5000);
    struct tx_error e;
    txn *t;

    world_process_kill(kit.agent[1]);
    t = begin(client, "waiting");
    if (txn_commit(t, TXN_DECISION_LOGGED, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
    txn_free(t);
    tx_client_close(client);
    world_sleep_ms(300);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    world_process_start_ready(kit.agent[1], NULL);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "waiting"), 2);
}

TEST(test_remote_branch_of_a_dead_agent)
{
    tx_client *client = open_client(5000);
    struct tx_error e;
    txn *t;
    int rc;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    assert_int_equal(txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance - 1", 0, NULL, NULL, &e),
                     TX_OK);
    assert_int_equal(txn_exec(t, "bank_b", "UPDATE accounts SET balance = balance + 1", 0, NULL, NULL, &e),
                     TX_OK);
    world_process_kill(kit.agent[1]);
    world_process_start_ready(kit.agent[1], NULL);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    assert_int_equal(rc, TX_EROLLBACK);
    txn_free(t);
    tx_client_close(client);
    kit_assert_sound(&kit);
}

/* The servers */

TEST(test_agents_survive_a_restart_of_postgresql)
{
    static struct kit_account account;
    struct world_process *client;

    account.n = 0;
    world_server_stop(kit.bank[0]);
    world_sleep_ms(300);
    world_server_start(kit.bank[0]);
    /* The agent needs a moment to be back; then remote branches work as before. */
    for (int i = 0; i < 50 && (account.n == 0 || account.results[account.n - 1].rc != TX_OK); i++) {
        account.n = 0;
        client = kit_start_transfers(&kit, KIT_REMOTE, 2, NULL);
        kit_hear(client, &account, KIT_SETTLE_MS);
        assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    }
    assert_int_equal(account.results[account.n - 1].rc, TX_OK);
    kit_assert_results(&kit, &account);
}

/* A server is down when its branch must commit, and returns after the other branch has finished. */
TEST(test_server_away_in_phase_two)
{
    static struct kit_account account;
    struct world_process *client;

    account.n = 0;
    client = kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.decided=kill");
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), -SIGKILL);
    world_server_kill(kit.bank[1]);
    world_sleep_ms(2500);
    world_server_start(kit.bank[1]);
    kit_assert_results(&kit, &account);
    assert_int_equal(kit_receipts(&kit, account.results[0].id), 2);
}

/* The fence */

/* The client is stopped with all branches prepared, until its session expires and they are rolled back. Its
 * request to commit must then be refused. */
TEST(test_expired_session_cannot_commit)
{
    enum { TRANSFERS = 50 };
    static struct kit_account account;
    struct world_process *client;

    account.n = 0;
    client = kit_start_transfers(&kit, KIT_DIRECT, TRANSFERS, "ASSENT_CRASH=client.all_prepared=stop");
    kit_await_stop(client);
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    world_process_signal(client, SIGCONT);
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, TRANSFERS);
    assert_int_equal(account.results[0].rc, TX_EROLLBACK);
    /* libtx opened a new session when a heartbeat showed that the old one had expired. */
    assert_int_equal(account.results[TRANSFERS - 1].rc, TX_OK);
    kit_assert_results(&kit, &account);
}
