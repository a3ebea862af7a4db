/* test_statement_cache: with statement_cache, an agent's connection keeps its statements from branch to branch,
 * and nothing else. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/client_kit.h"

#define WRITE "UPDATE accounts SET balance = balance WHERE id = $1"
#define CACHED "SELECT count(*) FROM pg_prepared_statements WHERE statement = '" WRITE "'"

enum { TRIES = 200 };

static const char *const one = "1";
static char backend[32]; /* the pid of the session in bank_a that the test observes */

FIXTURE(open_group)
{
    world_sql(kit.bank[0], "CREATE SEQUENCE numbers; GRANT ALL ON numbers TO PUBLIC");
}

/* Executes a statement in bank_a, and returns its first value, which is valid until the next call. */
static const char *ask(txn *t, const char *sql, const char *value)
{
    static char first[256];
    struct tx_error e;
    txn_rows *rows;

    if (txn_exec(t, "bank_a", sql, value != NULL, &value, &rows, &e) != TX_OK)
        fail_msg("%s: %s", sql, e.msg);
    snprintf(first, sizeof first, "%s", txn_rows_count(rows) > 0 ? txn_rows_value(rows, 0, 0) : "");
    txn_rows_free(rows);
    return first;
}

/* Commits in two phases. PREPARE TRANSACTION and the reset of the session travel with the last statements. */
static void commit_both(txn *t)
{
    const struct txn_statement last[] = {{"bank_a", WRITE, 1, &one, NULL}, {"bank_b", WRITE, 1, &one, NULL}};
    struct tx_error e;

    if (txn_exec_all(t, last, 2, 1, &e) != TX_OK)
        fail_msg("%s", e.msg);
    kit_commit(t, TXN_COMPLETED);
}

static void commit_one(txn *t)
{
    ask(t, WRITE, one);
    kit_commit(t, TXN_COMPLETED);
}

/* Begins a transaction in the observed session. It holds other sessions meanwhile, so that the pool cannot
 * offer them again. */
static txn *begin_again(void)
{
    txn *others[2] = {NULL, NULL}, *t = NULL;

    for (int i = 0; i < TRIES; i++, t = NULL) {
        t = kit_begin(client);
        if (strcmp(ask(t, "SELECT pg_backend_pid()", NULL), backend) == 0)
            break;
        txn_free(others[i % 2]);
        others[i % 2] = t;
    }
    txn_free(others[0]);
    txn_free(others[1]);
    assert_non_null(t);
    return t;
}

static void assert_in_next_branch(const char *sql, const char *expected)
{
    txn *t = begin_again();

    assert_string_equal(ask(t, sql, NULL), expected);
    txn_free(t);
}

static void assert_fails(txn *t, const char *sql, const char *value, const char *part)
{
    struct tx_error e;

    assert_int_equal(txn_exec(t, "bank_a", sql, value != NULL, &value, NULL, &e), TX_ESTATEMENT);
    if (strstr(e.msg, part) == NULL)
        fail_msg("%s: %s", sql, e.msg);
    txn_free(t);
}

/* Empties the session's cache with an error, because earlier tests may have left it nearly full. */
static txn *begin_observed(void)
{
    txn *t = kit_begin(client);

    snprintf(backend, sizeof backend, "%s", ask(t, "SELECT pg_backend_pid()", NULL));
    assert_fails(t, "SELECT 1 / 0", NULL, "division");
    return begin_again();
}

KIT(.agent_flags = WORLD_ARGS("--statement_cache=4"));
SUITE(.open = open_group, .set_up = set_up_client, .tear_down = tear_down_client);

TEST(test_statements_outlast_their_branch)
{
    commit_both(begin_observed());
    commit_one(begin_again());
    txn_free(begin_again());
    commit_both(begin_again());
    assert_in_next_branch(CACHED, "1");
}

