/* test_watched_writes: what agents report about a remote statement while txn_watch_writes() is on. */
#include <stdio.h>
#include <string.h>

#include "libtx/libtx_step.h"
#include "tests/lib/kits/banks_kit.h"

#define UNKNOWN TXN_WROTE_UNKNOWN
#define NOTHING TXN_WROTE_NOTHING
#define SOMETHING TXN_WROTE_SOMETHING

#define WRITE "INSERT INTO receipts VALUES ('first')"

struct example {
    const char *sql;
    enum txn_wrote wrote;
};

static tx_client *client;
static struct tx_error e;
static char value[64]; /* the first one in the last statement's rows */

static enum txn_wrote execute(txn *t, const char *bank, const char *sql)
{
    enum txn_wrote wrote;
    txn_rows *rows;

    if (txn_exec(t, bank, sql, 0, NULL, &rows, &e) != TX_OK)
        fail_msg("%s: %s", sql, e.msg);
    snprintf(value, sizeof value, "%s", txn_rows_value(rows, 0, 0) != NULL ? txn_rows_value(rows, 0, 0) : "");
    wrote = txn_rows_wrote(rows);
    txn_rows_free(rows);
    return wrote;
}

static void expect(txn *t, const char *bank, const char *sql, enum txn_wrote want)
{
    enum txn_wrote wrote = execute(t, bank, sql);

    if (wrote != want)
        fail_msg("%s: %s: %d instead of %d", bank, sql, wrote, want);
}

static txn *begin_watched(void)
{
    txn *t = kit_begin(client);

    txn_watch_writes(t, 1);
    return t;
}

static void roll_back(txn *t)
{
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    txn_free(t);
}

/* Runs each example as a branch's first statement, and after a write that nobody has watched. */
static void expect_all(const char *bank, const struct example *examples, size_t n)
{
    for (size_t i = 0; i < 2 * n; i++) {
        txn *t = kit_begin(client);

        if (i % 2 == 1)
            expect(t, bank, WRITE, UNKNOWN);
        txn_watch_writes(t, 1);
        expect(t, bank, examples[i / 2].sql, examples[i / 2].wrote);
        roll_back(t);
    }
}

TEST(test_both_databases)
{
    static const struct example examples[] = {
        {"SELECT price(1)", NOTHING},
        {"(SELECT 1) UNION (SELECT 2)", NOTHING},
        {"SELECT balance FROM accounts WHERE id = 1 FOR UPDATE", NOTHING},
        {"UPDATE accounts SET balance = 0 WHERE id = -1", NOTHING},
        {"CALL maybe_debit(false)", NOTHING},
        {"CALL maybe_debit(true)", SOMETHING},
        {"SELECT debit(1)", SOMETHING},
        {"SELECT * FROM writing_view", SOMETHING},
        {"UPDATE accounts SET balance = 0 WHERE id = 1", SOMETHING},
        {"INSERT INTO receipts VALUES ('second')", SOMETHING},
        {"UPDATE audited SET n = n", SOMETHING}, /* only its trigger changes a row */
        {"SAVEPOINT s", UNKNOWN},
    };

    expect_all("bank_a", examples, sizeof examples / sizeof *examples);
    expect_all("bank_b", examples, sizeof examples / sizeof *examples);
}

TEST(test_postgresql)
{
    static const struct example examples[] = {
        {"SHOW work_mem", NOTHING},
        {"SELECT pg_advisory_xact_lock(1)", NOTHING},
        {"INSERT INTO accounts VALUES (1, 0) ON CONFLICT DO NOTHING", NOTHING},
        {"WITH gone AS (DELETE FROM accounts WHERE id = 1) SELECT 1", SOMETHING},
        {"EXPLAIN ANALYZE DELETE FROM accounts", SOMETHING},
        {"SELECT 1 AS n INTO copied", SOMETHING},
        {"SELECT lo_create(0)", SOMETHING},
        {"TRUNCATE audited", SOMETHING},
        {"COMMENT ON TABLE audited IS 'new'", SOMETHING},
        {"DO 'BEGIN TRUNCATE audited; END'", SOMETHING},
        {"DO 'BEGIN GRANT SELECT ON audited TO PUBLIC; END'", SOMETHING},
        {"SELECT announce()", SOMETHING},
        {"DO 'BEGIN LISTEN news; END'", SOMETHING},
        {"SELECT pg_logical_emit_message(true, 'a', 'b')", SOMETHING},
        {"INSERT INTO far VALUES ('far')", SOMETHING},
        {"DO $$BEGIN INSERT INTO far VALUES ('far'); END$$", UNKNOWN},
        {"SET LOCAL work_mem = 999", UNKNOWN},
        {"SELECT set_config('work_mem', '999', true)", UNKNOWN},
    };

    expect_all("bank_a", examples, sizeof examples / sizeof *examples);
}

