/* test_txadmin_migration: which statements of a script txadmin exec runs, and which scripts it refuses. */
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/exec/migration.h"
#include "tests/lib/test.h"

/* Writes each statement followed by "|", and then the refusal, if any. */
static const char *run(const char *script, bool has_standard_strings)
{
    static char out[1024];
    struct migration m = migration_new(script, has_standard_strings);
    struct migration_statement s;
    struct tx_error e = {0};
    int n = 0;

    while (migration_next(&m, &s, &e) == TX_OK && s.piece.kind != PIECE_END)
        n += snprintf(out + n, sizeof out - (size_t)n, "%s%.*s|", s.prefix, (int)s.piece.length, s.piece.text);
    snprintf(out + n, sizeof out - (size_t)n, "%s", e.msg);
    return out;
}

TEST(runs_the_work)
{
    static const char *const cases[][2] = {
        {"-- only\n/* comments; */ ;;", ""},
        {"-- a;\n/*+ hint */ a -- b;\n;c", "/*+ hint */ a|c|"},
        {"a ';''', \";\"\"\", $$;$$, $x$ $$; $x$, b$c$; $1; d",
         "a ';''', \";\"\"\", $$;$$, $x$ $$; $x$, b$c$|$1|d|"},
        {"a E'\\';' -- b\n '\\';'; '\\'; some'\\'; c", "a E'\\';' -- b\n '\\';'|'\\'|some'\\'|c|"},
        {"a /* /* ; */ ; */ +--;\n(b; c); d", "a /* /* ; */ ; */ +--;\n(b; c)|d|"},
        {"CREATE PROCEDURE p() BEGIN ATOMIC a t.end; CASE b END; END; c",
         "CREATE PROCEDURE p() BEGIN ATOMIC a t.end; CASE b END; END|c|"},
        {"create or replace function begin() begin atomic end; a",
         "create or replace function begin() begin atomic end|a|"},
        {"BEGIN; a; COMMIT;", "a|"},
        {"SET a = 1; begin work; b; end transaction; RESET lock_timeout", "SET a = 1|b|RESET lock_timeout|"},
        {"BEGIN; SELECT pg_catalog.lo_open(1); COMMIT; a", "SELECT pg_catalog.lo_open(1)|a|"},
        {"a\n-- migrate:up was here\nb", "a\n-- migrate:up was here\nb|"},
        {"-- +goose Up\n  -- +goose Down is below\na;\n-- +goose Down, at last\nb", "a|"},
        {"START TRANSACTION; a; COMMIT WORK AND NO CHAIN", "a|"},
        {"BEGIN TRANSACTION READ ONLY, DEFERRABLE; END", "SET TRANSACTION READ ONLY, DEFERRABLE|"},
        {"BEGIN\nDROP TABLE t; END", "SET TRANSACTION DROP TABLE t|"},
        {"a; COMMIT; BEGIN; COMMIT", "a|"},
        {"SAVEPOINT a; ROLLBACK WORK TO a; PREPARE transaction AS b",
         "SAVEPOINT a|ROLLBACK WORK TO a|PREPARE transaction AS b|"},
        {"\\restrict K3y\na;\n\\unrestrict K3y\n", "a|"},
        {"COPY t FROM '/f'; COPY (SELECT a FROM stdin) TO '/f'",
         "COPY t FROM '/f'|COPY (SELECT a FROM stdin) TO '/f'|"},
        {"-- +goose Up\na\n-- +goose StatementEnd\nb;\n-- +goose Down\nROLLBACK;\n\\q", "a|b|"},
        {"-- +migrate Down\na;\n-- +migrate Up\nb;", "b|"},
        {"--migrate:up\nBEGIN; a; END\n-- migrate:down\nb;\n", "a|"},
        {"-- migrate:up\na '\n-- migrate:down\n';\n-- migrate:downgrade\nb; -- migrate:down\nc",
         "a '\n-- migrate:down\n'|b|c|"},
        {"a;\n  -- +goose Down\nb", "a|b|"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_string_equal(run(cases[i][0], true), cases[i][1]);
}

TEST(follows_standard_conforming_strings)
{
    assert_string_equal(run("a '\\'; b; \\'', U&'\\'; c", false), "a '\\'; b; \\'', U&'\\'|c|");
    assert_string_equal(run("a '\\'; b", true), "a '\\'|b|");
    assert_string_equal(run("a u&'\\'; b&'\\';'; c", false), "a u&'\\'|b&'\\';'|c|");
}

/* Reads up to the first statement. */
static struct migration read_first(const char *script, struct migration_statement *s)
{
    struct migration m = migration_new(script, true);

    assert_int_equal(migration_next(&m, s, NULL), TX_OK);
    return m;
}

TEST(expects_rows_from_returning)
{
    struct migration_statement s;

    (void)read_first("DELETE FROM t RETURNING a", &s);
    assert_true(s.may_return_rows);
    (void)read_first("DELETE FROM t", &s);
    assert_false(s.may_return_rows);
}

TEST(counts_lines_from_the_options_of_a_begin)
{
    struct migration_statement s;

    (void)read_first("BEGIN\nREAD ONLY; END", &s);
    assert_int_equal(s.piece.line, 2);
}

TEST(estimates_the_statements_after_an_ambiguous_string)
{
    size_t n;

    assert_int_equal(migration_check("a; b '\\'; c; d;", MIGRATION_STRINGS_UNKNOWN, &n, NULL), TX_OK);
    assert_int_equal(n, 4);
}

TEST(notes_where_goose_would_insert_variables)
{
    struct migration_statement s;

    assert_int_equal(read_first("-- +goose Up\n-- +goose ENVSUB ON\na", &s).variables_line, 2);
    assert_int_equal(read_first("-- +goose Up\na", &s).variables_line, 0);
}

TEST(refuses_with_the_line)
{
    static const char *const cases[][2] = {
        {"BEGIN;\na;\nROLLBACK;", "line 3: ROLLBACK would"},
        {"\nABORT", "line 2: ROLLBACK would"},
        {"BEGIN; a;\nCOMMIT;\n/* b\n*/ c;", "line 4: this work follows the COMMIT in line 2"},
        {"a; END; RESET search_path", "this work follows"},
        {"SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY;\nBEGIN; END",
         "line 1: the transaction has begun"},
        {"a; END AND CHAIN; b; END", "this work follows"},
        {"a; END; BEGIN READ ONLY; END", "this work follows"},
        {"\nBEGIN;\na;", "line 2: this BEGIN has no COMMIT"},
        {"BEGIN; a;\nCOMMIT\nDROP TABLE t;", "line 2: this COMMIT or END has unknown words"},
        {"a;\nPREPARE TRANSACTION 'b'", "line 2: txadmin prepares"},
        {"COMMIT PREPARED 'b'", "txadmin prepares"},
        {"BEGIN;\na 'b;\nCOMMIT;", "line 2: the script ends inside"},
        {"a; /* b", "the script ends inside"},
        {"a;\n\\set b 1", "line 2: only the server reads the script. Remove psql's backslash command \\set"},
        {"a\n\\gexec", "\\gexec"},
        {"\\restrict a \\\\ DROP TABLE t;", "\\restrict"},
        {"COPY t (a) FROM stdin;\n'\n\\.\n", "line 1: COPY with STDIN"},
        {"a;\n-- +goose Down\nb;", "line 2: the migration's Down part has no Up part"},
    };
    struct tx_error e;
    size_t n;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(migration_check(cases[i][0], MIGRATION_STRINGS_UNKNOWN, &n, &e), TX_EINVAL);
        if (strstr(e.msg, cases[i][1]) == NULL)
            fail_msg("\"%s\" lacks \"%s\"", e.msg, cases[i][1]);
    }
}

TEST(refuses_nothing_that_depends_on_an_unknown_setting)
{
    static const char script[] = "a '\\'; ROLLBACK; --'";
    struct tx_error e;
    size_t n;

    assert_int_equal(migration_check(script, MIGRATION_STRINGS_UNKNOWN, &n, &e), TX_OK);
    assert_int_equal(migration_check(script, MIGRATION_STRINGS_ESCAPED, &n, &e), TX_OK);
    assert_int_equal(migration_check(script, MIGRATION_STRINGS_STANDARD, &n, &e), TX_EINVAL);
    assert_int_equal(migration_check("SET standard_conforming_strings = off; a '\\'; ROLLBACK; --'",
                                     MIGRATION_STRINGS_STANDARD, &n, &e),
                     TX_OK);
}
