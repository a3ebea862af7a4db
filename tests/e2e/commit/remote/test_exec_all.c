/* test_exec_all: txn_exec_all() runs statements on several resources concurrently, and prepares the branches
 * along with their last statements. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/client_kit.h"

FIXTURE(open_group)
{
    world_sql(kit.bank[0], "SET ROLE app; CREATE TABLE numbered (id serial, x text)");
}

/* Helpers */

#define TRANSFER                                                                                  \
    "WITH moved AS (UPDATE accounts SET balance = balance + $1 WHERE id = 1 RETURNING balance), " \
    "written AS (INSERT INTO receipts VALUES ($2)) SELECT balance FROM moved"

/* Debits bank_a and credits bank_b. `rows` receives both results, unless it is NULL. */
static int transfer(txn *t, const char *receipt, int last, txn_rows *rows[2], struct tx_error *e)
{
    const char *out[] = {"-5", receipt}, *in[] = {"5", receipt};
    const struct txn_statement s[] = {{"bank_a", TRANSFER, 2, out, rows != NULL ? &rows[0] : NULL},
                                      {"bank_b", TRANSFER, 2, in, rows != NULL ? &rows[1] : NULL}};

    return txn_exec_all(t, s, 2, last, e);
}

static txn *begin_transfer(const char *receipt, int last)
{
    struct tx_error e;
    txn *t = kit_begin(client);

    if (transfer(t, receipt, last, NULL, &e) != TX_OK)
        fail_msg("txn_exec_all: %s", e.msg);
    return t;
}

/* Commits one transfer, so that the client knows both agents and expects both branches to write. */
static void warm_up(void)
{
    static unsigned n;
    char receipt[32];

    snprintf(receipt, sizeof receipt, "warm %u", n++);
    kit_commit(begin_transfer(receipt, 0), TXN_COMPLETED);
}

static long long prepared(void)
{
    long long n = 0;

    for (int i = 0; i < 2; i++)
        n += world_sql_number(kit.bank[i], "SELECT count(*) FROM pg_prepared_xacts");
    return n;
}

static void assert_receipts(const char *receipt, long long want)
{
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, receipt), want);
}

KIT();
SUITE(.open = open_group, .set_up = set_up_client, .tear_down = tear_down_client);

/* Tests */

TEST(test_rows_of_all)
{
    txn_rows *rows[2];
    struct tx_error e;
    txn *t = kit_begin(client);

    assert_int_equal(transfer(t, "rows", 0, rows, &e), TX_OK);
    assert_string_equal(txn_rows_value(rows[0], 0, 0), "995");
    assert_string_equal(txn_rows_value(rows[1], 0, 0), "1005");
    txn_rows_free(rows[0]);
    txn_rows_free(rows[1]);
    assert_int_equal(transfer(t, "rows again", 0, NULL, &e), TX_OK); /* more statements may follow */
    assert_int_equal(txn_exec(t, "bank_a", "SELECT 1", 0, NULL, NULL, &e), TX_OK);
    assert_int_equal(txn_exec_all(t, NULL, 0, 0, &e), TX_OK);
    assert_int_equal(prepared(), 0);
    kit_commit(t, TXN_COMPLETED);
    assert_receipts("rows", 2);
    assert_receipts("rows again", 2);
}

/* Includes the client's first transaction, whose branches are prepared in the ordinary way. */
TEST(test_last_and_commit)
{
    kit_commit(begin_transfer("first", 1), TXN_COMPLETED);
    assert_receipts("first", 2);
    for (int i = 0; i < 10; i++) {
        char receipt[32];

        snprintf(receipt, sizeof receipt, "last %d", i);
        kit_commit(begin_transfer(receipt, 1), TXN_COMPLETED);
        assert_int_equal(kit_receipts(&kit, receipt), 2);
    }
}

TEST(test_a_statement_after_the_last_forbids_the_commit)
{
    txn *t = begin_transfer("before more", 1);
    txn_rows *rows[2];
    struct tx_error e;

    assert_int_equal(transfer(t, "more", 0, rows, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, "last statement"));
    assert_null(rows[0]);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    assert_receipts("before more", 0);
}

/* Returns whether the last statements prepared both branches. They do so only if the client has just heard from
 * the agents, so a slow machine may need several tries. */
static bool is_prepared(void *arg)
{
    txn *t;
    long long n;

    (void)arg;
    warm_up();
    t = begin_transfer("prepared", 1);
    for (int i = 0; i < 10 && (n = prepared()) < 2; i++)
        world_sleep_ms(10);
    if (n == 2)
        kit_commit(t, TXN_COMPLETED);
    else
        txn_free(t);
    return n == 2;
}

TEST(test_last_prepares)
{
    assert_true(world_wait(KIT_SETTLE_MS, is_prepared, NULL));
    assert_receipts("prepared", 2);
}

TEST(test_last_and_rollback)
{
    struct tx_error e;
    txn *t;

    warm_up();
    t = begin_transfer("undone", 1);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    assert_int_equal(prepared(), 0);
    txn_free(t);
    assert_receipts("undone", 0);
}

