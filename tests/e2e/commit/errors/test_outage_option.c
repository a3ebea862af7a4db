/* test_outage_option: clients with outage = "fail". Their other timeouts are an hour, so a call that waits for
 * the group hangs the test. bank_a is on PostgreSQL, and bank_b on MariaDB. */
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "libtx/libtx_call.h"
#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/banks_kit.h"

KIT(.mariadb = true);

enum { A, B, CONNECT_MS = 1000, FOR_EVER_MS = 3600000, POLL_US = 10000 };

#define WRITE "INSERT INTO receipts VALUES ('row')"

static tx_client *client;
static PGconn *pg;
static MYSQL *my;
static struct tx_error e;

FIXTURE(set_up)
{
    char path[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .identity = world_identity(kit.world, "client", path),
                                              .keys = world_keys(kit.world, keys),
                                              .connect_timeout_ms = CONNECT_MS,
                                              .session_timeout_ms = FOR_EVER_MS,
                                              .transaction_timeout_ms = FOR_EVER_MS,
                                              .commit_timeout_ms = FOR_EVER_MS,
                                              .outage = "fail"};

    assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
    pg = kit_connect(&kit, A);
    my = kit_connect_mariadb(world_server_port(kit.bank[B]));
}

FIXTURE(tear_down)
{
    tx_client_close(client);
    mysql_close(my);
    PQfinish(pg);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

static int write_a(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    assert_int_equal(txn_enlist_pg(t, "bank_a", pg, error), TX_OK);
    kit_exec(pg, WRITE);
    return 0;
}

static int write_both(txn *t, void *arg, struct tx_error *error)
{
    assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, error), TX_OK);
    assert_int_equal(mysql_query(my, WRITE), 0);
    return write_a(t, arg, error);
}

static int write_remote(txn *t, void *arg, struct tx_error *error)
{
    const struct txn_statement last = {.resource = "bank_b", .text = WRITE};

    (void)arg;
    return txn_exec_all(t, &last, 1, 1, error);
}

static int write_mixed(txn *t, void *arg, struct tx_error *error)
{
    return write_a(t, arg, error) || write_remote(t, arg, error);
}

static int use_unknown_agent(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    return txn_exec(t, "bank_a", WRITE, 0, NULL, NULL, error);
}

static int read_id(txn *t, void *arg, struct tx_error *error)
{
    (void)txn_id(t);
    return write_a(t, arg, error);
}

static int lock(txn *t, void *arg, struct tx_error *error)
{
    return write_a(t, arg, error) || txn_lock(t, "a name", TX_LOCK_EXCLUSIVE, FOR_EVER_MS / 2, error);
}

static int call(txn *t, void *arg, struct tx_error *error)
{
    tx_call *opened;

    return write_a(t, arg, error) || txn_call(t, "shop", &opened, error);
}

static void assert_commits(txn_work *work, int n_rows)
{
    UNTIL (txn_run(client, work, NULL, 1, NULL, &e) != TX_EROLLBACK, KIT_SETTLE_MS)
        usleep(POLL_US);
    UNTIL (kit_receipts(&kit, "row") == n_rows, KIT_SETTLE_MS)
        usleep(POLL_US);
    world_sql(kit.bank[A], "DELETE FROM receipts");
    world_sql(kit.bank[B], "DELETE FROM receipts");
}

static void begin_outage(void)
{
    world_process_kill(kit.coordinator);
    txn_free(kit_begin(client)); /* its acknowledgement causes a heartbeat */
    UNTIL (rpcs_is_failing(client->rpcs), KIT_SETTLE_MS)
        usleep(POLL_US);
}

static long long count_prepares_in_b(void)
{
    return world_sql_number(kit.bank[B], "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS"
                                         " WHERE VARIABLE_NAME = 'COM_XA_PREPARE'");
}

