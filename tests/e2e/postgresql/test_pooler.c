/* test_pooler: PgBouncer stands between the programs and PostgreSQL. An agent accepts session pooling, and
 * refuses transaction and statement pooling. An application can use session or transaction pooling. The last
 * tests have Pgpool-II and a standby instead. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/until.h"

#define PLAIN_SCAN "execute <unnamed>: SELECT gid, age"

enum { DONE, REFUSED, USAGE, FINDINGS };

static struct world_server *bank, *other, *standby;
static struct world_pooler pgpool;

static void add(const char *name, const struct world_server *s)
{
    char settings[WORLD_PATH_SIZE];

    world_server_conninfo(s, "assent_agent", settings);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", name, "postgresql", settings), DONE, "");
}

FIXTURE(open_group)
{
    struct world_options options = {.name = "pooler", .no_fsync = true, .fail = kit_fail};

    kit.world = world_new(&options);
    bank = world_server_new(kit.world, "bank", NULL);
    other = world_server_new(kit.world, "other", NULL);
    world_accounts(bank, 1, 0);
    world_accounts(other, 1, 0);
    kit.coordinator = world_coordinator_new(kit.world, "coordinator", NULL);
    kit.agent[0] = world_agent_new(kit.world, "agent", NULL, 0, WORLD_ARGS("--serve", "bank,other"));
    world_process_start_ready(kit.coordinator, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    add("bank", bank);
    add("other", other);
}

/* Makes the agent connect to "bank" with these settings. */
static void serve(const char *settings)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "alter", "bank", settings), DONE, "");
}

static void assert_refused(const char *mode, int processes)
{
    char settings[WORLD_PATH_SIZE];
    struct world_pooler pooler;

    world_pooler_open(&pooler, bank, mode, mode, processes);
    serve(world_pooler_conninfo(&pooler, "assent_agent", settings));
    kit_await_admin(&kit, WORLD_ARGS("resources"), DONE, "assigns sessions per transaction");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank"), FINDINGS, "pool_mode = session");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "pool_mode = session");
    world_pooler_close(&pooler);
}

FIXTURE(close_pgpool)
{
    world_pooler_close(&pgpool);
}

SUITE(.open = open_group, .tear_down = close_pgpool);

TEST(test_agents_refuse_statement_pooling)
{
    assert_refused("statement", 1);
}

/* Each of two PgBouncer processes shares one session, so two connections may still see different sessions. */
TEST(test_agents_refuse_transaction_pooling)
{
    assert_refused("transaction", 2);
}

