/* test_no_session: clients that start during an outage, or thaw after a freeze. bank_a is on PostgreSQL, and
 * bank_b on MariaDB with a binary log. The scenario `outage` of tests/e2e/drivers has the cases of each driver.
 */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/libtx_call.h"
#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

KIT(.mariadb = true, .settings = WORLD_ARGS("log-bin=binlog", "sync-binlog=1"));

enum { A, B, CONNECT_MS = 200, FOR_EVER_MS = 3600000, SESSION_MS = 1000, POLL_US = 10000 };
enum { OUTAGE_FREEZE_MS = 3100 }; /* long enough to be noticed after an unanswered heartbeat */

#define WRITE "INSERT INTO receipts VALUES ('row')"

static tx_client *client;
static PGconn *pg;
static MYSQL *my;
static struct tx_error e;
static unsigned n_runs;

static void new_client(const char *identity)
{
    char path[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .identity = world_identity(kit.world, identity, path),
                                              .keys = world_keys(kit.world, keys),
                                              .connect_timeout_ms = CONNECT_MS};

    assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
}

FIXTURE(set_up)
{
    world_process_kill(kit.coordinator);
    new_client("client");
    pg = kit_connect(&kit, A);
    my = kit_connect_mariadb(world_server_port(kit.bank[B]));
    n_runs = 0;
}

FIXTURE(tear_down)
{
    mysql_close(my);
    PQfinish(pg);
    tx_client_close(client);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

static void assert_says(const char *part)
{
    if (strstr(e.msg, part) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", e.msg, part);
}

static int write_a(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    n_runs++;
    assert_int_equal(txn_enlist_pg(t, "bank_a", pg, error), TX_OK);
    kit_exec(pg, WRITE);
    return 0;
}

static int write_b(txn *t, void *sql, struct tx_error *error)
{
    assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, error), TX_OK);
    assert_int_equal(mysql_query(my, sql != NULL ? sql : WRITE), 0);
    mysql_free_result(mysql_store_result(my));
    return 0;
}

static int write_both(txn *t, void *arg, struct tx_error *error)
{
    return write_a(t, arg, error) || write_b(t, arg, error);
}

/* Waits until the client has noticed the outage. Then raises its connect timeout, so that only a session or an
 * interrupt ends a later wait. */
static void enter_outage_and_wait_for_ever(void)
{
    txn_free(kit_begin(client));
    pthread_mutex_lock(&client->session.mutex);
    client->session.connect_timeout_ms = FOR_EVER_MS;
    pthread_mutex_unlock(&client->session.mutex);
}

/* What needs a session */

static int execute(txn *t, struct tx_error *error)
{
    return txn_exec(t, "bank_b", WRITE, 0, NULL, NULL, error);
}

static int lock(txn *t, struct tx_error *error)
{
    return txn_lock(t, "a name", TX_LOCK_EXCLUSIVE, 0, error);
}

static int call(txn *t, struct tx_error *error)
{
    tx_call *opened;

    return txn_call(t, "shop", &opened, error);
}

static int export(txn *t, struct tx_error *error)
{
    char context[TXN_CONTEXT_SIZE];

    return txn_export(t, "stock", context, error);
}

static const struct need {
    int (*use)(txn *t, struct tx_error *error);
    const char *text;
} needs[] = {
    {execute, "a remote branch needs a session"},
    {export, "a remote branch needs a session"},
    {lock, "a named lock needs a session"},
    {call, "a call needs a session"},
};

TEST(test_a_program_that_ignores_the_refusal_commits_nothing)
{
    for (const struct need *n = needs; n < needs + sizeof needs / sizeof *needs; n++) {
        txn *t = kit_begin(client);
        struct tx_cause cause;

        (void)write_a(t, NULL, &e);
        assert_int_equal(n->use(t, &e), TX_EUNREACHABLE);
        assert_says(n->text);
        assert_says("no coordinator answered");
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
        assert_says(n->text);
        assert_says("check txcoordd and the firewall");
        txn_cause(t, &cause, sizeof cause);
        assert_true(cause.is_temporary);
        assert_string_equal(txn_id(t), "");
        txn_free(t);
        assert_int_equal(kit_receipts(&kit, "row"), 0);
    }
}

static int write_and_use(txn *t, void *need, struct tx_error *error)
{
    return write_a(t, NULL, error) || ((const struct need *)need)->use(t, NULL);
}

TEST(test_txn_run_repeats_after_each_refusal)
{
    for (size_t i = 0; i < sizeof needs / sizeof *needs; i++) {
        struct need n = needs[i];

        n_runs = 0;
        assert_int_equal(txn_run(client, write_and_use, &n, 2, NULL, &e), TX_EROLLBACK);
        assert_says(n.text);
        assert_int_equal(n_runs, 2);
    }
}

