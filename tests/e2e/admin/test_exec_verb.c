/* test_exec_verb: txadmin exec on each kind of resource: its output, its refusals and its exit statuses. */
#include <signal.h>

#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/exec_kit.h"

KIT(.mariadb = true, .redis = true);

/* None of these may leave the receipt "a" in a bank, or the key "a" in Redis. */
static const struct shell_case cases[] = {
    {"test_rows_are_text",
     "x --on bank_a -c \"SELECT NULL AS \\\"a|b\\\", E'é\\\\n\\\\033[2J' AS \\\">c\\\"\"\n"
     "x --on bank_b -c \"SELECT x'00ff' b, $(seq -s, 20)\"",
     {"bank_a: 1 row\na|b   >c\nNULL  é\\n\\x1b[2J\n", "exit 0", "\\x00\\xff  1  2", "19  20\n", "exit 0"}},
    {"test_json",
     "j() { x --json \"$@\" 2>/dev/null | tr -d ' \\t\\n'; }\n"
     "j --on bank_b -c \"SELECT NULL a, x'00ff' a, '\\\"é' a\"\n"
     "j --on bank_a -c 'SELECT 1' -c 'SELECT 1/0'; j --on bank_a -f missing",
     {"{\"ok\":true,\"outcome\":\"committed\",\"id\":\"",
      "\"columns\":[\"a\",\"a\",\"a\"],\"rows\":[[null,{\"hex\":\"00ff\"},\"\\\"é\"]]}]}{\"ok\":false,"
      "\"outcome\":\"rolled_back\"",
      "\"step\":2,\"resource\":\"bank_a\",\"sqlstate\":\"22012\"",
      "{\"ok\":false,\"outcome\":\"rolled_back\""}},
    {"test_wrong_arguments",
     "x; x -c a; x --on a --on b -c a; x --on a -c a --on b; x --on a,a -c a; x --on a, -c a\n"
     "x --on a -c ' '; x --on a -f a --value 1; x --on $(seq -s, 65) -c a; x --role a --role b\n"
     "x --on bank_b --role a -c a; x --on bank_a,typo -c a",
     {"needs --on", "exit 2", "in front of it", "--on A,B", "after each --on", "twice", "not a resource's name",
      "is empty", "takes no values", "at most 64", "different roles", "only to PostgreSQL",
      "exit 2\ntxadmin: ", "resource typo", "exit 1"}},
    {"test_an_empty_variable_keeps_the_dry_run",
     "v=; x --on bank_a -c 'SELECT $1::text' --value $v --dry-run; x --on bank_a -c $v --dry-run",
     {"missing before --dry-run", "exit 2", "missing before --dry-run", "exit 2"}},
    {"test_ambiguous_redis_commands",
     "for c in 'SET a \"b' 'SET a \"b\"c' 'SET a \"\\n\"' $'DEL a\\nDEL b'; do x --on jobs -c \"$c\"; done",
     {"its quote", "its quote", "escapes", "several lines", "exit 2"}},
    {"test_unusable_files",
     "printf 'SELECT 1;\\n-- \\351' >a; printf '\\377\\376S\\0' >b; : >c; truncate -s 20M d\n"
     "for f in a b c d e; do x --on bank_a -f $f; done; yes -- -- | head -c 9M | x --on bank_a -f -\n"
     "x --on bank_a -c 'SELECT 1' --on bank_b -f - <<<'SELECT 1'",
     {"a:2: the text is not UTF-8", "UTF-16", "is empty", "8 MiB; split", "cannot read e", "8 MiB; split",
      "exit 2\ntxadmin: bank_b is", "only PostgreSQL scripts", "exit 2"}},
    {"test_common_slips",
     "x --on bank_a -f - -f -; x --on bank_a -f a b; x --on bank_a -f - <<<$'SELECT 1;\\n-- +migrate Down'\n"
     "yes | x --on bank_a -f -; for c in 'SELECT $1' $'SELECT \\351' 'COPY checked TO STDOUT'; do\n"
     "  x --on bank_a -c \"$c\"; done",
     {"only once", "its own -f", "input: line 2: the migration's Down", "8 MiB; split", "one --value",
      "in UTF-8", "Use SELECT"}},
    {"test_stalled_reader",
     "x --on bank_a -c 'SELECT generate_series(1, 50000)' 2>err |\n"
     "  { until grep -s Committed err; do sleep 0.1; done; wc -l; }",
     {"Committed", "50003"}},
    {"test_remedies",
     "x --on bank_b -c \"INSERT INTO receipts VALUES ('a')\" -c 'CREATE TABLE t (i int)'\n"
     "x --on bank_a -c 'SELECT 1; SELECT 2'",
     {"commit DDL by themselves", "exit 1", "Each -c takes one"}},
    {"test_warnings_and_details",
     "x --on bank_a -c \"DO \\$\\$BEGIN RAISE WARNING E'a\\\\033b'; END\\$\\$\"\n"
     "x --on bank_a -c 'INSERT INTO checked VALUES (1), (1)'",
     {"step 1: bank_a: WARNING: a b", "exit 0", "23505", "detail: Key (id)=(1)", "exit 1"}},
    {"test_owners",
     "x --on bank_a --role app -c 'GRANT CREATE ON SCHEMA public TO PUBLIC'\n"
     "x --on bank_a -c 'SAVEPOINT s' -c 'CREATE TABLE t ()'\n"
     "x --on bank_a --role app -f - <<<'RESET ROLE; CREATE TYPE t AS ENUM ()'\n"
     "x --on bank_a --role assent_agent -c 'CREATE TABLE own_1 ()'\n"
     "x --on bank_a --role app -f - -c 'CREATE TABLE own_2 ()' <<<'RESET ALL; RESET ROLE'\n"
     "x --on bank_a -c \"SELECT tableowner FROM pg_tables WHERE tablename ~ '^own_' ORDER BY tablename\"\n"
     "x --on bank_a --role 'a\"; b' -c 'SELECT 1'",
     {"table public.t would belong", "with --role", "exit 1", "type public.t would belong", "RESET ROLE",
      "exit 1", "\nassent_agent\napp\n", "role \"a\"; b\" does not exist"}},
    {"test_isolation_level",
     "x --role app --on bank_a -c 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE' \\\n"
     "  -c 'SHOW transaction_isolation'",
     {"serializable", "exit 0"}},
    {"test_dry_run",
     "x --dry-run --on bank_a,bank_b -c \"INSERT INTO receipts VALUES ('a')\" --on jobs -c 'SET a 1'\n"
     "x --dry-run --on bank_a -c 'INSERT INTO checked VALUES (1), (1)'",
     {"bank_b: 1 row affected", "Dry run passed", "exit 0", "bank_a: 23505", "Rolled back", "exit 1"}},
    {"test_a_dry_run_names_each_failure",
     "x --dry-run --on bank_a,bank_b -c 'SELECT missing'",
     {"step 1: bank_b: ", "missing", "step 1: bank_a: 42703", "exit 1"}},
    {"test_no_retry",
     "x --on bank_a --role app -c 'CREATE SEQUENCE runs'\n"
     "x --on jobs -c 'SET a 1' --on bank_b -c \"INSERT INTO receipts VALUES ('a')\" \\\n"
     "  --on bank_a -c \"SELECT nextval('runs')\" -c 'DO $$BEGIN RAISE serialization_failure; END$$'\n"
     "x --on bank_a -c 'SELECT last_value FROM runs'",
     {"step 4: bank_a: 40001", "exit 1", "last_value\n1\n"}},
    {"test_time_limit_and_progress",
     "script -qec \"txadmin exec --timeout 3 --on bank_a -c 'SELECT txid_current(), pg_sleep(600)'\" "
     "/dev/null\n"
     "echo \"exit $?\"",
     {"\rStep 1 of 1 on bank_a (", "bank_a: the time limit", "raise --timeout", "Rolled back", "exit 1"}},
    {"test_operators_key",
     "x --identity \"$ops\" --on bank_a -c \"INSERT INTO receipts VALUES ('a')\"",
     {"client's key", "exit 5"}},
    {"test_help_needs_no_coordinators",
     "mkdir k; echo 'ASSENT_COORDINATORS=\"' >k/group.env; unset ASSENT_COORDINATORS\n"
     "x --keys k/keys --help; x --keys k/keys --on bank_a -c 'SELECT 1'",
     {"exit 0", "group.env:1", "exit 2"}},
    {"test_no_coordinator",
     "x --coordinators \"ipc://$PWD/nobody\" --timeout 200ms --on bank_a -c 'SELECT 1'",
     {"exit 4"}},
};

