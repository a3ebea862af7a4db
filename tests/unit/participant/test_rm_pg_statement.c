/* test_rm_pg_statement: which statements and command tags the agent treats as ending a branch's transaction. */
#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"

static void assert_all(const char *const *sql, size_t n, enum pg_statement want)
{
    for (size_t i = 0; i < n; i++) {
        if (rm_pg_statement(sql[i]) != want)
            fail_msg("\"%s\": %d", sql[i], (int)rm_pg_statement(sql[i]));
    }
}

TEST(refuses_what_ends_it)
{
    static const char *const sql[] = {
        "COMMIT",
        "commit and chain",
        "END",
        "ABORT",
        "BEGIN",
        "START TRANSACTION",
        "ROLLBACK",
        "ROLLBACK AND CHAIN",
        "ROLLBACK WORK",
        "ROLLBACK TRANSACTION AND CHAIN",
        "PREPARE TRANSACTION 'foo'",
        "PREPARE/**/TRANSACTION 'foo'",
        "COMMIT PREPARED 'foo'",
        " ;;\t\r\n\f COMMIT",
        "-- x\nCOMMIT",
    };

    assert_all(sql, sizeof sql / sizeof *sql, PG_STATEMENT_ENDS);
}

/* Comments nest, and CR ends a line as LF does. */
TEST(reads_comments_as_the_server_does)
{
    static const char *const ends[] = {
        "/* x */ COMMIT",
        "/* /* */ */ COMMIT",
        "/* /* */ */ COMMIT AND CHAIN",
        "/*/**//**/*/COMMIT",
        "/* /* */ */ PREPARE TRANSACTION 'foo'",
        "PREPARE /* /* */ */ TRANSACTION 'foo'",
        "-- x\rCOMMIT",
        "--\r--\nCOMMIT AND CHAIN",
        "/***/ COMMIT",
        "/* -- */ COMMIT",
        "-- /*\nCOMMIT",
        "ROLLBACK /* /* */ TO */ AND CHAIN",
        "ROLLBACK -- TO\r AND CHAIN",
    };
    static const char *const plain[] = {
        "/* /* */ COMMIT", "/* COMMIT */ SELECT 1", "-- COMMIT", "/*/ COMMIT", "/* COMMIT", "", "/", "-",
    };

    assert_all(ends, sizeof ends / sizeof *ends, PG_STATEMENT_ENDS);
    assert_all(plain, sizeof plain / sizeof *plain, PG_STATEMENT_PLAIN);
}

TEST(lets_savepoints_and_the_rest_pass)
{
    static const char *const savepoint[] = {"ROLLBACK TO x", "rollback work to savepoint x",
                                            "ROLLBACK TRANSACTION /* /* */ */ TO x"};
    static const char *const plain[] = {"SAVEPOINT x",
                                        "RELEASE x",
                                        "SELECT 1",
                                        "PREPARE p AS SELECT 1",
                                        "COMMITS",
                                        "UPDATE t SET a = 'COMMIT'",
                                        "DO $$ BEGIN END $$",
                                        "PREPARE transaction_log AS SELECT 1",
                                        "PREPARE transaction AS SELECT 1",
                                        "PREPARE transaction (int) AS SELECT 1"};

    assert_all(savepoint, sizeof savepoint / sizeof *savepoint, PG_STATEMENT_SAVEPOINT);
    assert_all(plain, sizeof plain / sizeof *plain, PG_STATEMENT_PLAIN);
}

/* ROLLBACK and ROLLBACK TO SAVEPOINT have the same command tag. */
TEST(knows_an_end_by_its_tag)
{
    static const char *const ends[] = {"BEGIN", "START TRANSACTION", "COMMIT", "ROLLBACK",
                                       "PREPARE TRANSACTION"};
    static const char *const others[] = {"SAVEPOINT", "RELEASE", "SELECT 1",     "INSERT 0 1",
                                         "PREPARE",   "DO",      "CREATE TABLE", ""};

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++)
        assert_true(rm_pg_tag_ends(PG_STATEMENT_PLAIN, ends[i]));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false(rm_pg_tag_ends(PG_STATEMENT_PLAIN, others[i]));
    assert_false(rm_pg_tag_ends(PG_STATEMENT_SAVEPOINT, "ROLLBACK"));
    assert_true(rm_pg_tag_ends(PG_STATEMENT_SAVEPOINT, "COMMIT"));
}

TEST(knows_a_write_by_its_text)
{
    static const char *const writes[] = {
        "INSERT INTO t VALUES (1)",
        " /* x */ update t SET a = 1",
        "DELETE FROM t",
        "MERGE INTO t USING s ON true WHEN MATCHED THEN DELETE",
        "WITH a AS (UPDATE t SET a = 1 RETURNING a) SELECT a FROM a",
        "WITH a AS MATERIALIZED ( -- x\n DELETE FROM t RETURNING a) SELECT a FROM a",
        "WITH a AS (SELECT ')') INSERT INTO t SELECT 1",
    };
    static const char *const others[] = {
        "NOTIFY x",
        "SELECT 1",
        "SELECT a FROM t FOR UPDATE",
        "WITH a AS (SELECT 1) SELECT a FROM a FOR UPDATE",
        "SELECT '(UPDATE t)', \"(DELETE\" FROM t",
        "SELECT last_update, (updated) FROM t",
        "SELECT 'INSERT",
        "-- UPDATE",
        "LOCK TABLE t",
        "",
    };

    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        if (!rm_pg_statement_writes(writes[i]))
            fail_msg("\"%s\" writes", writes[i]);
    }
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (rm_pg_statement_writes(others[i]))
            fail_msg("\"%s\" does not write", others[i]);
    }
}
