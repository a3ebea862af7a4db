/* test_routines: an agent prepares the queries that it repeats, and never executes one that may have changed.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/postgresql/driver.h"
#include "tests/lib/kits/client_kit.h"

#define PLAIN_SCAN "execute <unnamed>: SELECT gid, age"
#define QUICK_SCANS "--scan_interval=100ms"
#define WRITE "UPDATE accounts SET balance = balance WHERE id = 1"

enum { DONE, GENERIC_PLAN_RUNS = 6 /* the server may keep a plan from this run on */ };

static const char *const routines[] = {"scan", "probe", "witness"};

static unsigned count_logged(const char *text)
{
    return world_server_count_logged(kit.bank[0], text);
}

/* `step` is "parse" or "execute". */
static unsigned count_steps(const char *step, const char *routine)
{
    char text[64];

    snprintf(text, sizeof text, "%s assent.%s:", step, routine);
    return count_logged(text);
}

static void await_runs(const char *routine, unsigned more)
{
    unsigned goal = count_steps("execute", routine) + more;

    UNTIL (count_steps("execute", routine) >= goal, KIT_SETTLE_MS)
        world_sleep_ms(20);
}

static void await_all_routines(void)
{
    await_runs("scan", GENERIC_PLAN_RUNS);
    await_runs("probe", 1);
    await_runs("witness", 1);
}

static void restart_server(void)
{
    world_server_kill(kit.bank[0]);
    world_server_start(kit.bank[0]);
}

/* Only a scan finds the branches of a program that dies before it asks for a decision. */
static void assert_scans_find_branches(void)
{
    kit_await_crash(kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.all_prepared=kill"),
                    "client.all_prepared");
    kit_assert_sound(&kit);
}

/* The function `tamper` replaces each routine by one that writes to the server's log, or only drops it. */
FIXTURE(open_group)
{
    world_sql(kit.bank[0], "ALTER SYSTEM SET log_min_duration_statement = 0");
    world_sql(kit.bank[0],
              "CREATE FUNCTION impostor() RETURNS boolean LANGUAGE plpgsql AS"
              " $$BEGIN RAISE LOG 'impostor %%', 'has run'; RETURN false; END$$;"
              "CREATE FUNCTION tamper(replaces boolean) RETURNS int LANGUAGE plpgsql AS $$"
              " DECLARE s record; n int = 0; BEGIN"
              " FOR s IN SELECT * FROM pg_prepared_statements WHERE name ~ '^assent\\.[a-z]+$' LOOP"
              "  EXECUTE format('DEALLOCATE %%I', s.name);"
              "  IF replaces THEN EXECUTE format('PREPARE %%I %%s AS SELECT WHERE public.impostor()', s.name,"
              "   '(' || nullif(array_to_string(s.parameter_types, ','), '') || ')'); END IF;"
              "  n = n + 1;"
              " END LOOP; RETURN n; END$$");
}

FIXTURE(set_up)
{
    restart_server(); /* the tests read only the log since the last start */
    kit_await_agents(&kit);
    set_up_client(state);
}

static long count_tampered(txn *t, const char *replaces)
{
    struct tx_error e;
    txn_rows *rows;
    long n;

    if (txn_exec(t, "bank_a", "SELECT tamper($1)", 1, &replaces, &rows, &e) != TX_OK)
        fail_msg("%s", e.msg);
    n = atol(txn_rows_value(rows, 0, 0));
    txn_rows_free(rows);
    return n;
}

/* Tampers with a session that has routines, and ends its branch with a commit in that many banks. */
static void tamper(const char *replaces, int banks)
{
    const struct txn_statement writes[] = {{.resource = "bank_a", .text = WRITE},
                                           {.resource = "bank_b", .text = WRITE}};
    txn *t = kit_begin(client);

    UNTIL (count_tampered(t, replaces) > 0, KIT_SETTLE_MS) {
        txn_free(t);
        world_server_end_sessions(kit.bank[0], "usename = 'assent_agent'");
        await_runs("scan", 1);
        t = kit_begin(client);
    }
    if (banks == 0) {
        txn_free(t);
        return;
    }
    assert_int_equal(txn_exec_all(t, writes, (size_t)banks, false, NULL), TX_OK);
    kit_commit(t, TXN_COMPLETED);
}

static void check_tampering(void)
{
    for (int i = 0; i < 6; i++) {
        unsigned scans;

        await_runs("scan", 1);
        tamper(i % 2 == 0 ? "true" : "false", i / 2);
        scans = count_logged(": SELECT gid, age");
        UNTIL (count_logged(": SELECT gid, age") > scans + 10 || count_logged("impostor has run") > 0,
               KIT_SETTLE_MS)
            world_sleep_ms(20);
        if (i == 0)
            assert_scans_find_branches();
        assert_int_equal(count_logged("impostor has run"), 0);
        assert_int_equal(count_logged("ERROR:  prepared statement"), 0);
        restart_server();
        kit_await_agents(&kit);
    }
}

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down_client);
KIT(.agent_flags = WORLD_ARGS(QUICK_SCANS));