TEST(test_rows_of_a_cached_statement)
{
    const char *sql = "SELECT generate_series(7, $1::int)", *last = "9";
    txn *t = kit_begin(client);
    txn_rows *rows;

    for (int i = 0; i < 2; i++) { /* the first time, the agent prepares the statement behind BEGIN */
        assert_int_equal(txn_exec(t, "bank_a", sql, 1, &last, &rows, NULL), TX_OK);
        assert_int_equal(txn_rows_count(rows), 3);
        assert_string_equal(txn_rows_value(rows, 2, 0), "9");
        txn_rows_free(rows);
    }
    assert_string_equal(ask(t, "SELECT $1::text", "new"), "new");
    txn_free(t);
}

static void check_reset_by(void (*commit)(txn *t))
{
    txn *t = begin_observed();

    ask(t, "SELECT pg_advisory_lock(5), nextval('numbers'), set_config('work_mem', '77MB', false)", NULL);
    ask(t, "SET ROLE app", NULL);
    commit(t);
    t = begin_again();
    assert_string_equal(ask(t, CACHED, NULL), "1");
    assert_string_equal(ask(t, "SELECT current_user = session_user", NULL), "t");
    assert_string_not_equal(ask(t, "SHOW work_mem", NULL), "77MB");
    assert_string_equal(ask(t, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'", NULL), "0");
    assert_fails(t, "SELECT currval('numbers')", NULL, "not yet defined");
}

/* The cache does not depend on the types of the values, and a cached statement drops no offset either. */
TEST(test_typed_values_of_a_cached_statement)
{
    static const char sql[] = "SELECT $1::time";
    const struct txn_value cut = {TXN_ZONED_TIME, "03:04:05+00:00 and more", 14},
                           east = {TXN_ZONED_TIME, "03:04:05+02:00", 0};
    txn *t = kit_begin(client);
    struct tx_error e;
    txn_rows *rows;

    assert_string_equal(ask(t, sql, "01:02"), "01:02:00");
    assert_int_equal(txn_exec_typed(t, "bank_a", sql, 1, &cut, &rows, &e), TX_OK);
    assert_string_equal(txn_rows_value(rows, 0, 0), "03:04:05");
    txn_rows_free(rows);
    assert_int_equal(txn_exec_typed(t, "bank_a", "SELECT $1::timetz", 1, &east, &rows, &e), TX_OK);
    assert_string_equal(txn_rows_value(rows, 0, 0), "03:04:05+02");
    txn_rows_free(rows);
    assert_int_equal(txn_exec_typed(t, "bank_a", sql, 1, &east, NULL, &e), TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "offset"));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
}

TEST(test_invalid_typed_values)
{
    const struct txn_value invalid[] = {{TXN_TEXT, "a\0b", 3}, {TXN_BYTES + 1, "1", 0}};

    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_exec_typed(t, "bank_a", "SELECT $1", 1, &invalid[i], NULL, NULL), TX_EINVAL);
        txn_free(t);
    }
}

TEST(test_the_session_is_reset)
{
    check_reset_by(commit_both);
    check_reset_by(commit_one);
}

TEST(test_what_only_one_phase_allows_is_reset)
{
    txn *t = begin_observed();

    world_sql(kit.bank[0],
              "CREATE FUNCTION litter() RETURNS void LANGUAGE plpgsql AS $$ BEGIN LISTEN news;"
              " CREATE TEMP TABLE scrap (); EXECUTE 'DECLARE c CURSOR WITH HOLD FOR SELECT 1'; END $$");
    ask(t, "SELECT litter()", NULL);
    commit_one(t);
    assert_in_next_branch(CACHED, "1");
    assert_in_next_branch("SELECT to_regclass('scrap') IS NULL AND NOT EXISTS (SELECT pg_listening_channels())"
                          " AND NOT EXISTS (SELECT FROM pg_cursors WHERE is_holdable)",
                          "t");
}

TEST(test_an_application_may_prepare_and_deallocate)
{
    static const char *const sql[] = {"PREPARE mine AS SELECT 1", "DEALLOCATE ALL",
                                      "DO $$ BEGIN EXECUTE 'PREPARE mine AS SELECT 1'; END $$"};

    for (size_t i = 0; i < 2 * sizeof sql / sizeof *sql; i++) {
        txn *t = begin_observed();

        ask(t, WRITE, one);
        ask(t, sql[i / 2], NULL);
        (i % 2 == 0 ? commit_both : commit_one)(t);
        assert_in_next_branch("SELECT count(*) FROM pg_prepared_statements WHERE from_sql", "0");
    }
}

