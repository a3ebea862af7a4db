/* test_mariadb_selects: what the option read_only_selects saves on MariaDB and MySQL, and what it must keep. */
#include "libtx/mariadb/plain_select.h"
#include "tests/lib/kits/mariadb_price_kit.h"

#define THROUGH_VIEW "SELECT * FROM writing_view"
#define SERIALIZABLE "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE"

FIXTURE(open_suite)
{
    /* The server may call it twice for one statement. */
    world_sql(kit.bank[1], "CREATE FUNCTION hide_write() RETURNS int DETERMINISTIC BEGIN REPLACE receipts "
                           "VALUES ('kept'); RETURN 1; END");
    world_sql(kit.bank[1], "CREATE VIEW writing_view AS " HIDDEN_WRITE " AS n");
    world_sql(kit.bank[1], "CREATE FUNCTION same(n int) RETURNS int DETERMINISTIC RETURN n");
    world_await_old_flush(kit.bank[1]);
}

FIXTURE(open_declared)
{
    setenv("ASSENT_READ_ONLY_SELECTS", "on", 1);
    open_shortcuts(state);
    unsetenv("ASSENT_READ_ONLY_SELECTS");
}

KIT(.mariadb = true);
SUITE(.open = open_suite, .set_up = open_declared, .tear_down = close_shortcuts);

/* Runs a statement that libtx must not precede with one of its own. */
static void work_unchecked(const char *sql)
{
    assert_null(tx_conn_announce(conn.conn, sql));
    query(my, sql);
}

TEST(test_reader_needs_no_counters)
{
    for (int i = 0; i < 4; i++) {
        txn *t = begin(0, i % 2 == 0);

        work_unchecked(READ);
        work_unchecked("SELECT balance, COUNT(*), 'for update; call f()' FROM accounts GROUP BY balance");
        assert_ends(t, TX_OK, 0, 0);
        assert_price(2 + i % 2, 3, 0);
    }
}

TEST(test_later_write_needs_no_counters_and_counts_without_rows)
{
    for (int i = 0; i < 4; i++) {
        txn *t = begin(0, i % 2 == 0);

        work_unchecked(READ);
        work_unchecked(i < 2 ? WRITE : "UPDATE accounts SET balance = 0 WHERE id = -1");
        work_unchecked(READ);
        assert_ends(t, TX_OK, i < 2, 1);
        assert_price(3, 4 + i % 2, 0);
    }
}

static void assert_view_has_receipts(long long receipts)
{
    txn *t = begin(0, false);

    work(THROUGH_VIEW);
    assert_ends(t, TX_OK, 1, receipts);
}

TEST(test_view_commits_unprepared)
{
    assert_view_has_receipts(0);
}

TEST(test_view_is_prepared_by_default, .set_up = open_shortcuts, .tear_down = close_shortcuts)
{
    assert_view_has_receipts(1);
}

/* The first round begins without the counters, and the second with them. */
static void assert_is_checked(const char *aside, const char *sql, long long rows)
{
    renew();
    assert_int_equal(mysql_set_server_option(my, MYSQL_OPTION_MULTI_STATEMENTS_ON), 0);
    for (int i = 0; i < 2; i++) {
        txn *t = begin(0, false);

        work(READ);
        work(aside);
        work(sql);
        work(READ);
        assert_ends(t, TX_OK, rows, rows);
    }
}

TEST(test_doubtful_statements_are_checked)
{
    static const char *const writes[] = {HIDDEN_WRITE,
                                         "SELECT `hide_write` ()",
                                         "SELECT 1 /*!, hide_write() */",
                                         "SELECT 1--hide_write()",
                                         "SELECT 1; " WRITE,
                                         "SELECT count (1)",
                                         "SELECT bank.count(1)",
                                         "SELECT hide_write(), FOUND_ROWS()",
                                         "SET @n = hide_write()",
                                         "SET @n = (" THROUGH_VIEW ")",
                                         THROUGH_VIEW " INTO @n",
                                         THROUGH_VIEW " FOR UPDATE"};

    world_sql(kit.bank[1], "CREATE FUNCTION `count`(n int) RETURNS int DETERMINISTIC RETURN hide_write()");
    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++)
        assert_is_checked("SAVEPOINT s", writes[i], 1);
    world_sql(kit.bank[1], "DROP FUNCTION `count`");
    assert_is_checked("SET foreign_key_checks = 1", HIDDEN_WRITE, 1);
    assert_is_checked("SET sql_mode = 'NO_BACKSLASH_ESCAPES'", "SELECT '\\', hide_write() -- '", 1);
    assert_is_checked("SET sql_mode = 'ANSI_QUOTES'", "SELECT '\\'' AS \"\\\", hide_write() -- \"", 1);
    assert_is_checked("SET NAMES gbk", "SELECT '\xbf\\', '\\'', hide_write() -- '", 1);
    assert_is_checked("SHOW WARNINGS", "SELECT same(1)", 0);
    assert_is_checked("SELECT FOUND_ROWS()", READ " FOR UPDATE", 0);
}

