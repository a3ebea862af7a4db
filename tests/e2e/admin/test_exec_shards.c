/* test_exec_shards: one migration over 32 databases, while a shard fails, or txadmin or the leader dies. */
#include <signal.h>

#include "libtx/shared/util/crash_point.h"
#include "tests/lib/kits/exec_kit.h"

enum { SHARDS = 32 };

static PGconn *shards[SHARDS];

FIXTURE(open_shards)
{
    bool has_strategy = world_sql_number(kit.bank[0], "SHOW server_version_num") >= 150000;
    char flags[SHARDS][WORLD_LINE_SIZE], text[WORLD_LINE_SIZE], conninfo[WORLD_PATH_SIZE];
    const char *argv[SHARDS + 1] = {0};

    for (int i = 0; i < SHARDS; i++) {
        struct world_server *s = kit.bank[i % 2];

        world_sql(s, "CREATE DATABASE shard%d TEMPLATE bank OWNER app%s", i,
                  has_strategy ? " STRATEGY FILE_COPY" : "");
        snprintf(flags[i], sizeof flags[i], "--resource.shard%d=postgresql %s dbname=shard%d", i,
                 world_server_conninfo(s, "assent_agent", conninfo), i);
        argv[i] = flags[i];
        snprintf(text, sizeof text, "%s dbname=shard%d", world_server_conninfo(s, "app", conninfo), i);
        shards[i] = PQconnectdb(text);
    }
    world_process_start_ready(world_agent_new(kit.world, "shards", NULL, 0, argv), NULL);
    UNTIL (world_resources_up(kit.world, NULL) == SHARDS, KIT_SETTLE_MS)
        world_sleep_ms(100);
}

FIXTURE(close_shards)
{
    for (int i = 0; i < SHARDS; i++)
        PQfinish(shards[i]);
}

SUITE(.open = open_shards, .close = close_shards);
KIT(.nodes = 3, .no_agents = true);

static struct world_process *start_migration(const char *table, const char *env)
{
    char arguments[WORLD_LINE_SIZE];

    snprintf(
        arguments, sizeof arguments,
        "--timeout 15s --role app --on $(seq -s, -f shard%%g 0 %d) -f - <<<'CREATE TABLE \"%s\" (id int);\n"
        "INSERT INTO \"%s\" SELECT id FROM checked'",
        SHARDS - 1, table, table);
    return start_exec(arguments, env);
}

/* Counts the shards in which the application can read the table, once all branches have ended. */
static int count_migrated(const char *table)
{
    char sql[WORLD_LINE_SIZE];
    int n = 0;

    await_no_branch(kit.bank[0]);
    await_no_branch(kit.bank[1]);
    snprintf(sql, sizeof sql, "TABLE \"%s\"", table);
    for (int i = 0; i < SHARDS; i++) {
        PGresult *r = PQexec(shards[i], sql);

        if (PQresultStatus(r) == PGRES_TUPLES_OK)
            n++;
        else
            assert_non_null(strstr(PQresultErrorMessage(r), "does not exist"));
        PQclear(r);
    }
    return n;
}

TEST(test_one_shard_fails)
{
    struct world_process *p;

    kit_exec(shards[19], "ALTER TABLE checked RENAME id TO other");
    p = start_migration("first", NULL);
    assert_int_equal(world_process_wait(p, 2 * KIT_SETTLE_MS), 1);
    kit_exec(shards[19], "ALTER TABLE checked RENAME other TO id");
    assert_true(world_process_logged(p, "shard19: line 2: 42703"));
    assert_int_equal(count_migrated("first"), 0);
    assert_int_equal(world_process_wait(start_migration("first", NULL), 2 * KIT_SETTLE_MS), 0);
    assert_int_equal(count_migrated("first"), SHARDS);
}