static void assert_each_need_fails(void)
{
    txn_work *const needs[] = {write_both, write_mixed, use_unknown_agent, read_id, lock, call};
    long long prepares = count_prepares_in_b();
    tx_lock *held;

    pthread_mutex_lock(&client->session.mutex);
    client->session.connect_timeout_ms = FOR_EVER_MS;
    pthread_mutex_unlock(&client->session.mutex);
    for (size_t i = 0; i < sizeof needs / sizeof *needs; i++) {
        assert_int_equal(txn_run(client, needs[i], NULL, 2, NULL, &e), TX_EROLLBACK);
        if (strstr(e.msg, "after 2 attempts") == NULL || strstr(e.msg, "no coordinator answered") == NULL ||
            strstr(e.msg, "check txcoordd and the firewall") == NULL)
            fail_msg("need %zu: %s", i, e.msg);
    }
    assert_int_equal(tx_lock_acquire(client, "a name", TX_LOCK_EXCLUSIVE, 0, &held, &e), TX_EUNREACHABLE);
    assert_int_equal(tx_lock_acquire(client, "a name", TX_LOCK_EXCLUSIVE, 0, &held, NULL), TX_EUNREACHABLE);
    assert_int_equal(count_prepares_in_b(), prepares);
    assert_int_equal(kit_receipts(&kit, "row"), 0);
}

TEST(test_with_a_session_only_one_database_commits_until_the_group_answers)
{
    assert_commits(write_both, 2);
    assert_commits(write_mixed, 2);
    begin_outage();
    assert_each_need_fails();
    assert_commits(write_a, 1);
    assert_commits(write_remote, 1);
    world_process_start_ready(kit.coordinator, NULL);
    assert_commits(write_both, 2);
}

TEST(test_without_a_session_nothing_waits_for_one)
{
    begin_outage();
    assert_each_need_fails();
    assert_commits(write_a, 1);
    world_process_start_ready(kit.coordinator, NULL);
    assert_commits(write_both, 2);
}

/* A busy machine may notice the outage before the request leaves, so the test repeats until one has left. */
TEST(test_a_requested_decision_stays_in_doubt_and_is_finished_later)
{
    enum tx_outcome outcome;
    char id[TXN_ID_SIZE];
    int rc = TX_EROLLBACK;

    UNTIL (rc != TX_EROLLBACK, KIT_SETTLE_MS) {
        world_process_signal(kit.coordinator, SIGCONT);
        assert_commits(write_both, 2);
        world_process_signal(kit.coordinator, SIGSTOP);
        kit_await_stop(kit.coordinator);
        rc = txn_run(client, write_both, NULL, 1, id, &e);
    }
    assert_int_equal(rc, TX_EINDOUBT);
    assert_int_equal(tx_client_outcome(client, id, &outcome, &e), TX_EUNREACHABLE);
    world_process_signal(kit.coordinator, SIGCONT);
    UNTIL (kit_receipts(&kit, "row") == 2, KIT_SETTLE_MS)
        usleep(POLL_US);
}

static void *wait_for_lock(void *t)
{
    return rpc_is_unanswered(txn_lock(t, "a name", TX_LOCK_EXCLUSIVE, FOR_EVER_MS / 2, &e)) ? NULL : e.msg;
}

TEST(test_a_wait_for_a_lock_ends_and_a_release_is_delivered_later)
{
    pthread_t thread;
    tx_lock *held;
    void *wrong_error;
    txn *t;

    UNTIL (tx_lock_acquire(client, "a name", TX_LOCK_EXCLUSIVE, 0, &held, &e) == TX_OK, KIT_SETTLE_MS)
        usleep(POLL_US);
    t = kit_begin(client);
    assert_int_equal(pthread_create(&thread, NULL, wait_for_lock, t), 0);
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, t->text);
    begin_outage();
    assert_int_equal(pthread_join(thread, &wrong_error), 0);
    assert_null(wrong_error);
    txn_free(t);
    assert_int_equal(tx_lock_release(held, &e), TX_EUNREACHABLE);
    world_process_start_ready(kit.coordinator, NULL);
    assert_commits(lock, 1);
}