/* Adds 1 to the account in each bank. The branch in "bank" is direct on `conn`, or remote if that is NULL. */
static void pay(tx_client *client, PGconn *conn, enum txn_return when)
{
    static const char sql[] = "UPDATE accounts SET balance = balance + 1";
    txn *t = kit_begin(client);
    struct tx_error e;

    if (txn_exec(t, "other", sql, 0, NULL, NULL, &e) != TX_OK)
        fail_msg("txn_exec: %s", e.msg);
    if (conn != NULL) {
        kit_enlist(t, "bank", conn);
        kit_exec(conn, sql);
    } else if (txn_exec(t, "bank", sql, 0, NULL, NULL, &e) != TX_OK) {
        fail_msg("txn_exec: %s", e.msg);
    }
    kit_commit(t, when);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

/* Leaves the standby out. */
static long long sum_balances(void)
{
    return world_sql_number(bank, "SELECT balance FROM accounts") +
           world_sql_number(other, "SELECT balance FROM accounts");
}

/* With TXN_DECISION_LOGGED the agent finishes the branches, and uses the application's role for the direct one.
 */
static void assert_pays(const char *conninfo)
{
    long long before = sum_balances();
    PGconn *conn = PQconnectdb(conninfo);
    tx_client *client = kit_client(&kit);

    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    for (int i = 0; i < 4; i++) {
        pay(client, conn, TXN_COMPLETED);
        pay(client, conn, TXN_DECISION_LOGGED);
        pay(client, NULL, TXN_COMPLETED);
    }
    tx_client_close(client);
    PQfinish(conn);
    assert_int_equal(sum_balances(), before + 24);
}

TEST(test_session_pooling_serves_all)
{
    char settings[WORLD_PATH_SIZE];
    struct world_pooler pooler;

    world_pooler_open(&pooler, bank, "session", "session", 1);
    serve(world_pooler_conninfo(&pooler, "assent_agent", settings));
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank"), DONE, "keeps each session for the agent");
    kit_await_admin(&kit, WORLD_ARGS("resources"), DONE, "up");
    assert_pays(world_pooler_conninfo(&pooler, "app", settings));
    world_pooler_configure(&pooler, "transaction"); /* while the agent has connections */
    kit_await_admin(&kit, WORLD_ARGS("resources"), DONE, "assigns sessions per transaction");
    serve(world_server_conninfo(bank, "assent_agent", settings));
    world_pooler_close(&pooler);
}

/* Waits until the server has logged `text` three more times. */
static void await_logged(const char *text)
{
    unsigned goal = world_server_count_logged(bank, text) + 3;

    UNTIL (world_server_count_logged(bank, text) >= goal, KIT_SETTLE_MS)
        world_sleep_ms(20);
}

TEST(test_the_agent_prepares_no_statements_behind_pgbouncer)
{
    char settings[WORLD_PATH_SIZE];
    struct world_pooler pooler;

    world_sql(bank, "ALTER ROLE assent_agent SET log_statement = 'all'");
    world_pooler_open(&pooler, bank, "routines", "session", 1);
    serve(world_pooler_conninfo(&pooler, "assent_agent", settings));
    await_logged(PLAIN_SCAN);
    world_sql(bank, "ALTER ROLE assent_agent RESET log_statement");
    serve(world_server_conninfo(bank, "assent_agent", settings));
    world_pooler_close(&pooler);
}

/* With these settings the server prints India's time as IST, which it reads as Israel's. */
TEST(test_the_date_style_does_not_hide_session_pooling)
{
    char settings[WORLD_PATH_SIZE];
    struct world_pooler pooler;

    world_sql(
        bank,
        "ALTER DATABASE bank SET DateStyle = 'SQL, DMY'; ALTER DATABASE bank SET TimeZone = 'Asia/Kolkata'");
    world_pooler_open(&pooler, bank, "dates", "session", 1);
    serve(world_pooler_conninfo(&pooler, "assent_agent", settings));
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank"), DONE, "keeps each session for the agent");
    serve(world_server_conninfo(bank, "assent_agent", settings));
    world_pooler_close(&pooler);
    world_sql(bank, "ALTER DATABASE bank RESET DateStyle; ALTER DATABASE bank RESET TimeZone");
}

TEST(test_transaction_pooling_serves_applications)
{
    char settings[WORLD_PATH_SIZE];
    struct world_pooler pooler;

    serve(world_server_conninfo(bank, "assent_agent", settings));
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank"), DONE, "ok");
    world_pooler_open(&pooler, bank, "applications", "transaction", 1);
    assert_pays(world_pooler_conninfo(&pooler, "app", settings));
    world_pooler_close(&pooler);
}

/* PREPARE gives the branch's session to a transaction that waits for the branch's row, as all other sessions
 * do. They never end, so a client that sends COMMIT PREPARED loses its connection. Returns whether it has kept
 * it. */
static bool commit_beside_full_pool(tx_client *client, const char *settings)
{
    enum { POOL_SIZE = 20 };
    PGconn *conn = PQconnectdb(settings), *waiters[POOL_SIZE];
    txn *t = kit_begin(client);
    bool is_kept;

    (void)txn_id(t);
    kit_enlist(t, "bank", conn);
    kit_exec(conn, "UPDATE accounts SET balance = balance");
    for (int i = 0; i < POOL_SIZE; i++) {
        waiters[i] = PQconnectdb(settings);
        assert_true(PQsendQuery(waiters[i], "BEGIN; UPDATE accounts SET balance = balance"));
    }
    kit_commit(t, TXN_COMPLETED);
    is_kept = PQtransactionStatus(conn) == PQTRANS_IDLE;
    for (int i = 0; i < POOL_SIZE; i++)
        PQfinish(waiters[i]);
    PQfinish(conn);
    return is_kept;
}

/* A client tries its pooler if the agent is slow, so one good round is enough. */
TEST(test_hot_row_fills_the_pool)
{
    char settings[WORLD_PATH_SIZE];
    struct world_pooler pooler;
    tx_client *client;

    client = kit_open_client(kit.world, (struct tx_client_options){.commit_timeout_ms = 8000});
    world_pooler_open(&pooler, bank, "hot", "transaction", 1);
    for (int round = 1; !commit_beside_full_pool(client, world_pooler_conninfo(&pooler, "app", settings));
         round++)
        assert_true(round < 5);
    tx_client_close(client);
    world_pooler_close(&pooler);
}

static void open_standby(void)
{
    if (standby == NULL)
        standby = world_standby_new(kit.world, "standby", bank, false);
}

/* Begins each transaction before it enlists, so libtx can look for Pgpool only during the first commit. */
static void assert_own_blocks_see_new_rows(tx_client *client, const char *settings)
{
    PGconn *conn = PQconnectdb(settings);

    for (int i = 0; i < 6; i++) {
        long long balance =
            world_sql_number(bank, "UPDATE accounts SET balance = balance + 1 RETURNING balance");
        txn *t = kit_begin(client);
        PGresult *r;

        world_standby_await(standby, bank);
        kit_exec(conn, "BEGIN ISOLATION LEVEL REPEATABLE READ");
        kit_enlist(t, "bank", conn);
        r = PQexec(conn, "SELECT balance FROM accounts");
        assert_int_equal(PQntuples(r), 1);
        assert_int_equal(strtoll(PQgetvalue(r, 0, 0), NULL, 10), balance);
        PQclear(r);
        kit_commit(t, TXN_COMPLETED);
    }
    PQfinish(conn);
}

static void count_probe(void *count, const char *message)
{
    *(int *)count += strstr(message, "SHOW pool_version") != NULL;
}

TEST(test_a_client_looks_for_pgpool_once)
{
    tx_client *client = kit_client(&kit);
    int n_probes = 0;

    open_standby();
    for (int i = 0; i < 3; i++) {
        PGconn *conn = world_server_connect(bank, "postgres");
        txn *t = kit_begin(client);

        PQsetNoticeProcessor(conn, count_probe, &n_probes);
        kit_exec(conn, "SET log_statement = 'all'; SET client_min_messages = log");
        kit_exec(conn, "BEGIN; UPDATE accounts SET balance = balance + 1");
        kit_enlist(t, "bank", conn);
        kit_commit(t, TXN_COMPLETED);
        PQfinish(conn);
    }
    tx_client_close(client);
    assert_int_equal(n_probes, 1);
}

/* Keep this the first test with Pgpool: a process that has met Pgpool probes every connection. */
TEST(test_other_routes_do_not_hide_pgpool)
{
    char settings[3][WORLD_PATH_SIZE];
    tx_client *client = kit_default_client(&kit);
    struct world_pooler pooler;

    open_standby();
    world_pooler_open(&pooler, bank, "beside", "transaction", 1);
    world_pgpool_open(&pgpool, bank, standby, true, "");
    world_server_conninfo(bank, "app", settings[0]);
    world_pooler_conninfo(&pooler, "app", settings[1]);
    world_pooler_conninfo(&pgpool, "app", settings[2]);
    for (int i = 0; i < 3; i++) {
        PGconn *conn = PQconnectdb(settings[i]);
        txn *t = kit_begin(client);

        kit_enlist(t, "bank", conn);
        kit_exec(conn, "SAVEPOINT s");
        kit_commit(t, TXN_COMPLETED);
        PQfinish(conn);
    }
    tx_client_close(client);
    world_pooler_close(&pooler);
}

struct loss {
    const char *next; /* the statement that meets the loss; NULL: the commit does */
    int n_calls;
};

static void close_connection(void *conn)
{
    PQfinish(conn);
}

static int lose_first_session(txn *t, void *arg, struct tx_error *e)
{
    char settings[WORLD_PATH_SIZE];
    PGconn *conn = PQconnectdb(world_pooler_conninfo(&pgpool, "app", settings));
    struct loss *loss = arg;

    if (txn_defer(t, close_connection, conn, e) || txn_enlist_pg(t, "bank", conn, e))
        return -1;
    (void)txn_id(t);
    kit_exec(conn, "UPDATE accounts SET balance = balance");
    if (loss->n_calls++ > 0)
        return 0;
    UNTIL (world_sql_number(bank, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity "
                                  "WHERE usename = 'app'") == 0,
           KIT_SETTLE_MS)
        world_sleep_ms(5);
    if (loss->next != NULL)
        PQclear(PQexec(conn, loss->next));
    return loss->next != NULL;
}

TEST(test_a_session_lost_behind_pgpool_is_temporary)
{
    struct loss losses[] = {{.next = NULL}, {.next = "UPDATE accounts SET balance = balance"}};
    tx_client *client = kit_default_client(&kit);
    char settings[WORLD_PATH_SIZE];
    struct tx_error e;

    open_standby();
    world_server_conninfo(bank, "assent_agent", settings);
    serve(settings);
    world_pgpool_open(&pgpool, bank, standby, true, "");
    for (int i = 0; i < 2; i++) {
        if (txn_run(client, lose_first_session, &losses[i], 0, NULL, &e) != TX_OK)
            fail_msg("%s", e.msg);
    }
    tx_client_close(client);
}

TEST(test_pgpool_serves_applications)
{
    char settings[WORLD_PATH_SIZE];
    tx_client *client = kit_client(&kit);

    open_standby();
    world_pgpool_open(&pgpool, bank, standby, true, "");
    assert_own_blocks_see_new_rows(client, world_pooler_conninfo(&pgpool, "app", settings));
    tx_client_close(client);
}

TEST(test_agents_refuse_pgpools_standby)
{
    char settings[WORLD_PATH_SIZE];

    open_standby();
    world_pgpool_open(&pgpool, bank, standby, true, "");
    serve(world_pooler_conninfo(&pgpool, "assent_agent", settings));
    kit_await_admin(&kit, WORLD_ARGS("resources"), DONE, "Pgpool-II");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank"), FINDINGS, "load_balance_mode = off");
}

static void check_agent_behind_pgpool(const struct world_server *second, const char *scan)
{
    char settings[WORLD_PATH_SIZE];

    world_sql(bank, "ALTER ROLE assent_agent SET log_statement = 'all'");
    world_pgpool_open(&pgpool, bank, second, false, "");
    serve(world_pooler_conninfo(&pgpool, "assent_agent", settings));
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank"), DONE, "ok");
    UNTIL (world_resources_up(kit.world, WORLD_ARGS("bank")) == 1, KIT_SETTLE_MS)
        ;
    assert_pays(world_pooler_conninfo(&pgpool, "app", settings));
    await_logged(scan);
    assert_false(world_server_logged(bank, "ERROR:  prepared statement"));
    world_sql(bank, "ALTER ROLE assent_agent RESET log_statement");
}

TEST(test_pgpool_without_balancing_serves_all)
{
    open_standby();
    check_agent_behind_pgpool(standby, PLAIN_SCAN);
}

/* It passes that server's pid on, so the agent cannot tell it from a direct connection. */
TEST(test_pgpool_with_one_server_keeps_the_agents_routines)
{
    check_agent_behind_pgpool(NULL, "execute assent.scan");
}

/* The agent restarts more often than Pgpool has children, so it must get a session that it has used before. */
TEST(test_routines_survive_a_pgpool_that_resets_no_session)
{
    char settings[WORLD_PATH_SIZE];

    world_sql(bank, "ALTER ROLE assent_agent SET log_statement = 'all'");
    world_pgpool_open(&pgpool, bank, NULL, false, "reset_query_list = 'ABORT'\nnum_init_children = 4\n");
    serve(world_pooler_conninfo(&pgpool, "assent_agent", settings));
    for (int i = 0; i < 5; i++) {
        unsigned scans;

        world_process_stop(kit.agent[0]);
        scans = world_server_count_logged(bank, "execute assent.scan");
        world_process_start_ready(kit.agent[0], NULL);
        UNTIL (world_server_count_logged(bank, "execute assent.scan") > scans, KIT_SETTLE_MS)
            world_sleep_ms(20);
        assert_false(world_server_logged(bank, "ERROR:  prepared statement"));
    }
    world_sql(bank, "ALTER ROLE assent_agent RESET log_statement");
}
