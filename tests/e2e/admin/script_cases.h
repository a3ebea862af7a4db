/* script_cases: scripts for txadmin exec. Both banks are on PostgreSQL. */
#ifndef ASSENT_TESTS_SCRIPT_CASES_H
#define ASSENT_TESTS_SCRIPT_CASES_H

#include "tests/lib/kits/exec_kit.h"

/* `s` runs its first argument as a script on both banks. `both` runs SQL there as the superuser. */
#define SCRIPT_TOOLS                                                                               \
    "s() { printf '%s\\n' \"$1\" >s.sql; x --on bank_a,bank_b --role app -f s.sql \"${@:2}\"; }\n" \
    "both() { for d in \"$A\" \"$B\"; do psql -XqAt \"$d user=postgres\" -c \"$1\"; done; }\n"

static const struct shell_case script_cases[] = {
    {"test_own_begin_and_commit",
     SCRIPT_TOOLS
     "psql -Xq \"$B\" -c 'CREATE TABLE taken ()'\n"
     "s 'BEGIN; CREATE TABLE taken (); COMMIT;'; both \"SELECT to_regclass('taken') IS NULL\"\n"
     "s 'BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT a; CREATE TABLE level (); ROLLBACK TO a;\n"
     "CREATE TABLE level AS SELECT current_setting($$transaction_isolation$$); END'; both 'TABLE level'\n"
     "s 'SELECT 1; BEGIN ISOLATION LEVEL SERIALIZABLE; END'",
     {"bank_b: line 1: 42P07", "exit 1\nt\nf\n", "exit 0\nserializable\nserializable", "25001", "first query",
      "exit 1"}},
    {"test_row_counts",
     SCRIPT_TOOLS "psql -Xq \"$A\" -c 'CREATE TABLE counted AS SELECT 1 i'\n"
                  "psql -Xq \"$B\" -c 'CREATE TABLE counted AS SELECT 2 i'\n"
                  "s $'INSERT INTO counted VALUES (3), (4);\\n\\nDELETE FROM counted WHERE i = 1;' --dry-run",
     {"bank_a, bank_b: done with s.sql\n  line 1: INSERT, 2 rows each\n  line 3: DELETE, 0 rows on bank_b\n"
      "  line 3: DELETE, 1 row on bank_a\n",
      "Dry run passed"}},
    {"test_rows_are_dropped",
     SCRIPT_TOOLS
     "s 'SELECT repeat($$x$$, 1000) FROM generate_series(1, 20000); SELECT repeat($$x$$, 30000000);\n"
     "CREATE TABLE wide (t text); INSERT INTO wide SELECT repeat($$x$$, 1000)\n"
     "FROM generate_series(1, 20000) RETURNING t; PREPARE transaction_1 AS TABLE wide;\n"
     "EXECUTE transaction_1; SELECT 1 INTO narrow'",
     {"exit 0"}},
    {"test_long_script",
     SCRIPT_TOOLS
     "s \"CREATE TABLE long (i int); $(seq -f 'DROP TABLE IF EXISTS none_%g;' 500)\n"
     "$(seq -f 'INSERT INTO long VALUES (%g);' 5000) SAVEPOINT a; DELETE FROM long; ROLLBACK TO a\"\n"
     "both 'SELECT sum(i) FROM long'",
     {"  5000 statements: INSERT", "exit 0\n12502500\n12502500\n"}},
    {"test_strings_follow_each_server",
     SCRIPT_TOOLS
     "cat >q.sql <<'EOF'\nCREATE TABLE quoted (t text);\n"
     "INSERT INTO quoted VALUES ('a\\'); --');\nSET standard_conforming_strings = off;\n"
     "INSERT INTO quoted VALUES ('b\\'; COMMIT');\nSET client_encoding = LATIN1;\n"
     "INSERT INTO quoted VALUES ('é');\nEOF\n"
     "x --role app --on bank_b -c 'SET standard_conforming_strings = off' --on bank_a,bank_b -f q.sql\n"
     "both 'TABLE quoted'",
     {"exit 0\na\\\nb'; COMMIT\né\na'); --\nb'; COMMIT\né\n"}},
    {"test_hidden_changes_of_settings",
     SCRIPT_TOOLS "cat >h.sql <<'EOF'\nCREATE TABLE hidden (t text);\n"
                  "CREATE PROCEDURE latin() LANGUAGE sql AS 'SET client_encoding = LATIN1'; CALL latin();\n"
                  "SAVEPOINT s; SET standard_conforming_strings = off; ROLLBACK TO s;\n"
                  "INSERT INTO hidden VALUES ('é\\');\nEOF\n"
                  "x --role app --on bank_a,bank_b -f h.sql; both 'TABLE hidden'",
     {"exit 0\né\\\né\\\n"}},
    {"test_the_path_of_the_role",
     SCRIPT_TOOLS
     "both 'CREATE SCHEMA \"Sh;\"\"op\" AUTHORIZATION app; ALTER ROLE app SET search_path = public;\n"
     "ALTER ROLE app IN DATABASE bank SET search_path = \"$user\", \"Sh;\"\"op\", public'\n"
     "s 'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; CREATE TABLE path_1 ();\n"
     "SET search_path = public; CREATE TABLE path_2 (); RESET search_path; CREATE TABLE path_3 ()'\n"
     "x --role app --on bank_a -c 'RESET ALL' -c 'SHOW search_path'\n"
     "both 'ALTER ROLE app RESET ALL; ALTER ROLE app IN DATABASE bank RESET ALL'\n"
     "s 'CREATE TABLE path_4 ()'\n"
     "both \"SELECT schemaname FROM pg_tables WHERE tablename ~ '^path_' ORDER BY tablename\"",
     {"exit 0", "\"Sh;\"\"op\", public\n", "exit 0\nSh;\"op\npublic\nSh;\"op\npublic\n"}},
    {"test_the_role_ends_with_its_script",
     SCRIPT_TOOLS "s 'RESET ROLE' -c 'SELECT current_user'",
     {"current_user\napp\n", "exit 0"}},
    /* bank_a stays in line 1 until bank_b has reached line 3. */
    {"test_each_shard_has_its_own_pace",
     SCRIPT_TOOLS
     "for d in \"$A\" \"$B\"; do psql -Xq \"$d\" -c 'CREATE SEQUENCE go; CREATE SEQUENCE done'; done\n"
     "go() { psql -Xq \"$1\" -c \"SELECT nextval('go')\" >/dev/null; }; go \"$B\"\n"
     "s 'DO $$BEGIN WHILE NOT is_called FROM go LOOP PERFORM pg_sleep(0.02); END LOOP; END$$;\n"
     "RESET search_path;\nSELECT nextval($$done$$) AS é' --timeout 30 &\n"
     "while kill -0 $! && ! both 'SELECT is_called FROM done' | grep -q t; do sleep 0.1; done\n"
     "go \"$A\"; wait",
     {"line 1: DO\n  line 2: RESET\n  line 3: SELECT", "exit 0"}},
    {"test_a_failure_cancels_a_shard_that_is_ahead",
     SCRIPT_TOOLS "psql -Xq \"$A\" -c 'CREATE VIEW late AS SELECT 0 s'\n"
                  "psql -Xq \"$B\" -c 'CREATE VIEW late AS SELECT 0.3 s'\n"
                  "s 'SELECT pg_sleep(s) FROM late;\nSELECT 1 / (s - 0.3) FROM late;\nSELECT pg_sleep(600)'\n"
                  "both \"SET lock_timeout = '30s'; DROP VIEW late; SELECT 'free'\"",
     {"bank_b: line 2: 22012", "exit 1\nfree\nfree\n"}},
    {"test_a_dry_run_names_each_failing_shard",
     SCRIPT_TOOLS "psql -Xq \"$B\" -c 'CREATE TABLE only_b ()'; s 'TABLE only_b;\nSELECT 1/0' --dry-run",
     {"s.sql: bank_b: line 2: 22012", "s.sql: bank_a: line 1: 42P01", "exit 1"}},
    {"test_timeouts",
     SCRIPT_TOOLS "s $'SET statement_timeout = 200;\\nSELECT pg_sleep(600)'\n"
                  "s \"SET statement_timeout = '3s'; $(yes 'SELECT pg_sleep(0.4);' | head -n 8)\"\n"
                  "psql -Xq \"$A\" -c 'CREATE VIEW pause AS SELECT 0 s'\n"
                  "psql -Xq \"$B\" -c 'CREATE VIEW pause AS SELECT 3 s'\n"
                  "s 'SET idle_in_transaction_session_timeout = 2000; SELECT pg_sleep(s) FROM pause'\n"
                  "x --on bank_a -c 'SHOW statement_timeout'",
     {"line 2: 57014", "exit 1", "exit 0", "exit 0", "statement_timeout\n0\n"}},
};

static inline void run_script_case(void **state)
{
    const struct shell_case *c = *state;

    assert_shell(c->script, c->parts);
}

#endif