/* Each of these writes leaves the sum of the counts as it was. */
TEST(test_uncounted_write_is_never_nothing)
{
    txn *t = begin_watched();

    expect(t, "bank_a", "TRUNCATE audited", SOMETHING);
    expect(t, "bank_a", "INSERT INTO audited VALUES (1)", SOMETHING);
    assert_int_not_equal(
        execute(t, "bank_a", "DO 'BEGIN TRUNCATE audited; INSERT INTO audited VALUES (2); END'"), NOTHING);
    roll_back(t);

    t = begin_watched();
    execute(t, "bank_a", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    expect(t, "bank_a", "SELECT 1", NOTHING);
    world_sql(kit.bank[0], "CREATE TABLE late (n int); GRANT ALL ON late TO PUBLIC");
    expect(t, "bank_a", "DO 'BEGIN INSERT INTO late VALUES (1); END'", UNKNOWN);
    roll_back(t);

    t = begin_watched();
    execute(t, "bank_a", "SELECT stop_counting()");
    expect(t, "bank_a", "SELECT price(1)", NOTHING);
    expect(t, "bank_a", "SELECT debit(1)", UNKNOWN);
    roll_back(t);
}

TEST(test_missing_privilege_costs_only_the_answer)
{
    txn *t = begin_watched();

    world_sql(kit.bank[0], "REVOKE EXECUTE ON FUNCTION pg_stat_get_xact_tuples_updated FROM PUBLIC");
    expect(t, "bank_a", "SELECT price(1)", UNKNOWN);
    assert_string_equal(value, "3");
    expect(t, "bank_a", WRITE, SOMETHING);
    kit_commit(t, TXN_COMPLETED);
    world_sql(kit.bank[0], "GRANT EXECUTE ON FUNCTION pg_stat_get_xact_tuples_updated TO PUBLIC");
    assert_int_equal(kit_receipts(&kit, "first"), 1);
}

TEST(test_postgresql_statement_works_as_usual)
{
    const struct txn_value bytes = {TXN_BYTES, "b", 1};
    txn *t = begin_watched();
    txn_rows *rows;

    execute(t, "bank_a", "SET LOCAL search_path = public");
    execute(t, "bank_a", "SELECT current_setting('search_path')");
    assert_string_equal(value, "public");
    assert_int_equal(
        txn_exec_typed(t, "bank_a", "SELECT $1::bytea FROM generate_series(1, 3)", 1, &bytes, &rows, &e),
        TX_OK);
    assert_int_equal(txn_rows_count(rows), 3);
    assert_int_equal(txn_rows_wrote(rows), NOTHING);
    txn_rows_free(rows);
    assert_int_equal(txn_exec(t, "bank_a", "SELECT 1 / 0", 0, NULL, NULL, &e), TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "22012"));
    roll_back(t);
}

TEST(test_mariadb_counters)
{
    txn *t = begin_watched();
    txn_rows *rows;

    assert_int_equal(txn_exec(t, "bank_b", "SELECT debit(?)", 1, WORLD_ARGS("1"), &rows, &e), TX_OK);
    assert_int_equal(txn_rows_wrote(rows), SOMETHING);
    txn_rows_free(rows);
    expect(t, "bank_b", "SELECT COUNT(*) FROM accounts GROUP BY balance", NOTHING);
    expect(t, "bank_b", "SELECT debit(1) UNION SELECT 2", SOMETHING);
    execute(t, "bank_b", "SAVEPOINT s");
    expect(t, "bank_b", WRITE, SOMETHING);
    expect(t, "bank_b", "CALL go_back()", SOMETHING);
    execute(t, "bank_b", "SET sql_select_limit = 2");
    expect(t, "bank_b", "SELECT debit(1)", UNKNOWN);
    roll_back(t);
}

TEST(test_mariadb_statement_sees_the_previous_one)
{
    static const char *const examples[][3] = {
        {"UPDATE accounts SET balance = 0 WHERE id <= 2", "SELECT ROW_COUNT()", "2"},
        {"UPDATE accounts SET balance = 0 WHERE id = -1", "SELECT ROW_COUNT()", "0"},
        {"SELECT SQL_CALC_FOUND_ROWS id FROM accounts WHERE id <= 9 LIMIT 1", "SELECT FOUND_ROWS()", "9"},
        {"SELECT CAST('a' AS SIGNED)", "SHOW WARNINGS", "Warning"},
    };
    txn *t = begin_watched();

    for (size_t i = 0; i < sizeof examples / sizeof *examples; i++) {
        execute(t, "bank_b", examples[i][0]);
        execute(t, "bank_b", examples[i][1]);
        assert_string_equal(value, examples[i][2]);
    }
    execute(t, "bank_b", "SELECT id FROM accounts");
    assert_int_equal(txn_exec(t, "bank_b", "SELECT FOUND_ROWS()", 0, NULL, NULL, &e), TX_EREFUSED);
    assert_non_null(strstr(e.msg, "SQL_CALC_FOUND_ROWS"));
    roll_back(t);
}