static void assert_nothing_left(void)
{
    await_no_branch(kit.bank[0]);
    assert_int_equal(kit_receipts(&kit, "a"), 0);
    assert_int_equal(world_redis_number(kit.redis, "EXISTS a"), 0);
}

static void run_case(void **state)
{
    const struct shell_case *c = *state;

    assert_shell(c->script, c->parts);
    assert_nothing_left();
}

TEST_ROWS(cases, run_case);

TEST(test_every_kind_commits)
{
    assert_shell("x --on bank_a -c 'INSERT INTO receipts VALUES ($1)' --value a"
                 " --on bank_b -c 'INSERT INTO receipts VALUES (?)' --value a"
                 " --on jobs -c 'RPUSH a \"b c\" {\"d\":1} \"\"' --value -c",
                 WORLD_ARGS("Transaction: ", "bank_a: 1 row affected\nbank_b: 1 row affected\njobs: queued",
                            "Committed: ", "exit 0"));
    assert_int_equal(kit_receipts(&kit, "a"), 2);
    assert_int_equal(world_redis_number(kit.redis, "LLEN a"), 4);
    assert_true(world_redis_says(kit.redis, "LRANGE a 0 -1", "b c {\"d\":1}  -c"));
}

/* Leaves idle sessions in both pools. */
static void fill_pools(void)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);

    assert_int_equal(txn_exec(t, "bank_a", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    txn_free(t);
    tx_client_close(client);
}

TEST(test_the_defaults_are_those_of_a_new_login)
{
    fill_pools();
    world_sql(kit.bank[0], "ALTER DATABASE bank SET timezone = 'Asia/Kathmandu'");
    world_sql(kit.bank[1], "SET GLOBAL time_zone = '+05:45'");
    assert_shell("x --on bank_a -c 'SHOW timezone' --on bank_b -c 'SELECT @@time_zone'",
                 WORLD_ARGS("Asia/Kathmandu\nbank_b", "+05:45\nCommitted"));
    world_sql(kit.bank[0], "ALTER DATABASE bank RESET timezone");
    world_sql(kit.bank[1], "SET GLOBAL time_zone = DEFAULT");
}

TEST(test_a_refused_login_only_warns)
{
    fill_pools();
    world_sql(kit.bank[0], "ALTER ROLE assent_agent CONNECTION LIMIT 1");
    assert_shell("x --on bank_a -f - <<<'SELECT 1'\n"
                 "psql -Xq \"$A user=postgres\" -c 'ALTER ROLE assent_agent CONNECTION LIMIT -1'\n"
                 "while x --on bank_a -c 'SELECT 1' 2>&1 | grep -q WARNING; do sleep 0.1; done",
                 WORLD_ARGS("bank_a: WARNING: the agent has reused a session", "exit 0"));
}

TEST(test_closed_output)
{
    assert_shell("x --on bank_a -c 'SELECT generate_series(1, 50000)' -c \"INSERT INTO receipts VALUES ('a')\" "
                 "| head -1\n"
                 "x --on bank_b -c \"INSERT INTO receipts VALUES ('a')\" >&-",
                 WORLD_ARGS("Committed: ", "could not write", "exit 0", "Committed: ", "exit 0"));
    assert_int_equal(kit_receipts(&kit, "a"), 2);
}

TEST(test_signals_cancel)
{
    static const int signals[] = {SIGINT, SIGTERM};

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        struct world_process *p =
            start_exec("--timeout 10min --on bank_a,bank_b -c \"INSERT INTO receipts VALUES ('a')\""
                       " --on bank_a -f - <<<'SELECT pg_sleep(600)'",
                       NULL);

        UNTIL (world_sql_number(kit.bank[0],
                                "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == 1,
               KIT_SETTLE_MS)
            world_sleep_ms(20);
        world_process_signal(p, signals[i]);
        assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), 1);
        assert_true(world_process_logged(p, "interrupted"));
        assert_nothing_left();
    }
}

