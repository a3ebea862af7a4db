/* test_event_loop: runs examples/event_loop.c, which is linked with libtx-core, and compares what it prints
 * with the databases. */
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { ACCOUNTS = 400, IN_FLIGHT = 200, PATIENCE_MS = 120000 };

static struct world_process *example;

FIXTURE(open_group)
{
    static const char *const names[2] = {"bank_a", "bank_b"};
    const struct world_server_options options = {.max_prepared_transactions = 2 * IN_FLIGHT,
                                                 .settings = WORLD_ARGS("max_connections=250")};

    kit.world = world_new(&(struct world_options){.name = "event-loop", .fail = kit_fail, .no_fsync = true});
    kit.coordinator = world_coordinator_new(kit.world, "coordinator", NULL);
    world_process_start_ready(kit.coordinator, NULL);
    for (int i = 0; i < 2; i++) {
        kit.bank[i] = world_server_new(kit.world, names[i], &options);
        world_sql(kit.bank[i], "ALTER TABLE accounts ADD CHECK (balance >= 0)");
    }
    world_process_start_ready(world_agent_new(kit.world, "agent", kit.bank, 2, NULL), NULL);
    kit_await_agents(&kit);
}

FIXTURE(fill_accounts)
{
    for (int i = 0; i < 2; i++)
        world_accounts(kit.bank[i], ACCOUNTS, KIT_BALANCE);
}

static void start_example(int transfers, int pool_size)
{
    static int runs;
    char path[WORLD_PATH_SIZE], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE], name[32], n[16], size[16];

    snprintf(name, sizeof name, "example_%d", ++runs);
    snprintf(n, sizeof n, "%d", transfers);
    snprintf(size, sizeof size, "%d", pool_size);
    example = world_process_new(kit.world, name,
                                WORLD_ARGS(world_program(kit.world, "examples/event_loop", path),
                                           world_server_conninfo(kit.bank[0], "app", a),
                                           world_server_conninfo(kit.bank[1], "app", b), n, size));
    world_process_start(example, NULL);
}

/* Waits for the example's end. Asserts that it has reported these numbers of outcomes, and that exactly the
 * transfers that it reported as committed are in both banks, once. */
static void assert_outcomes(int committed, int rolled_back)
{
    int code = world_process_wait(example, PATIENCE_MS);
    char *output = world_process_output(example), *rest = output, *line;
    char accounts[8 * ACCOUNTS] = "0", *end = accounts + 1;
    int n_committed = 0, n_rolled_back = 0;

    while ((line = strsep(&rest, "\n")) != NULL) {
        char *outcome;
        long account = strtol(line, &outcome, 10);

        n_rolled_back += strstr(outcome, " failed: ") == outcome;
        if (strcmp(outcome, " committed") == 0 && n_committed++ < ACCOUNTS)
            end += sprintf(end, ",%ld", account);
    }
    free(output);
    assert_int_equal(n_committed, committed);
    assert_int_equal(n_rolled_back, rolled_back);
    assert_int_equal(code, rolled_back > 0);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    for (int i = 0; i < 2; i++)
        assert_int_equal(
            world_sql_number(kit.bank[i],
                             "SELECT count(*) FROM accounts WHERE balance <> %d + %d * (id IN (%s))::int",
                             KIT_BALANCE, i == 0 ? -1 : 1, accounts),
            0);
}

/* Returns a connection to bank_b whose transaction has run `sql`. Closing it releases the locks. */
static PGconn *hold(const char *sql)
{
    PGconn *conn = kit_connect(&kit, 1);

    kit_exec(conn, "BEGIN");
    kit_exec(conn, sql);
    return conn;
}

static bool are_blocked(void *n)
{
    return world_sql_number(kit.bank[1], "SELECT count(*) FROM pg_locks WHERE NOT granted") == *(int *)n;
}

static void await_blocked(int n)
{
    assert_true(world_wait(PATIENCE_MS, are_blocked, &n));
}

static size_t count_threads(void)
{
    char pattern[64];
    glob_t found;
    size_t n;

    snprintf(pattern, sizeof pattern, "/proc/%d/task/*", world_process_pid(example));
    if (glob(pattern, 0, NULL, &found) != 0)
        return 0;
    n = found.gl_pathc;
    globfree(&found);
    return n;
}

/* Returns the most threads that the example had, from the moment when its whole pool was in flight. */
static size_t run_with_full_pool(int transfers, int pool_size)
{
    PGconn *holder = hold("LOCK accounts IN SHARE MODE");
    uint64_t until_ms;
    size_t most;

    start_example(transfers, pool_size);
    await_blocked(pool_size);
    most = count_threads();
    PQfinish(holder);
    for (until_ms = world_now_ms() + PATIENCE_MS;
         world_process_running(example) && world_now_ms() < until_ms;) {
        size_t n = count_threads();

        most = n > most ? n : most;
        world_sleep_ms(2);
    }
    assert_outcomes(transfers, 0);
    return most;
}