TEST(test_what_cannot_do_without_a_session_still_reports_the_outage)
{
    const struct tx_client_options options = {
        .coordinators = world_coordinators(kit.world), .insecure = 1, .connect_timeout_ms = CONNECT_MS};
    tx_client *other;
    tx_lock *held;

    assert_int_equal(txn_run(client, write_a, NULL, 1, NULL, &e), TX_OK);
    assert_int_equal(tx_lock_acquire(client, "a name", TX_LOCK_EXCLUSIVE, 0, &held, &e), TX_EUNREACHABLE);
    assert_says("open a session: no coordinator answered");
    assert_int_equal(tx_client_open(&other, &options, &e), TX_EUNREACHABLE);
}

TEST(test_mariadb_commits_only_if_one_phase_is_durable)
{
    char read[] = "SELECT count(*) FROM receipts";
    long long prepares =
        world_sql_number(kit.bank[B], "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS"
                                      " WHERE VARIABLE_NAME = 'COM_XA_PREPARE'");

    assert_int_equal(txn_run(client, write_b, read, 1, NULL, &e), TX_OK);
    assert_int_equal(txn_run(client, write_b, NULL, 2, NULL, &e), TX_EROLLBACK);
    assert_says("after 2 attempts: rolled back: a write to MariaDB with a binary log needs a session");
    assert_int_equal(kit_receipts(&kit, "row"), 0);
    world_sql(kit.bank[B], "SET GLOBAL innodb_flush_log_at_trx_commit = 3");
    assert_int_equal(txn_run(client, write_b, NULL, 1, NULL, &e), TX_OK);
    world_sql(kit.bank[B], "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    assert_int_equal(kit_receipts(&kit, "row"), 1);
    assert_int_equal(world_sql_number(kit.bank[B], "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS"
                                                   " WHERE VARIABLE_NAME = 'COM_XA_PREPARE'"),
                     prepares);
    world_sql(kit.bank[B], "DELETE FROM receipts");
}

/* Waits */

TEST(test_only_the_first_begin_waits_and_warns)
{
    struct tx_request r;
    txn *t;

    assert_int_equal(txn_start(client, &t, &e), TX_OK);
    assert_int_equal(step_run(t, &e), TX_OK);
    assert_says("still trying to open a session");
    assert_says("check txcoordd and the firewall");
    txn_free(t);

    assert_int_equal(txn_start(client, &t, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_DONE);
    assert_int_equal(r.result.code, TX_OK);
    assert_string_equal(r.result.msg, "");
    txn_free(t);
}

static void *run_both(void *rc)
{
    *(int *)rc = txn_run(client, write_both, NULL, 2, NULL, &e);
    return NULL;
}

static long long count_rollbacks_in_b(void)
{
    return world_sql_number(kit.bank[B], "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS"
                                         " WHERE VARIABLE_NAME = 'COM_XA_ROLLBACK'");
}

TEST(test_a_refused_transaction_frees_its_locks_and_then_waits_for_the_group)
{
    long long rollbacks = count_rollbacks_in_b();
    pthread_t thread;
    int rc;

    enter_outage_and_wait_for_ever();
    assert_int_equal(pthread_create(&thread, NULL, run_both, &rc), 0);
    UNTIL (count_rollbacks_in_b() > rollbacks, KIT_SETTLE_MS)
        usleep(POLL_US);
    UNTIL (world_sql_number(kit.bank[A],
                            "SELECT count(*) FROM pg_stat_activity WHERE backend_xid IS NOT NULL") == 0,
           KIT_SETTLE_MS)
        usleep(POLL_US);
    world_process_start_ready(kit.coordinator, NULL);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(rc, TX_OK);
    assert_int_equal(n_runs, 2);
    assert_int_equal(kit_receipts(&kit, "row"), 2);
}

static txn *start_waiting_rollback(void)
{
    struct tx_request r;
    txn *t = kit_begin(client);

    assert_int_equal(lock(t, &e), TX_EUNREACHABLE);
    assert_int_equal(txn_start_rollback(t, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_WAIT);
    return t;
}

TEST(test_an_interrupt_or_txn_free_ends_that_wait)
{
    txn *t;

    enter_outage_and_wait_for_ever();
    t = start_waiting_rollback();
    txn_interrupt(t);
    assert_int_equal(step_run(t, &e), TX_OK);
    txn_free(t);
    txn_free(start_waiting_rollback());
}

static int try_to_begin(void)
{
    txn *t;
    int rc = txn_begin(client, &t, &e);

    if (rc == TX_OK)
        txn_free(t);
    return rc;
}

TEST(test_a_refused_key_ends_the_outage_with_an_error)
{
    char key[KEY_TEXT_SIZE];

    tx_client_close(client);
    world_identity_make(kit.world, "stranger", key);
    new_client("stranger");
    assert_int_equal(try_to_begin(), TX_OK);
    world_process_start_ready(kit.coordinator, NULL);
    UNTIL (try_to_begin() == TX_EDENIED, KIT_SETTLE_MS)
        usleep(POLL_US);
    assert_int_equal(try_to_begin(), TX_EDENIED);
}

TEST(test_a_refused_key_is_no_outage_while_one_node_is_down)
{
    char key[KEY_TEXT_SIZE], path[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE], nodes[WORLD_PATH_SIZE];
    struct tx_client_options options = {.coordinators = nodes, .connect_timeout_ms = 2000};

    tx_client_close(client);
    world_process_start_ready(kit.coordinator, NULL);
    world_node_new(kit.world, 2, false, NULL);
    snprintf(nodes, sizeof nodes, "%s,%s", world_coordinators(kit.world), world_node_address(kit.world, 2));
    world_identity_make(kit.world, "outsider", key);
    options.identity = world_identity(kit.world, "outsider", path);
    options.keys = world_keys(kit.world, keys);
    assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
    assert_int_not_equal(try_to_begin(), TX_OK);
    assert_says("key");
}

/* Freezes */

/* Stops its whole process before each transaction, and reports the transaction's id and result. */
static int begin_after_each_freeze(void)
{
    for (;;) {
        txn *t;

        raise(SIGSTOP);
        if (txn_begin(client, &t, &e) != TX_OK)
            return 1;
        world_client_report("%llu", (unsigned long long)t->id.session);
        txn_free(t);
    }
}

static int run_frozen(int argc, char **argv)
{
    const struct tx_client_options options = {.session_timeout_ms = SESSION_MS, .connect_timeout_ms = 2000};

    (void)argc;
    (void)argv;
    if (tx_client_open(&client, &options, &e) != TX_OK)
        return 1;
    return begin_after_each_freeze();
}

CLIENT("frozen", run_frozen);

static unsigned long long thaw(struct world_process *p)
{
    char line[WORLD_LINE_SIZE];

    world_process_signal(p, SIGCONT);
    assert_true(world_client_hear(p, line, KIT_SETTLE_MS));
    kit_await_stop(p);
    return strtoull(line, NULL, 10);
}

static struct world_process *start_frozen(const char *name)
{
    struct world_process *p;

    world_process_start_ready(kit.coordinator, NULL);
    p = world_client_start(kit.world, name, NULL, WORLD_ARGS(name));
    kit_await_stop(p);
    return p;
}

static double count_sessions(void)
{
    int code;
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), &code);
    double n =
        cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(status, "ledger"), "open_sessions"));

    cJSON_Delete(status);
    return n;
}