TEST(test_unknown_outcome)
{
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, "ASSENT_CRASH=coord.commit_work_sent=kill");
    kit_await_agents(&kit);
    assert_shell("x --timeout 3 --on bank_a,bank_b -c \"INSERT INTO receipts VALUES ('a')\" >out",
                 WORLD_ARGS("Outcome unknown: ", "txadmin show", "exit 7"));
    kit_await_crash(kit.coordinator, "coord.commit_work_sent");
    world_process_start_ready(kit.coordinator, NULL);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "a"), 2);
    assert_shell("txadmin --identity \"$ops\" show $(sed -n 's/Outcome unknown: //p' out)",
                 WORLD_ARGS("Verdict      commit"));
}

/* Sends a batch of two statements as txadmin does, and rolls back. */
static int send_batch(const char *resource, const char *first, const char *second)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world)};
    tx_client *client;
    txn *t;
    int rc;

    assert_int_equal(tx_client_open(&client, &options, NULL), TX_OK);
    t = kit_begin(client);
    t->sends_batches = true;
    rc = txn_exec(t, resource, first, 1, &second, NULL, NULL);
    txn_free(t);
    tx_client_close(client);
    return rc;
}

TEST(test_the_agent_checks_each_statement_of_a_batch)
{
    static const char write[] = "INSERT INTO receipts VALUES ('a')";

    assert_int_equal(send_batch("bank_a", write, "SELECT 1"), TX_OK);
    assert_int_equal(send_batch("bank_a", write, "/**/ COMMIT"), TX_EREFUSED);
    assert_int_equal(send_batch("bank_a", write, "SELECT 1; COMMIT"), TX_ESTATEMENT);
    assert_int_equal(send_batch("bank_a", write, NULL), TX_EREFUSED);
    assert_int_equal(send_batch("bank_b", write, "SELECT 1"), TX_EREFUSED);
    assert_nothing_left();
}

TEST(test_named_statements)
{
    struct world_process *agent =
        world_agent_new(kit.world, "restricted", kit.bank, 1, WORLD_ARGS("--statements", "named"));

    assert_shell("echo 'add = INSERT INTO receipts VALUES ($1)' | tee named", WORLD_ARGS("add"));
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(agent, NULL);
    kit_await_agents(&kit);
    assert_shell("x --on bank_a -c @add --value a; x --on bank_a -c 'DELETE FROM receipts'\n"
                 "x --on bank_a -f - <<<'DELETE FROM receipts'",
                 WORLD_ARGS("exit 0", "only named statements", "exit 5", "only named statements", "exit 5"));
    assert_int_equal(send_batch("bank_a", "@add", "DELETE FROM receipts"), TX_EDENIED);
    assert_int_equal(kit_receipts(&kit, "a"), 1);
    assert_int_equal(world_process_stop(agent), 0);
}