SUITE(.open = open_group, .set_up = fill_accounts);

TEST(test_hundreds_in_flight_need_no_more_threads)
{
    enum { MOST_THREADS = 4 }; /* the program's own, and the library's */

    assert_in_range(run_with_full_pool(ACCOUNTS, IN_FLIGHT), 2, MOST_THREADS);
}

/* The transfers after the failed ones reuse their connections. */
TEST(test_a_failed_statement_rolls_back)
{
    world_sql(kit.bank[1], "DELETE FROM accounts WHERE id = 1;"
                           "ALTER TABLE accounts ADD CONSTRAINT frozen CHECK (id <> 2) NOT VALID");
    start_example(6, 1);
    assert_outcomes(4, 2);
    assert_true(world_process_logged(example, "1 failed: no such account"));
    assert_true(world_process_logged(example, "frozen"));
    world_sql(kit.bank[1], "ALTER TABLE accounts DROP CONSTRAINT frozen");
}

/* Ends the sessions of a full pool while they wait for `holder`. The later transfers get new connections. */
static void lose_blocked_connections(PGconn *holder)
{
    char condition[128], *pids;

    start_example(10, 3);
    await_blocked(3);
    pids = world_sql_text(kit.bank[1], "SELECT string_agg(pid::text, ',') FROM pg_locks WHERE NOT granted");
    snprintf(condition, sizeof condition, "pid IN (%s)", pids);
    free(pids);
    world_server_end_sessions(kit.bank[1], condition);
    PQfinish(holder);
    assert_outcomes(7, 3);
}

TEST(test_connections_lost_in_a_statement)
{
    lose_blocked_connections(hold("LOCK accounts IN SHARE MODE"));
}

TEST(test_connections_lost_while_they_prepare)
{
    world_sql(kit.bank[1], "CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS"
                           " 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';"
                           "CREATE CONSTRAINT TRIGGER pause AFTER UPDATE ON accounts INITIALLY DEFERRED"
                           " FOR EACH ROW EXECUTE FUNCTION pause()");
    lose_blocked_connections(hold("SELECT pg_advisory_xact_lock(1)"));
    world_sql(kit.bank[1], "DROP FUNCTION pause CASCADE");
}

/* Cancels each wait, until the example has reported the outcome. */
static bool cancel_waits_for_standby(void *arg)
{
    (void)arg;
    world_sql(kit.bank[1], "SELECT pg_cancel_backend(pid) FROM pg_stat_activity"
                           " WHERE usename = 'app' AND wait_event = 'SyncRep'");
    return !world_process_running(example);
}

/* PREPARE TRANSACTION then succeeds, and only its warning shows that no standby has the branch. */
TEST(test_a_cancelled_wait_for_the_standby_rolls_back)
{
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = 'absent'");
    world_server_stop(kit.bank[1]);
    world_server_start(kit.bank[1]);
    kit_await_agents(&kit);
    start_example(1, 1);
    assert_true(world_wait(PATIENCE_MS, cancel_waits_for_standby, NULL));
    world_sql(kit.bank[1], "ALTER SYSTEM RESET synchronous_standby_names");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    assert_outcomes(0, 1);
    assert_true(world_process_logged(example, "standby"));
}

TEST(test_a_database_is_down)
{
    world_server_stop(kit.bank[1]);
    start_example(5, 2);
    world_process_wait(example, PATIENCE_MS);
    world_server_start(kit.bank[1]);
    assert_outcomes(0, 5);
    kit_await_agents(&kit);
}

/* The test's transaction is the older one, so the example's is the victim. */
TEST(test_a_victim_runs_again)
{
    static const char lock[] = "SELECT FROM accounts WHERE id = 1 FOR UPDATE";
    tx_client *client;
    PGconn *conn[2];
    txn *t;

    assert_int_equal(tx_client_new(&client,
                                   &(struct tx_client_options){.coordinators = world_coordinators(kit.world)},
                                   NULL),
                     TX_OK);
    kit_connect_both(&kit, conn);
    t = kit_begin(client);
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[0], "SET statement_timeout = '50s'");
    kit_exec(conn[1], lock);
    start_example(3, 2);
    await_blocked(1);
    kit_exec(conn[0], lock);
    txn_free(t);
    assert_outcomes(3, 0);
    assert_true(world_process_logged(example, "1 runs again"));
    kit_disconnect_both(conn);
    tx_client_close(client);
}