/* Otherwise commands that wait for a row could take all connections that the row's holder needs next. */
TEST(test_a_later_shard_gets_no_connection_before_its_step)
{
    assert_shell("x --on shard0 -c \"SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)"
                 " WHERE datname = 'shard2' AND state = 'idle in transaction'\" --on shard2 -c 'SELECT 1'",
                 WORLD_ARGS("count\n0\n", "exit 0"));
}

TEST(test_a_failed_login_names_its_step)
{
    world_sql(kit.bank[0], "ALTER DATABASE shard2 ALLOW_CONNECTIONS false");
    world_sql(kit.bank[0], "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                           " WHERE datname = 'shard2' AND usename = 'assent_agent'");
    assert_shell("x --json --timeout 3s --on shard0 -c 'SELECT 1' --on shard2 -c 'SELECT 1' | tr -d ' \\t'",
                 WORLD_ARGS("step 2: ", "\"step\":2"));
    world_sql(kit.bank[0], "ALTER DATABASE shard2 ALLOW_CONNECTIONS true");
    UNTIL (world_resources_up(kit.world, NULL) == SHARDS, KIT_SETTLE_MS)
        world_sleep_ms(100);
}

/* Asserts that the migration is whole or absent, and that the id that it has printed leads to this outcome. */
static void assert_lookup(const struct world_process *p, const char *table)
{
    char *output = world_process_output(p), id[KIT_ID_SIZE];
    int n = count_migrated(table);

    assert_int_equal(sscanf(output, "Transaction: %95s", id), 1);
    free(output);
    assert_true(n == 0 || n == SHARDS);
    kit_await_admin(&kit, WORLD_ARGS("show", id), n == 0,
                    n == 0 ? "it was not committed" : "Verdict      commit");
}

/* Each point has its own table, so that the dead commands' branches time out together. */
TEST(test_txadmin_dies_at_each_point)
{
#define POINT_NAME(symbol, name) name,
    static const char *const points[] = {CRASH_POINT_LIST(POINT_NAME)};
    struct world_process *killed[CRASH_POINT_COUNT] = {0};
    char env[WORLD_LINE_SIZE];

    for (int i = 0; i < CRASH_COORD_COMMIT_RECEIVED; i++) {
        struct world_process *p;
        int code;

        snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", points[i]);
        p = start_migration(points[i], env);
        code = world_process_wait(p, 2 * KIT_SETTLE_MS);
        if (code == -SIGKILL)
            killed[i] = p;
        else
            assert_int_equal(code, 0); /* remote branches do not pass this point */
    }
    assert_non_null(killed[CRASH_CLIENT_ALL_PREPARED]);
    assert_non_null(killed[CRASH_CLIENT_COMMIT_SENT]);
    assert_non_null(killed[CRASH_CLIENT_DECIDED]);
    for (int i = 0; i < CRASH_COORD_COMMIT_RECEIVED; i++) {
        if (killed[i] != NULL)
            assert_lookup(killed[i], points[i]);
        else
            assert_int_equal(count_migrated(points[i]), SHARDS);
    }
}

TEST(test_the_leader_dies)
{
    static const char *const points[] = {"coord.prepare_sent", "coord.all_voted", "coord.commit_work_sent"};
    char env[WORLD_LINE_SIZE];

    for (size_t i = 0; i < sizeof points / sizeof *points; i++) {
        unsigned next = kit_await_group(&kit) % 3 + 1;
        int code;

        snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", points[i]);
        world_process_kill(kit.node[next]);
        world_process_start_ready(kit.node[next], env);
        (void)kit_await_group(&kit);
        kit_make_leader(&kit, next);
        code = world_process_wait(start_migration(points[i], NULL), 2 * KIT_SETTLE_MS);
        kit_await_crash(kit.node[next], points[i]);
        assert_in_range(code, 0, 1);
        assert_int_equal(count_migrated(points[i]), code == 0 ? SHARDS : 0);
        world_process_start_ready(kit.node[next], NULL);
    }
}
