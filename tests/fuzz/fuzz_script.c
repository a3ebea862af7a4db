/*
 * fuzz_script: fuzzes the split of a script for txadmin exec (migration.h).
 *
 * Input: a text, which is tried with both values of standard_conforming_strings.
 * Checks: each statement has the right line, and is one statement when it is split by itself. The agent finds
 * no transaction command among them. The check before the run agrees with the run.
 */
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/exec/migration.h"
#include "participant/postgresql/driver.h"
#include "tests/fuzz/targets.h"

static void check_statement(const char *script, const struct migration_statement *s, bool is_standard)
{
    char *text = fuzz_text((const uint8_t *)s->piece.text, s->piece.length);
    const struct token *first = &s->piece.head[0];
    struct lexer alone = lexer_new(text, is_standard);
    unsigned line = 1;
    size_t n_letters = strspn(first->text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");

    for (const char *c = script; c < s->piece.text; c++)
        line += *c == '\n';
    fuzz_check(s->piece.line == line && strlen(text) == s->piece.length);
    if (*s->prefix == '\0') {
        fuzz_check(split_next(&alone).length == s->piece.length && split_next(&alone).kind == PIECE_END);
        /* The agent also refuses some syntax errors, such as COMMIT_ or START alone. */
        if (n_letters == first->length && !TOKEN_IS_ANY(first, "START", "PREPARE", "ROLLBACK"))
            fuzz_check(rm_pg_statement(text) == PG_STATEMENT_PLAIN);
    }
    free(text);
}

static void run_script(const char *script, bool is_standard)
{
    struct migration m = migration_new(script, is_standard);
    struct migration_statement s;
    struct tx_error e;
    size_t n = 0, n_checked;
    int rc, checked = migration_check(script, MIGRATION_STRINGS_UNKNOWN, &n_checked, &e);

    while ((rc = migration_next(&m, &s, &e)) == TX_OK && s.piece.kind != PIECE_END) {
        check_statement(script, &s, is_standard);
        n++;
    }
    fuzz_check(checked == TX_OK || rc != TX_OK);
    fuzz_check(m.lexer.is_ambiguous || (checked == rc && n == n_checked));
}

void fuzz_script_run(const uint8_t *data, size_t len)
{
    char *script = fuzz_text(data, len);

    run_script(script, true);
    run_script(script, false);
    free(script);
}

void fuzz_script_seed(struct fuzz_sink *to)
{
    static const char *const seeds[] = {
        "START TRANSACTION READ WRITE;\nSELECT 'a;''b', E'\\';'\n'\\';', U&'\\', \"c;\" /* ; /* ; */ */;\nEND "
        "WORK;",
        "\\restrict key\nSET standard_conforming_strings = on;\nSELECT '\\'; -- ';\n\\unrestrict key\n",
        "-- +goose Up\n-- +goose StatementBegin\nDO $a$ BEGIN $$;$$; END $a$\n-- +goose StatementEnd\n"
        "-- +goose Down\nROLLBACK;",
        "-- migrate:up transaction:false\nCREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT a$b$);",
        "CREATE OR REPLACE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN a THEN t.end END; END; "
        "COMMIT",
        "SAVEPOINT a; ROLLBACK TO a; RESET ALL; SET LOCAL search_path TO DEFAULT; COPY t FROM stdin;\n\\.\n",
        "-- Up Migration\na\n# --- !Downs\n-- //@UNDO\n---- create above / drop below ----\nb",
        "-- +goose Up\nDO $$\n-- +goose ENVSUB ON\n$1 $$;\n  -- +migrate Down\n${A}",
        "BEGIN; COMMIT AND NO CHAIN; PREPARE TRANSACTION 'a'; ABORT",
    };

    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++)
        fuzz_put_text(to, seeds[i]);
}
