/* test_pg_guard: reading the values that a caller's PostgreSQL driver returns, and the texts that it announces.
 */
#include <string.h>

#include "libtx/postgresql/announce.h"
#include "libtx/postgresql/guard.h"
#include "tests/lib/test.h"

TEST(test_row_with_nulls_and_quotes)
{
    static const char *const expected[] = {"742", "", "ANY 1 (a, \"b\")", "", "c:\\", "t"};
    struct pg_response r = {.rows = false};

    assert_true(guard_read_row("(742,,\"ANY 1 (a, \"\"b\"\")\",\"\",\"c:\\\\\",t)", &r));
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++)
        assert_string_equal(r.column[i], expected[i]);
}

TEST(test_long_field_is_cut)
{
    struct pg_response r = {.rows = false};
    char value[200] = "(";

    memset(value + 1, 'x', 150);
    strcat(value, ",next)");
    assert_true(guard_read_row(value, &r));
    assert_int_equal(strlen(r.column[0]), PG_COLUMN_SIZE - 1);
    assert_string_equal(r.column[1], "next");
}

TEST(test_other_values_are_no_row)
{
    static const char *const values[] = {
        "", "1", "(", "()", "(1)", "(1,2", "(1,\"2)", "(1,2) ", "(,,,,,,,,,,,,,,,,,,,,)"};

    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        struct pg_response r = {.rows = false};

        if (guard_read_row(values[i], &r) || r.rows)
            fail_msg("\"%s\" was taken for a row", values[i]);
    }
}

TEST(test_fate_needs_this_branch)
{
    assert_int_equal(guard_read_fate("g.1", "g.1 committed"), PG_COMMITTED);
    assert_int_equal(guard_read_fate("g.1", "g.1 rolled back"), PG_OVERRUN);
    assert_int_equal(guard_read_fate("g.1", "g.12 rolled back"), PG_UNKNOWN);
    assert_int_equal(guard_read_fate("g.1", "g.2 rolled back"), PG_UNKNOWN);
    assert_int_equal(guard_read_fate("g.1", ""), PG_UNKNOWN);
}

/* A cancel request can hit the guard itself, so the rollback must check again. */
TEST(test_cancelled_guard_has_not_passed)
{
    const struct guard_mark mark = {.gid = "g.1", .is_set = true, .has_token = true};
    char sql[CONN_SQL_SIZE];

    assert_int_equal(guard_read_error("57014"), FOUND_NOTHING);
    assert_false(guard_rollback_sql(&mark, false, guard_read_error("57014"), sql));
    assert_true(guard_rollback_sql(&mark, false, guard_read_error("23505"), sql));
}

TEST(test_only_one_plain_statement_needs_no_marker)
{
    static const char *const queries[] = {"SELECT 1", " (select 1) ;\n",
                                          "/* a */ -- b\nWITH x AS (SELECT) TABLE x", "/**/VALUES (1);;"};
    static const char *const others[] = {NULL,
                                         "",
                                         "COMMIT",
                                         "SAVEPOINT s",
                                         "SELECT 1; COMMIT",
                                         "SELECT ';' || 1",
                                         "CALL p()",
                                         "/* SELECT",
                                         "-- SELECT",
                                         "/* /* */ SELECT */ COMMIT",
                                         "/* /*/ SELECT */ */ COMMIT",
                                         "--\rCOMMIT --\nSELECT",
                                         "/*/ SELECT */ COMMIT"};

    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++)
        assert_int_equal(pg_read_text(queries[i]), TEXT_QUERY);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_int_equal(pg_read_text(others[i]), TEXT_OTHER);
    assert_int_equal(pg_read_text("Update t SET n = 1"), TEXT_WRITE);
}

TEST(test_which_texts_change_the_session)
{
    static const char *const lasting[] = {"SET ROLE a",
                                          "/* /* nested */ */ SET ROLE a",
                                          "set search_path=b",
                                          "/* c */ SET SESSION local.x = 1",
                                          "SET local.x = 1",
                                          "SET local_preload_libraries = ''",
                                          "SELECT 1;; RESET ALL",
                                          "SELECT set_config('a', 'b', false)",
                                          "SELECT set_config($1, $2, $3)",
                                          "SELECT set_config('a', ',true)', 'f')",
                                          "SELECT set_config('a', 'b', true), SET_CONFIG('c', 'd', false)",
                                          "SELECT set_config("};
    static const char *const passing[] = {"",
                                          ";",
                                          "SET LOCAL ROLE a",
                                          "SET TRANSACTION READ ONLY; set constraints all deferred;",
                                          "UPDATE t\nSET n = 1",
                                          "settle()",
                                          "SELECT set_config($1, $2, true) AS set_config_1",
                                          "SELECT set_config('a', 'b', is_local => true)",
                                          "SELECT pg_catalog.set_config('a', f(1, ')'), TRUE ) FROM t, u"};

    for (size_t i = 0; i < sizeof lasting / sizeof *lasting; i++)
        assert_true(pg_text_changes_session(lasting[i]));
    for (size_t i = 0; i < sizeof passing / sizeof *passing; i++)
        assert_false(pg_text_changes_session(passing[i]));
}