TEST(test_a_full_cache_starts_again)
{
    txn *t = begin_observed();
    char sql[64], sum[16];

    ask(t, WRITE, one);
    for (int i = 0; i < 12; i++) {
        snprintf(sql, sizeof sql, "SELECT %d + $1", i);
        snprintf(sum, sizeof sum, "%d", i + 1);
        assert_string_equal(ask(t, sql, one), sum);
    }
    commit_both(t);
    assert_in_next_branch(CACHED, "0");
    commit_both(begin_again());
    assert_in_next_branch(CACHED, "1");
}

/* The server refuses to prepare the statement, so the cache must not keep its name. */
TEST(test_a_refused_statement_is_not_cached)
{
    const char *sql = "SELECT count(*) + $1 FROM later";
    txn *t;

    assert_fails(begin_observed(), sql, one, "\"later\" does not exist");
    world_sql(kit.bank[0], "CREATE TABLE later (); GRANT ALL ON later TO PUBLIC");
    t = begin_again();
    assert_string_equal(ask(t, sql, one), "1");
    txn_free(t);
}

TEST(test_a_schema_change_fails_once)
{
    const char *sql = "SELECT * FROM shapes WHERE id = $1";
    txn *t = begin_observed();

    world_sql(kit.bank[0], "CREATE TABLE shapes AS SELECT 1 AS id; GRANT ALL ON shapes TO PUBLIC");
    assert_string_equal(ask(t, sql, one), "1");
    kit_commit(t, TXN_COMPLETED);
    world_sql(kit.bank[0], "ALTER TABLE shapes ADD corners int");
    assert_fails(begin_again(), sql, one, "0A000");
    t = begin_again();
    assert_string_equal(ask(t, sql, one), "1");
    txn_free(t);
}

/* The server converts a literal when it parses the statement, with the settings of that moment. */
TEST(test_a_literal_follows_the_settings_of_its_branch)
{
    static const struct {
        const char *set, *hour;
    } branches[] = {{"SET LOCAL TimeZone = 'UTC'", "12"},
                    {"SET TIME ZONE 'Asia/Tokyo'", "03"},
                    {"set session \"timezone\" to 'Etc/GMT+2'", "14"}};
    const char *sql = "SELECT to_char(timestamptz '2026-01-02 12:00' AT TIME ZONE 'UTC', $1)";

    for (size_t i = 0; i < sizeof branches / sizeof *branches; i++) {
        txn *t = i == 0 ? begin_observed() : begin_again();

        ask(t, branches[i].set, NULL);
        assert_string_equal(ask(t, sql, "HH24"), branches[i].hour);
        commit_one(t);
    }
}

TEST(test_settings_that_keep_the_cache)
{
    txn *t = begin_observed();

    ask(t, "SET LOCAL statement_timeout = '1min'", NULL);
    ask(t, "SET SESSION lock_timeout = '1min'", NULL);
    ask(t, "SET LOCAL my_app2.tenant = 7", NULL);
    ask(t, "SET CONSTRAINTS ALL DEFERRED", NULL);
    commit_one(t);
    assert_in_next_branch(CACHED, "1");
}

TEST(test_a_failed_prepare_is_a_no_vote)
{
    const struct txn_statement last[] = {{"bank_a", "INSERT INTO twins VALUES ($1), ($1)", 1, &one, NULL},
                                         {"bank_b", "INSERT INTO receipts VALUES ($1)", 1, &one, NULL}};
    txn *t = begin_observed();
    struct tx_error e;

    world_sql(kit.bank[0], "CREATE TABLE twins (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                           " GRANT ALL ON twins TO PUBLIC");
    ask(t, "SELECT pg_advisory_lock(5)", NULL);
    assert_int_equal(txn_exec_all(t, last, 2, 1, &e), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "23505"));
    txn_free(t);
    assert_in_next_branch("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'", "0");
    commit_both(begin_again());
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, one), 0);
}
