/* test_placeholders: which of MySQL's placeholders get a cast, and which cast. */
#include <stdlib.h>

#include "participant/mariadb/placeholders.h"
#include "tests/lib/test.h"

static char *cast(const char *sql, enum txn_type type, const char *value, bool has_escapes)
{
    const uint8_t types[] = {(uint8_t)type};

    return placeholders_cast(
        &(struct rm_statement){.text = sql, .n_values = 1, .values = &value, .types = types}, has_escapes);
}

static void assert_cast(const char *sql, enum txn_type type, const char *value, const char *expected)
{
    char *text = cast(sql, type, value, true);

    assert_non_null(text);
    assert_string_equal(text, expected);
    free(text);
}

TEST(test_types)
{
    assert_cast("-?", TXN_NUMBER, "-1E+3", "-CAST(? AS SIGNED)");
    assert_cast("-?", TXN_NUMBER, "18446744073709551615", "-CAST(? AS UNSIGNED)");
    assert_cast("-?", TXN_NUMBER, "18446744073709551616", "-CAST(? AS DECIMAL(20,0))");
    assert_cast("-?", TXN_NUMBER, "-12.50", "-CAST(? AS DECIMAL(4,2))");
    assert_cast("-?", TXN_NUMBER, "1E-31", "-(? + 0.0)");
    assert_cast("-?", TXN_NUMBER, "1); DROP", "-?");
    assert_cast("-?", TXN_NUMBER, NULL, "-?");
    assert_cast("-?", TXN_FLOAT, "1", "-?");
    assert_cast("ADDTIME((?), t)", TXN_TEXT, "2024-01-02 '", "ADDTIME((CONCAT(?)), t)");
    assert_cast("ADDTIME(?, t)", TXN_TEXT, "08:00:00", "ADDTIME(?, t)");
    assert_cast("hour(?)", TXN_TEXT, "08:00:00", "hour(CONCAT(?))");
    assert_cast("(?) + INTERVAL 1 DAY", TXN_TEXT, "08:00:00", "(CONCAT(?)) + INTERVAL 1 DAY");
    assert_cast("(t = ?)", TXN_TEXT, "08:00:00", "(t = ?)");
    assert_cast("GREATEST(d, ?)", TXN_TEXT, "2024-01-02", "GREATEST(d, ?)");
    assert_cast("f(?)", TXN_TEXT, "12", "f(?)");
}

TEST(test_places)
{
    static const char *const unchanged[] = {"SELECT ?",
                                            "UPDATE t SET a = ?",
                                            "(SELECT 1 LIMIT 1, ?)",
                                            "a IN (1, ?)",
                                            "call p(?)",
                                            "INSERT INTO t VALUES (NOW()), (?)",
                                            "LAG(f(a), ?)",
                                            "OVER (ROWS ? PRECEDING)",
                                            ")) ?"};

    for (size_t i = 0; i < sizeof unchanged / sizeof *unchanged; i++)
        assert_cast(unchanged[i], TXN_NUMBER, "1", unchanged[i]);
    assert_cast("SELECT?*2", TXN_NUMBER, "1", "SELECT CAST(? AS SIGNED)*2");
    assert_cast("VALUES (f(?))", TXN_NUMBER, "1", "VALUES (f(CAST(? AS SIGNED)))");
    assert_cast("VALUES (1) ON f(?)", TXN_NUMBER, "1", "VALUES (1) ON f(CAST(? AS SIGNED))");
}

TEST(test_quotes_and_comments)
{
#define INERT "'-?''\\'-?' \"-?\" `-?\\` /* -? */ # -?\n-- -?\n2*/*?*/"
    assert_cast(INERT "1--?", TXN_NUMBER, "1", INERT "1--CAST(? AS SIGNED)");
    assert_cast("/*!80000 -? */", TXN_NUMBER, "1", "/*!80000 -CAST(? AS SIGNED) */");
    assert_null(cast("'\\'' ?", TXN_NUMBER, "1", false));
    assert_null(cast("'?\\", TXN_NUMBER, "1", true));
    assert_null(cast("/* ?", TXN_NUMBER, "1", true));
    assert_null(cast("? + ?", TXN_NUMBER, "1", true));
}
