/* test_allowlist: the named statements that an agent can be restricted to: reading the file and resolving
 * names. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "participant/agent/allowlist.h"
#include "tests/lib/test.h"

static char path[] = "/tmp/assent-named-XXXXXX";

static void write_file(const char *text)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

FIXTURE(set_up)
{
    int fd = mkstemp(strcpy(path, "/tmp/assent-named-XXXXXX"));

    assert_true(fd >= 0);
    close(fd);
}

FIXTURE(tear_down)
{
    assert_int_equal(unlink(path), 0);
}

static void assert_denied(const struct allowlist *t, const char *statement, const char *why)
{
    struct tx_error e = {0};

    assert_null(allowlist_resolve(t, statement, &e));
    assert_int_equal(e.code, TX_EDENIED);
    if (strstr(e.msg, why) == NULL)
        fail_msg("\"%s\"", e.msg);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(any_lets_everything_through)
{
    const char *sql = "DELETE FROM accounts";
    struct allowlist t;
    struct tx_error e;

    assert_int_equal(allowlist_load(&t, "any", &e), TX_OK);
    assert_ptr_equal(allowlist_resolve(&t, sql, &e), sql);
    assert_ptr_equal(allowlist_resolve(NULL, sql, &e), sql);
    allowlist_release(&t);
}

TEST(none_lets_nothing_through)
{
    struct allowlist t;
    struct tx_error e;

    assert_int_equal(allowlist_load(&t, "none", &e), TX_OK);
    assert_denied(&t, "SELECT 1", "executes no statements");
    assert_denied(&t, "@debit", "executes no statements");
    assert_denied(&t, "", "executes no statements");
    allowlist_release(&t);
}

TEST(a_file_lets_its_names_through)
{
    struct allowlist t;
    struct tx_error e;

    write_file("# comment = no statement\n"
               "\n"
               "debit = UPDATE accounts SET balance = balance - $2 WHERE id = $1\r\n"
               "  look\t=\tSELECT '#' || name FROM accounts -- all\n"
               "last = SELECT 1"); /* without a newline */
    assert_int_equal(allowlist_load(&t, path, &e), TX_OK);
    assert_string_equal(allowlist_resolve(&t, "@debit", &e),
                        "UPDATE accounts SET balance = balance - $2 WHERE id = $1");
    assert_string_equal(allowlist_resolve(&t, "debit", &e), allowlist_resolve(&t, "@debit", &e));
    assert_string_equal(allowlist_resolve(&t, "@look", &e), "SELECT '#' || name FROM accounts -- all");
    assert_string_equal(allowlist_resolve(&t, "@last", &e), "SELECT 1");
    assert_denied(&t, "@credit", "no statement of this name");
    assert_denied(&t, "@", "no statement of this name");
    assert_denied(&t, "@@debit", "no statement of this name");
    assert_denied(&t, "@debit ", "no statement of this name");
    assert_denied(&t, "SELECT 1", "only named statements");
    assert_denied(&t, "debit; DROP TABLE accounts", "only named statements");
    assert_denied(&t, "", "only named statements");
    allowlist_release(&t);
}

static void assert_refused(const char *text, const char *why)
{
    struct allowlist t;
    struct tx_error e;

    write_file(text);
    assert_int_equal(allowlist_load(&t, path, &e), TX_EINVAL);
    if (strstr(e.msg, why) == NULL || strstr(e.msg, path) == NULL)
        fail_msg("\"%s\"", e.msg);
    assert_int_equal(t.n, 0);
    assert_null(t.list);
}

TEST(a_bad_file_is_refused)
{
    struct allowlist t;
    struct tx_error e;

    assert_refused("debit = SELECT 1\nSELECT 1\n", ":2: write NAME = SQL");
    assert_refused("a b = SELECT 1\n", ":1: \"a b\" is not a valid statement name");
    assert_refused("@debit = SELECT 1\n", "is not a valid statement name");
    assert_refused("= SELECT 1\n", "is not a valid statement name");
    assert_refused("debit =   \n", "debit has no SQL");
    assert_refused("debit = SELECT 1\n\ndebit = SELECT 2\n", ":3: debit is defined twice");
    assert_refused("# nothing\n", "has no statement");
    assert_int_equal(allowlist_load(&t, "/nonexistent/statements", &e), TX_EIO);
    assert_non_null(strstr(e.msg, "any, or none"));
    assert_int_equal(allowlist_load(&t, "/tmp", &e), TX_EIO);
}

/* Cutting the statement at the NUL could drop its WHERE clause. */
TEST(a_nul_byte_ends_no_statement)
{
    FILE *f = fopen(path, "w");
    struct tx_error e;
    struct allowlist t;

    assert_non_null(f);
    fprintf(f, "a = DELETE FROM a%c WHERE id = $1\n", '\0');
    fclose(f);
    assert_int_equal(allowlist_load(&t, path, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, ":1: a NUL byte"));
}