struct background_exec {
    txn *t;
    txn_rows *rows[2];
    int rc;
    struct tx_error e;
};

static void *execute(void *arg)
{
    struct background_exec *j = arg;
    const struct txn_statement s[] = {
        {"bank_a", "INSERT INTO numbered (x) VALUES ('a') RETURNING id, pg_sleep(1)", 0, NULL, &j->rows[0]},
        {"bank_b", "INSERT INTO receipts VALUES ('numbered')", 0, NULL, &j->rows[1]}};

    j->rc = txn_exec_all(j->t, s, 2, 1, &j->e);
    return NULL;
}

/* The application never commits. The prepared branches must be gone after it closes its session. */
TEST(test_last_and_no_more)
{
    warm_up();
    txn_free(begin_transfer("left", 1));
    tx_client_close(client);
    client = kit_client(&kit);
    assert_receipts("left", 0);
}

static bool none_is_prepared(void *arg)
{
    (void)arg;
    return prepared() == 0;
}

/* The application neither commits nor closes its session, so the transaction's timeout ends the branches. */
TEST(test_last_and_silence)
{
    txn *t;

    warm_up();
    t = begin_transfer("silence", 1);
    assert_true(world_wait(KIT_SETTLE_MS, none_is_prepared, NULL));
    txn_free(t);
    assert_receipts("silence", 0);
}

/* While PREPARE waits for a standby, the agent's scans already see the branch in pg_prepared_xacts. */
TEST(test_last_waits_for_a_standby)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .transaction_timeout_ms = KIT_SETTLE_MS};
    struct background_exec j = {.t = NULL};
    pthread_t thread;

    tx_client_close(client);
    assert_int_equal(tx_client_open(&client, &options, &j.e), TX_OK);
    warm_up();
    world_sql(kit.bank[0], "ALTER SYSTEM SET synchronous_standby_names = 'nobody'");
    world_sql(kit.bank[0], "SELECT pg_reload_conf()");
    j.t = kit_begin(client);
    assert_int_equal(pthread_create(&thread, NULL, execute, &j), 0);
    world_sleep_ms(4000); /* lets the agent scan a few times */
    world_sql(kit.bank[0], "ALTER SYSTEM RESET synchronous_standby_names");
    world_sql(kit.bank[0], "SELECT pg_reload_conf()");
    pthread_join(thread, NULL);
    if (j.rc != TX_OK)
        fail_msg("%s", j.e.msg);
    txn_rows_free(j.rows[0]);
    txn_rows_free(j.rows[1]);
    kit_commit(j.t, TXN_COMPLETED);
    kit_settle(&kit);
}

enum { THREADS = 12, EACH = 300 };

static void *ask(void *arg)
{
    intptr_t bad = 0;

    (void)arg;
    for (int i = 0; i < EACH; i++) {
        txn *t = kit_begin(client);
        txn_rows *rows = NULL;
        struct tx_error e;

        bad += txn_exec(t, i % 2 == 0 ? "bank_a" : "bank_b", "SELECT 42", 0, NULL, &rows, &e) != TX_OK ||
               strcmp(txn_rows_value(rows, 0, 0), "42") != 0;
        txn_rows_free(rows);
        txn_free(t);
    }
    return (void *)bad;
}

/* One thread reads for all, so an answer may arrive before its own thread waits for it. */
TEST(test_many_threads)
{
    pthread_t threads[THREADS];

    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, ask, NULL), 0);
    for (int i = 0; i < THREADS; i++) {
        void *bad;

        pthread_join(threads[i], &bad);
        assert_null(bad);
    }
}

/* The server still executes and prepares the statement. Executing it again would return rows that differ from
 * the committed ones. */
TEST(test_the_agent_dies_meanwhile)
{
    struct background_exec j = {.t = NULL};
    pthread_t thread;
    long long drawn, reported;

    warm_up();
    drawn = world_sql_number(kit.bank[0], "SELECT nextval('numbered_id_seq')");
    j.t = kit_begin(client);
    assert_int_equal(pthread_create(&thread, NULL, execute, &j), 0);
    UNTIL (world_sql_number(kit.bank[0], "SELECT last_value FROM numbered_id_seq") > drawn, KIT_SETTLE_MS)
        world_sleep_ms(10);
    world_process_kill(kit.agent[0]);
    world_process_start_ready(kit.agent[0], NULL);
    pthread_join(thread, NULL);
    reported = j.rc == TX_OK ? atoll(txn_rows_value(j.rows[0], 0, 0)) : -1;
    txn_rows_free(j.rows[0]);
    txn_rows_free(j.rows[1]);
    if (txn_commit(j.t, TXN_COMPLETED, &j.e) == TX_OK)
        assert_int_equal(world_sql_number(kit.bank[0], "SELECT max(id) FROM numbered"), reported);
    txn_free(j.t);
    kit_settle(&kit);
}

/* The first transfer may have reached the agent, so it may stay listed. A branch that no agent received must
 * leave nothing behind. */