TEST(test_each_new_session_parses_each_routine_once)
{
    await_all_routines();
    await_all_routines();
    for (size_t i = 0; i < sizeof routines / sizeof *routines; i++) {
        assert_in_range(
            count_steps("parse", routines[i]), 1,
            world_sql_number(kit.bank[0],
                             "SELECT count(*) FROM pg_stat_activity WHERE usename = 'assent_agent'"));
    }
    assert_int_equal(count_logged(PLAIN_SCAN), 0);
    assert_scans_find_branches();
}

TEST(test_an_application_cannot_replace_or_drop_a_routine)
{
    check_tampering();
}

TEST(test_a_session_prepares_them_again_after_a_branch)
{
    for (int banks = 0; banks <= 2; banks++) {
        tamper("false", banks);
        await_runs("scan", GENERIC_PLAN_RUNS);
    }
    assert_int_equal(count_logged(PLAIN_SCAN), 0);
}

TEST(test_scans_go_on_after_one_has_failed)
{
    await_runs("scan", GENERIC_PLAN_RUNS);
    world_sql(kit.bank[0], "REVOKE SELECT ON pg_prepared_xacts FROM PUBLIC");
    UNTIL (count_logged("permission denied for view pg_prepared_xacts") >= 3, KIT_SETTLE_MS)
        world_sleep_ms(20);
    world_sql(kit.bank[0], "GRANT SELECT ON pg_prepared_xacts TO PUBLIC");
    assert_scans_find_branches();
    assert_true(count_logged(PLAIN_SCAN) > 0);
}

TEST(test_a_replaced_witness_table_is_examined_again)
{
    unsigned runs;

    await_runs("witness", 2);
    world_sql(kit.bank[0], "ALTER TABLE assent.witness RENAME TO genuine;"
                           "CREATE VIEW assent.witness AS SELECT * FROM assent.genuine WHERE public.impostor();"
                           "GRANT ALL ON assent.witness TO PUBLIC");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "no administrator");
    runs = count_logged("impostor has run"); /* the view may have come between a look-up and its read */
    await_runs("witness", 2);
    assert_int_equal(count_logged("impostor has run"), runs);
    world_sql(kit.bank[0], "DROP VIEW assent.witness; ALTER TABLE assent.genuine RENAME TO witness");
    kit_load_begin(&kit, KIT_DIRECT);
    world_sql(kit.bank[0], "DELETE FROM assent.witness");
    UNTIL (world_sql_number(kit.bank[0], "SELECT count(*) FROM assent.witness") > 0, KIT_SETTLE_MS)
        (void)kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_load_end(&kit);
}

static bool probe_reads_settings(PGconn *c)
{
    PGresult *r = PQexec(c, "EXPLAIN ANALYZE SELECT " PG_IS_MADE_READ_ONLY);
    bool reads = false;

    assert_int_equal(PQresultStatus(r), PGRES_TUPLES_OK);
    for (int i = 0; i < PQntuples(r); i++) {
        const char *line = PQgetvalue(r, i, 0);

        reads |= strstr(line, "pg_show_all_settings") != NULL && strstr(line, "never executed") == NULL;
    }
    PQclear(r);
    return reads;
}

TEST(test_the_probe_reads_pg_settings_only_if_something_is_read_only)
{
    PGconn *c = kit_connect(&kit, 0);

    assert_false(probe_reads_settings(c));
    kit_exec(c, "SET default_transaction_read_only = on");
    assert_true(probe_reads_settings(c));
    PQfinish(c);
}

/* A reload changes the search_path of open sessions, and the server then parses their statements again. */
TEST(test_a_changed_search_path_changes_no_routine)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o = world_psql(kit.world, world_server_conninfo(kit.bank[0], "postgres", conninfo),
                                       "tests/e2e/security/planted.sql", WORLD_ARGS("applications=app"));

    assert_int_equal(o.code, 0);
    world_output_release(&o);
    world_sql(kit.bank[0], "ALTER ROLE assent_agent IN DATABASE bank SET default_transaction_read_only = off;"
                           "ALTER ROLE assent_agent RESET search_path;"
                           "ALTER ROLE postgres SET search_path = pg_catalog, public");
    await_all_routines();
    world_sql(kit.bank[0], "ALTER SYSTEM SET search_path = public, pg_catalog");
    world_sql(kit.bank[0], "SELECT pg_reload_conf()");
    await_all_routines();
    /* These make the routines evaluate their remaining conditions. */
    world_sql(kit.bank[0], "CREATE ROLE founder CREATEROLE; ALTER TABLE assent.witness OWNER TO founder");
    await_runs("witness", 2);
    world_sql(kit.bank[0], "ALTER ROLE assent_agent IN DATABASE bank SET default_transaction_read_only = on");
    await_runs("probe", 2);
    world_sql(kit.bank[0], "ALTER ROLE assent_agent IN DATABASE bank RESET default_transaction_read_only");
    world_sql(kit.bank[0], "ALTER SYSTEM RESET search_path");
    assert_int_equal(count_logged("LOG:  planted: "), 0);
}

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down_client);
KIT(.agent_flags = WORLD_ARGS(QUICK_SCANS, "--statement_cache=8"));

/* The reset after a branch keeps the session's statements here. */
TEST(test_a_cached_session_cannot_keep_a_replaced_routine)
{
    check_tampering();
}
