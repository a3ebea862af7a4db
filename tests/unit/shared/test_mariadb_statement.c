/* test_mariadb_statement: which statements the agent treats as ending a branch, in any version of MariaDB. */
#include "libtx/shared/db/mariadb_statement.h"
#include "tests/lib/test.h"

static void assert_all(const char *const *sql, size_t n, bool want)
{
    for (size_t i = 0; i < n; i++) {
        if (mariadb_statement_ends_transaction(sql[i]) != want)
            fail_msg("\"%s\" %s", sql[i], want ? "passes" : "is refused");
    }
}

TEST(refuses_what_ends_it)
{
    static const char *const sql[] = {
        "COMMIT",     "rollback",          "ROLLBACK WORK", "BEGIN",
        "BEGIN WORK", "START TRANSACTION", "XA END X'01'",  "xa\nrecover",
        ";; COMMIT",  "(COMMIT)",          "# x\nCOMMIT",   "-- x\nCOMMIT",
        "--\nXA END", "/* x */ XA END",    "/**/XA/**/END", "/* /* */ XA END",
    };

    assert_all(sql, sizeof sql / sizeof *sql, true);
}

/* Which of these comments are executed depends on the server's version. */
TEST(reads_executable_comments_both_ways)
{
    static const char *const ends[] = {
        "/*!50000 XA */ END X'01'",
        "/*!XA END X'01'*/",
        "/*M!100000 XA END X'01'*/",
        "/*M! COMMIT */",
        "/*M! SELECT /* */ XA END X'01'",
        "/*+ SELECT */ COMMIT",
        "/*!80029 XA END X'01' */",
        "/*!50000 */ XA END X'01'",
        "/*!50000*//*M!*/ /* */ XA END X'01'",
        "/*!999999 SELECT */ XA END X'01'",
        "/*!999999 SELECT /* */ 1 */ XA END X'01'",
        "/*!999999 SELECT 1 */ /*!999999 SELECT 2 */ XA END X'01'",
        "/*!50000 /*!50000 XA END X'01' */ */",
        "/*!50000 /* SELECT */ XA */ END X'01'",
    };
    static const char *const plain[] = {
        "/*!40101 SET NAMES utf8mb4 */",
        "SELECT /*! XA */ 1",
        "/*!999999 SELECT /* */ XA END */",
        "/*!50000 SELECT",
        "/*!",
        "/*M!",
    };

    assert_all(ends, sizeof ends / sizeof *ends, true);
    assert_all(plain, sizeof plain / sizeof *plain, false);
}

TEST(lets_the_rest_pass)
{
    static const char *const sql[] = {
        "SELECT 1",
        "SAVEPOINT s",
        "ROLLBACK TO s",
        "rollback work to savepoint s",
        "BEGIN NOT ATOMIC END",
        "/* XA */ SELECT 1",
        "# COMMIT",
        "-- COMMIT",
        "/* COMMIT",
        "",
        "DELIMITER //",
        "XAS",
        "/",
        "*",
        "#",
    };

    assert_all(sql, sizeof sql / sizeof *sql, false);
}

TEST(test_only_an_insert_without_a_query_inserts_values)
{
    static const char *const with_values[] = {"INSERT INTO t VALUES (1)", "/* a */ replace t SET selected = 1"};
    static const char *const others[] = {"INSERT INTO t select 1 WHERE FALSE", "INSERT INTO t TABLE u",
                                         "UPDATE t SET n = 1", "/*!50000 DO */ INSERT(a, 1, 1, b)", ""};

    for (size_t i = 0; i < sizeof with_values / sizeof *with_values; i++)
        assert_true(mariadb_statement_inserts_values(with_values[i]));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false(mariadb_statement_inserts_values(others[i]));
}