/* The server looks for a stored function only if it has no built-in one. */
TEST(test_listed_functions_are_built_in)
{
    static const char *const arguments[] = {"", "1", "1, 1", "1, 1, 1"};
    char sql[96];

    for (const char *const *name = plain_select_functions; *name != NULL; name++) {
        for (size_t i = 0; i < sizeof arguments / sizeof *arguments; i++) {
            snprintf(sql, sizeof sql, "SELECT %s(%s)", *name, arguments[i]);
            assert_true(plain_select_matches(sql));
            if (mysql_query(my, sql) != 0 && strstr(mysql_error(my), "bank.") != NULL)
                fail_msg("%s: %s", sql, mysql_error(my));
            mysql_free_result(mysql_store_result(my));
        }
    }
    assert_int_not_equal(mysql_query(my, "SELECT no_such(1)"), 0);
    assert_non_null(strstr(mysql_error(my), "bank."));
}

TEST(test_row_counts_and_warnings_keep_their_answers)
{
    static const struct {
        const char *between, *question, *answer;
    } cases[] = {
        {NULL, "SELECT FOUND_ROWS()", "3"},
        {NULL, "SELECT ROW_COUNT()", "-1"},
        {NULL, "SHOW WARNINGS", "Warning"},
        {NULL, "SHOW COUNT(*) WARNINGS", "3"},
        {NULL, "SELECT same(FOUND_ROWS())", "3"},
        {NULL, "SELECT ROW_COUNT() FROM accounts WHERE id = 1 FOR UPDATE", "-1"},
        {"SHOW WARNINGS", "SHOW WARNINGS", "Warning"},
        {"SET @n = FOUND_ROWS()", "SELECT @n", "3"},
        {"SELECT ROW_COUNT() INTO @n", "SELECT @n", "-1"},
        {"GET DIAGNOSTICS @n = NUMBER", "SELECT @n", "3"},
        {"SELECT SQL_CALC_FOUND_ROWS id FROM accounts WHERE id IN (1, 2) LIMIT 1", "SELECT same(FOUND_ROWS())",
         "2"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct step_reply r;
        txn *t;

        renew();
        assert_writes(true);
        t = begin(0, true);
        work("SELECT CONCAT(id, 'x') + 0 FROM accounts WHERE id BETWEEN 1 AND 3");
        if (cases[i].between != NULL)
            work(cases[i].between);
        step_work(&conn, cases[i].question, &r);
        assert_string_equal(r.reply.text, cases[i].answer);
        assert_ends(t, TX_OK, 0, i == 4 || i == 5);
    }
}

TEST(test_serializable_reader_keeps_its_locks)
{
    txn *t;

    query(my, SERIALIZABLE);
    t = begin(0, false);
    kit_exec(pg, WRITE);
    work_unchecked(READ);
    before_request = assert_locked_until_committed;
    assert_ends(t, TX_OK, 0, 0);
    world_sql(kit.bank[0], "DELETE FROM receipts");
}

TEST(test_serializable_reader_that_lost_its_locks_cannot_commit)
{
    query(my, SERIALIZABLE);
    assert_victim_rolls_back(0, READ, "SELECT * FROM accounts WHERE id = 2", READ);
}

TEST(test_reader_notices_a_reset)
{
    for (int is_alone = 0; is_alone < 2; is_alone++) {
        txn *t = begin(0, is_alone);

        work(READ);
        assert_int_equal(mysql_reset_connection(my), 0);
        assert_ends(t, TX_EROLLBACK, 0, 0);
        assert_reads(0, is_alone);
        renew();
    }
}

/* As on a replica, behind a proxy that gives each transaction another session. */
TEST(test_reader_on_changing_read_only_sessions)
{
    world_sql(kit.bank[1], "SET GLOBAL read_only = 1");
    for (int i = 0; i < 4; i++) {
        mysql_close(my);
        connect_mariadb();
        conn.mariadb = my;
        assert_reads(0, i % 2 == 0);
    }
    world_sql(kit.bank[1], "SET GLOBAL read_only = 0");
    kit_await_agents(&kit);
}