TEST(test_an_agent_is_gone)
{
    struct world_output o;
    struct tx_error e;
    const char *line;

    warm_up();
    world_process_kill(kit.agent[1]);
    for (int i = 0; i < 2; i++) {
        txn *t = kit_begin(client);

        assert_int_not_equal(transfer(t, "gone", 1, NULL, &e), TX_OK);
        assert_int_equal(txn_rollback(t, &e), TX_OK);
        txn_free(t);
    }
    o = world_admin(kit.world, (const char *const[]){"status", NULL});
    line = strstr(o.text, "Transactions ");
    assert_non_null(line);
    assert_in_range(atoi(line + strlen("Transactions ")), 0, 1);
    world_output_release(&o);
    kit_settle(&kit);
    assert_receipts("gone", 0);
}

/* One answer arrives long before the other, and is too large for the agent to send again. */
TEST(test_long_ones)
{
    txn_rows *rows[2];
    const struct txn_statement s[] = {
        {"bank_a", "SELECT pg_sleep(2.5)", 0, NULL, &rows[0]},
        {"bank_b", "SELECT repeat('x', 100000) FROM pg_sleep(1.5)", 0, NULL, &rows[1]}};
    struct tx_error e;
    txn *t = kit_begin(client);

    if (txn_exec_all(t, s, 2, 0, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(strlen(txn_rows_value(rows[1], 0, 0)), 100000);
    txn_rows_free(rows[0]);
    txn_rows_free(rows[1]);
    kit_commit(t, TXN_COMPLETED);
}

TEST(test_one_that_fails)
{
    warm_up();
    for (int last = 0; last <= 1; last++) {
        txn_rows *rows[2];
        const struct txn_statement s[] = {
            {"bank_a", "INSERT INTO receipts VALUES ('failed') RETURNING name", 0, NULL, &rows[0]},
            {"bank_b", "SELECT 1 / 0", 0, NULL, &rows[1]}};
        struct tx_error e;
        txn *t = kit_begin(client);

        assert_int_equal(txn_exec_all(t, s, 2, last, &e), TX_ESTATEMENT);
        assert_non_null(strstr(e.msg, "bank_b"));
        assert_non_null(strstr(e.msg, "division by zero"));
        assert_null(rows[0]);
        assert_null(rows[1]);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
        txn_free(t);
    }
    assert_receipts("failed", 0);
}

/* Invalid arguments execute nothing, and forbid the commit. */
TEST(test_refused_at_once)
{
    const struct txn_statement twice[] = {{"bank_a", "SELECT 1", 0, NULL, NULL},
                                          {"bank_a", "SELECT 2", 0, NULL, NULL}},
                               nowhere[] = {{"bank_a", "DELETE FROM receipts", 0, NULL, NULL},
                                            {"", "SELECT 1", 0, NULL, NULL}},
                               nothing[] = {{"bank_a", NULL, 0, NULL, NULL}};
    const struct txn_statement *const refused[] = {nothing, nowhere, twice};
    struct tx_error e;

    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_exec_all(t, refused[i], refused[i] == nothing ? 1 : 2, 1, &e), TX_EINVAL);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
        txn_free(t);
    }
    assert_non_null(strstr(e.msg, "bank_a is named twice"));
}

TEST(test_last_of_a_single_branch)
{
    const struct txn_statement s = {"bank_a", "UPDATE accounts SET balance = balance", 0, NULL, NULL};
    struct tx_error e;
    txn *t;

    warm_up();
    t = kit_begin(client);
    assert_int_equal(txn_exec_all(t, &s, 1, 1, &e), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_string_equal(txn_id(t), ""); /* committed in one phase */
    txn_free(t);
    kit_assert_sound(&kit);
}

TEST(test_last_beside_others)
{
    const struct txn_statement read[] = {{"bank_a", "SELECT 1", 0, NULL, NULL}};
    PGconn *direct = kit_connect(&kit, 0);
    struct tx_error e;
    txn *t;

    warm_up();
    t = kit_begin(client); /* one branch only reads */
    assert_int_equal(txn_exec(t, "bank_b", "UPDATE accounts SET balance = balance", 0, NULL, NULL, &e), TX_OK);
    assert_int_equal(txn_exec_all(t, read, 1, 1, &e), TX_OK);
    assert_int_equal(txn_exec(t, "bank_b", "INSERT INTO receipts VALUES ('x')", 0, NULL, NULL, &e), TX_OK);
    assert_int_equal(txn_exec(t, "bank_b", "DELETE FROM receipts WHERE name = 'x'", 0, NULL, NULL, &e), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    t = kit_begin(client); /* one branch is direct */
    kit_enlist(t, "bank_a", direct);
    kit_move(direct, "beside", -5);
    {
        const char *in[] = {"5", "beside"};
        const struct txn_statement s = {"bank_b", TRANSFER, 2, in, NULL};

        assert_int_equal(txn_exec_all(t, &s, 1, 1, &e), TX_OK);
    }
    kit_commit(t, TXN_COMPLETED);
    PQfinish(direct);
    assert_receipts("beside", 2);
}