TEST(test_last_statements_commit)
{
    for (int i = 0; i < 2; i++) { /* only a client that knows the agents' epochs can ask for an early vote */
        txn_rows *rows[2];
        const struct txn_statement both[] = {{"bank_a", "SELECT debit(1)", 0, NULL, &rows[0]},
                                             {"bank_b", "SELECT price(1)", 0, NULL, &rows[1]}};
        txn *t = begin_watched();

        expect(t, "bank_a", "UPDATE accounts SET balance = balance + 1 WHERE id = 1", SOMETHING);
        assert_int_equal(txn_exec_all(t, both, 2, 1, &e), TX_OK);
        assert_int_equal(txn_rows_wrote(rows[0]), SOMETHING);
        assert_int_equal(txn_rows_wrote(rows[1]), NOTHING);
        txn_rows_free(rows[0]);
        txn_rows_free(rows[1]);
        kit_commit(t, TXN_COMPLETED);
    }
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT balance FROM accounts WHERE id = 1"), KIT_BALANCE);
}

TEST(test_off_again)
{
    txn *t = begin_watched();

    expect(t, "bank_a", "SELECT 1", NOTHING);
    txn_watch_writes(t, 0);
    expect(t, "bank_a", "SELECT 1", UNKNOWN);
    roll_back(t);
}

#define DEBIT "UPDATE accounts SET balance = balance - 1 WHERE id = 1"

FIXTURE(create_objects)
{
    struct world_server *pg = kit.bank[0], *my = kit.bank[1];

    world_sql(pg,
              "CREATE FUNCTION price(int) RETURNS int LANGUAGE sql AS 'SELECT 3';"
              "CREATE FUNCTION debit(int) RETURNS int LANGUAGE sql AS '" DEBIT " RETURNING 1';"
              "CREATE PROCEDURE maybe_debit(bool) LANGUAGE sql AS '" DEBIT " AND $1';"
              "CREATE FUNCTION announce() RETURNS void LANGUAGE sql AS 'NOTIFY news';"
              "CREATE FUNCTION stop_counting() RETURNS text SECURITY DEFINER LANGUAGE sql"
              " AS $$SELECT set_config('track_counts', 'off', true)$$;"
              "CREATE VIEW writing_view AS SELECT debit(1);"
              "CREATE TABLE audited AS SELECT 1 AS n;"
              "CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN " DEBIT "; RETURN NULL; END';"
              "CREATE TRIGGER audit BEFORE UPDATE ON audited FOR EACH ROW EXECUTE FUNCTION audit();"
              "ALTER TABLE audited OWNER TO assent_agent; GRANT CREATE ON SCHEMA public TO assent_agent;"
              "CREATE EXTENSION postgres_fdw;"
              "CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw"
              " OPTIONS (host '127.0.0.1', port '%u', dbname 'bank');"
              "CREATE USER MAPPING FOR PUBLIC SERVER self OPTIONS (user 'app', password_required 'false');"
              "CREATE FOREIGN TABLE far (name text) SERVER self OPTIONS (table_name 'receipts');"
              "GRANT ALL ON writing_view, far TO PUBLIC",
              world_server_port(pg));
    world_sql(my, "CREATE FUNCTION price(n int) RETURNS int DETERMINISTIC RETURN 3");
    world_sql(my, "CREATE FUNCTION debit(n int) RETURNS int DETERMINISTIC BEGIN " DEBIT "; RETURN 1; END");
    world_sql(my, "CREATE PROCEDURE maybe_debit(does bool) " DEBIT " AND does");
    world_sql(my, "CREATE PROCEDURE go_back() ROLLBACK TO s");
    world_sql(my, "CREATE VIEW writing_view AS SELECT debit(1) AS n");
    world_sql(my, "CREATE TABLE audited AS SELECT 1 AS n");
    world_sql(my, "CREATE TRIGGER audit BEFORE UPDATE ON audited FOR EACH ROW " DEBIT);
    client = kit_default_client(&kit);
}

FIXTURE(close_client)
{
    tx_client_close(client);
}

KIT(.mariadb = true);
SUITE(.open = create_objects, .close = close_client);