TEST(test_a_begin_after_a_long_freeze_has_a_new_session)
{
    struct world_process *p = start_frozen("frozen");
    unsigned long long session = thaw(p);

    for (int round = 0; round < 3; round++) {
        unsigned long long expired = session;

        UNTIL (count_sessions() == 0, KIT_SETTLE_MS)
            usleep(POLL_US);
        session = thaw(p);
        assert_true(session > expired && session < TXID_PRIVATE);
    }
    world_process_kill(p);
}

TEST(test_a_freeze_during_an_outage_ends_no_session)
{
    struct world_process *p = start_frozen("frozen");
    unsigned long long session = thaw(p);

    world_process_kill(kit.coordinator);
    usleep(2000 * SESSION_MS);
    assert_int_equal(thaw(p), session);
    world_process_kill(p);
}

/* Like run_frozen(), but it first sees a request go unanswered, and then gets a connect timeout of an hour. */
static int run_frozen_in_outage(int argc, char **argv)
{
    const struct tx_client_options options = {.session_timeout_ms = SESSION_MS};

    (void)argc;
    (void)argv;
    if (tx_client_open(&client, &options, &e) != TX_OK)
        return 1;
    raise(SIGSTOP);
    while (rpcs_get_outage(client->rpcs) == OUTAGE_NONE)
        usleep(POLL_US);
    pthread_mutex_lock(&client->session.mutex);
    client->session.connect_timeout_ms = FOR_EVER_MS;
    world_client_report("%llu", (unsigned long long)client->session.id);
    pthread_mutex_unlock(&client->session.mutex);
    return begin_after_each_freeze();
}

CLIENT("frozen_in_outage", run_frozen_in_outage);

TEST(test_a_thaw_in_a_known_outage_asks_briefly_and_notices_its_end)
{
    struct world_process *p = start_frozen("frozen_in_outage");
    unsigned long long session;

    world_process_kill(kit.coordinator);
    session = thaw(p);
    usleep(1000 * OUTAGE_FREEZE_MS);
    assert_int_equal(thaw(p), session);
    world_process_start_ready(kit.coordinator, NULL);
    /* The first thaw gets the new session, unless the machine is too busy to answer within a second. */
    do
        usleep(1000 * OUTAGE_FREEZE_MS);
    while (thaw(p) == session && ++n_runs < 5);
    assert_in_range(thaw(p), session + 1, TXID_PRIVATE - 1);
    world_process_kill(p);
}
