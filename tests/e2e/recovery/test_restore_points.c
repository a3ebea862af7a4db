/* test_restore_points: txadmin restore-point and txadmin snapshot as an operator uses them, and their failures.
 * test_point_in_time.c does the restore. */
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/ledger/backup.h"
#include "tests/lib/kits/points_kit.h"
#include "tests/lib/manual.h"
#include "tests/lib/test.h"

#define SNAPSHOT_SESSION "usename = 'assent_agent' AND state = 'idle in transaction'"

static int count_points(void)
{
    cJSON *answer = txadmin_answer(WORLD_ARGS("restore-point", "list"));
    int n = cJSON_GetArraySize(cJSON_GetObjectItem(answer, "restore_points"));

    cJSON_Delete(answer);
    return n;
}

static void assert_commits_go_on(void)
{
    tx_client *client = kit_client(&kit);

    kit_transfer(&kit, client);
    tx_client_close(client);
}

static bool snapshots_are_closed(void *arg)
{
    (void)arg;
    return !has_sessions(SNAPSHOT_SESSION);
}

FIXTURE(set_up)
{
    kit_settle(&kit);
}

FIXTURE(open_group)
{
    static const char *const calm[] = {"--election", "1s", NULL};

    points_open("points", &(struct kit_options){.nodes = 3,
                                                .coordinator_flags = calm,
                                                .settings = WORLD_ARGS("max_prepared_transactions=500")});
    gate_install();
}

SUITE(.open = open_group, .set_up = set_up);

TEST(test_wrong_arguments)
{
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "list"), 0, "No restore points in");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "Monday's"), 2, "letters, digits");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "a/b", "--json"), 2, "\"ok\":\tfalse");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "show"), 2, "usage");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "show", "none"), 1, "has no restore point");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "x", "--without=a;b"), 2, "names of resources");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "x", "--without=bank_a,bank_b"), 1,
                     "no resource takes part");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", "--"), 2, "a command must follow");
}

TEST(test_a_role_without_the_privilege)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o;

    world_sql(kit.bank[0], "REVOKE ALL ON FUNCTION pg_create_restore_point FROM assent_agent");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "refused"), 1, "bank_a: the agent's role may not call");
    assert_false(world_server_logged(kit.bank[1], "restore point \"refused"));
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "may not call pg_create_restore_point()");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "part", "--without=bank_a", PATIENT), 0,
                     "Left out: bank_a");
    assert_true(world_server_logged(kit.bank[1], "restore point \"part"));
    o = world_psql(kit.world, world_server_conninfo(kit.bank[0], "postgres", conninfo),
                   "sql/setup-postgresql.sql", WORLD_ARGS("applications=app", "regrant=on"));
    world_output_release(&o);
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "whole", PATIENT), 0, "recovery_target_name = 'whole-");
}

TEST(test_a_silent_database)
{
    int before = count_points();
    PGconn *gate = gate_shut();

    kit_await_admin(&kit, WORLD_ARGS("restore-point", "silent", "--max-pause=300ms"), 1,
                    "bank_b: the database or its agent did not answer within");
    assert_commits_go_on();
    PQfinish(gate);
    assert_int_equal(count_points(), before);
}

TEST(test_concurrent_calls)
{
    enum { CALLS = 8 };
    struct world_process *calls[CALLS];
    int before = count_points();

    for (int i = 0; i < CALLS; i++)
        calls[i] = txadmin_start(i % 2 == 0 ? WORLD_ARGS("restore-point", "cron", PATIENT)
                                            : WORLD_ARGS("snapshot", PATIENT, "--", "true", "{snapshot}"));
    assert_commits_go_on();
    for (int i = 0; i < CALLS; i++)
        assert_int_equal(world_process_wait(calls[i], KIT_SETTLE_MS), 0);
    assert_int_equal(count_points(), before + CALLS / 2);
}

/* txadmin is stopped meanwhile, because it would begin another hold at the next leader. */
TEST(test_the_leader_dies_in_the_hold)
{
    unsigned leader = kit_await_group(&kit);
    int before = count_points();
    PGconn *gate = gate_shut();
    struct world_process *txadmin = txadmin_start(WORLD_ARGS("restore-point", "dying", PATIENT));

    gate_await_agent();
    world_process_signal(txadmin, SIGSTOP);
    world_process_kill(kit.node[leader]);
    assert_commits_go_on();
    PQfinish(gate);
    kit_await_agents(&kit);
    assert_int_equal(count_points(), before);
    world_process_signal(txadmin, SIGCONT);
    assert_int_equal(world_process_wait(txadmin, KIT_SETTLE_MS), 0);
    assert_int_equal(count_points(), before + 1);
}

/* Commits that no agent finishes stay in the ledger. */
TEST(test_a_ledger_of_several_pieces)
{
    tx_client *client = kit_client(&kit);
    struct backup backup;
    PGconn *conn[2];
    cJSON *point;

    world_process_stop(kit.agent[1]);
    kit_connect_both(&kit, conn);
    for (int i = 0; i < 450; i++) {
        txn *t = kit_begin(client);

        for (int bank = 0; bank < 2; bank++) {
            kit_enlist(t, world_server_name(kit.bank[bank]), conn[bank]);
            kit_exec(conn[bank], "INSERT INTO checked VALUES (NULL)");
        }
        kit_commit(t, TXN_DECISION_LOGGED);
    }
    point = txadmin_answer(WORLD_ARGS("restore-point", "large", "--without=bank_b", PATIENT));
    assert_int_equal(backup_load(&backup, json_text(point, "ledger"), NULL), TX_OK);
    assert_in_range(backup.len, 64 << 10, 1 << 20);
    assert_string_equal(backup.point, json_text(point, "target"));
    backup_release(&backup);
    cJSON_Delete(point);
    kit_disconnect_both(conn);
    tx_client_close(client);
    kit_settle(&kit);
    kit_assert_sound(&kit);
}

TEST(test_a_snapshot_stays_open)
{
    struct world_process *txadmin;
    long long before = receipts_in(kit.bank[1]);
    cJSON *answer;
    char *output;

    txadmin = txadmin_start(WORLD_ARGS("snapshot", "--json", PATIENT));
    world_process_await(txadmin, "\n}", KIT_SETTLE_MS);
    output = world_process_output(txadmin);
    answer = cJSON_Parse(output);
    assert_commits_go_on();
    kit_make_leader(&kit, kit_await_group(&kit) % 3 + 1);
    kit_await_agents(&kit);
    world_process_signal(txadmin, SIGALRM); /* renews the lease now */
    assert_true(world_wait(KIT_SETTLE_MS, has_sessions, SNAPSHOT_SESSION " AND query = 'SELECT ''{}'''"));
    assert_int_equal(receipts_in(kit.bank[1]), before + 1);
    assert_int_equal(world_sql_number(kit.bank[1],
                                      "BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '%s'; "
                                      "SELECT count(*) FROM receipts",
                                      bank_field(answer, 1, "snapshot")),
                     before);
    world_server_end_sessions(kit.bank[0], SNAPSHOT_SESSION);
    world_process_signal(txadmin, SIGALRM);
    world_process_await(txadmin, "bank_a: the snapshot is gone", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(txadmin), 1);
    assert_true(world_process_logged(txadmin, "bank_a: cannot check"));
    assert_true(snapshots_are_closed(NULL));
    cJSON_Delete(answer);
    free(output);
}

TEST(test_commands)
{
    struct world_process *txadmin;

    kit_assert_admin(
        &kit,
        WORLD_ARGS("snapshot", PATIENT, "--", "sh", "-c",
                   "test {snapshot} = $ASSENT_SNAPSHOT && echo {resource} $ASSENT_RESOURCE $PGDATABASE {x}"),
        0, "bank_b bank_b bank {x}");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "false", "{snapshot}"), 1,
                     "false exited with status 1");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "./no-such-program", "{snapshot}"), 1,
                     "./no-such-program");
    txadmin = txadmin_start(
        WORLD_ARGS("snapshot", PATIENT, "--", "sh", "-c", "echo started; exec sleep 60", "{snapshot}"));
    world_process_await(txadmin, "started", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(txadmin), 1);
    assert_true(snapshots_are_closed(NULL));
}

static void write_script(const char *name, const char *text, char path[WORLD_PATH_SIZE])
{
    FILE *f;

    snprintf(path, WORLD_PATH_SIZE, "%s/%s", world_dir(kit.world), name);
    f = fopen(path, "w");
    assert_non_null(f);
    fprintf(f, "#!/bin/sh\n%s\n", text);
    assert_int_equal(fchmod(fileno(f), 0700), 0);
    assert_int_equal(fclose(f), 0);
}

TEST(test_a_command_must_use_the_snapshot)
{
    char aware[WORLD_PATH_SIZE], unaware[WORLD_PATH_SIZE], path[8192];

    write_script("aware", "echo \"got ${ASSENT_SNAPSHOT:+it}\"", aware);
    write_script("unaware", "pg_dump -U app", unaware);
    kit_assert_admin(&kit,
                     WORLD_ARGS("snapshot", PATIENT, "--", "sh", "-c", "pg_dump -U app | gzip >/dev/null"), 2,
                     "sh would not use the snapshot");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "nice", "pg_dump", "-U", "app"), 2,
                     "--snapshot={snapshot}");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", unaware), 2, "would not use the snapshot");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", aware), 0, "got it");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "sh", aware), 0, "got it");
    snprintf(path, sizeof path, "%s:%s", getenv("PATH"), world_dir(kit.world));
    setenv("PATH", path, 1);
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "aware"), 0, "got it");
}

/* Runs `sql` in bank_b after the snapshot is taken, and before bank_b's command would read. */
static void assert_change(const char *sql, int code, const char *text)
{
    world_sql(kit.bank[1],
              "SET client_min_messages = warning; DROP SCHEMA IF EXISTS s, z CASCADE; CREATE SCHEMA s;"
              "CREATE TABLE s.t AS SELECT 1 a, 2 b; CREATE TABLE s.u AS SELECT 3 a, 4 b;"
              "CREATE TABLE s.p (a int, b int) PARTITION BY LIST (a);"
              "CREATE TABLE s.p1 PARTITION OF s.p FOR VALUES IN (1)");
    kit_assert_admin(&kit,
                     WORLD_ARGS("snapshot", PATIENT, "--", "sh", "-c",
                                "test {resource} = bank_a || psql -XqU postgres -c \"$0\"", sql, "{snapshot}"),
                     code, text);
}

TEST(test_a_table_changes_under_the_snapshot)
{
    static const char *const changes[] = {
        "ALTER TABLE s.t ALTER a TYPE bigint",
        "TRUNCATE s.t",
        "DROP TABLE s.t; CREATE TABLE s.t (a int, b int)",
        "ALTER TABLE s.t RENAME TO x; ALTER TABLE s.u RENAME TO t; ALTER TABLE s.x RENAME TO u",
        "ALTER TABLE s.t DROP b; ALTER TABLE s.t ADD b int",
    };
    struct world_process *txadmin;

    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++)
        assert_change(changes[i], 1, "bank_b: s.t");
    assert_change("TRUNCATE s.p", 1, "bank_b: s.p1 ");
    assert_change("ALTER TABLE s.p DETACH PARTITION s.p1", 1, "bank_b: s.p1 ");
    assert_change("ALTER TABLE s.p ATTACH PARTITION s.u FOR VALUES IN (3)", 1, "bank_b: s.u ");
    assert_change("ALTER SCHEMA s RENAME TO z", 1, "bank_b: s.p, s.p1, s.t and 1 more");
    assert_change(
        "BEGIN; TRUNCATE s.t, s.p; ROLLBACK; ALTER TABLE s.t ADD c int DEFAULT 5; CREATE INDEX ON s.t (a);"
        "GRANT ALL ON s.p1 TO app; ALTER TABLE s.t ALTER a SET NOT NULL; ANALYZE s.t; DELETE FROM s.u;"
        "CREATE TABLE s.p2 PARTITION OF s.p FOR VALUES IN (2); SELECT 'harmless'",
        0, "harmless");
    txadmin = txadmin_start(WORLD_ARGS("snapshot", PATIENT));
    world_process_await(txadmin, "Ctrl-C", KIT_SETTLE_MS);
    world_sql(kit.bank[1], "SET client_min_messages = warning; DROP SCHEMA s CASCADE");
    assert_int_equal(world_process_stop(txadmin), 1);
    assert_true(world_process_logged(txadmin, "bank_b: s.p, "));
    txadmin = txadmin_start(WORLD_ARGS("snapshot", PATIENT));
    world_process_await(txadmin, "Ctrl-C", KIT_SETTLE_MS);
    world_process_kill(kit.node[kit_await_group(&kit)]); /* the check must wait for the next leader's agents */
    world_process_signal(txadmin, SIGTERM);
    assert_int_equal(world_process_wait(txadmin, KIT_SETTLE_MS), 0);
}

TEST(test_dumps_under_load_fit_together)
{
    load_start();
    for (int i = 0; i < 3; i++) {
        struct world_output o;
        long long money = 0, balance;

        assert_true(load_goes_on(KIT_SETTLE_MS));
        o = world_admin(kit.world,
                        WORLD_ARGS("snapshot", PATIENT, "--", "pg_dump", "-U", "app", "-a", "-t", "accounts"));
        if (o.code != 0)
            fail_msg("%s", o.error);
        for (char *rest = o.text, *line; (line = strsep(&rest, "\n")) != NULL;)
            money += sscanf(line, "%*d %lld", &balance) == 1 ? balance : 0;
        assert_int_equal(money, ALL_MONEY);
        world_output_release(&o);
    }
    load_kill();
    kit_assert_sound(&kit);
}

static long long money_in_dump(const char *file)
{
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/usr/bin/env", "pg_restore", "-a", "-t", "accounts", "-f", "-", file));
    long long money = 0, balance;

    assert_int_equal(o.code, 0);
    for (char *rest = o.text, *line; (line = strsep(&rest, "\n")) != NULL;)
        money += sscanf(line, "%*d %lld", &balance) == 1 ? balance : 0;
    world_output_release(&o);
    return money;
}

TEST(test_the_point_and_the_dumps_of_the_manual)
{
    const char *const words[] = {"restore-point nightly",
                                 "restore-point nightly " PATIENT,
                                 "snapshot --",
                                 "snapshot " PATIENT " --",
                                 "-U backup",
                                 "-U postgres",
                                 NULL};
    const struct manual page = {
        .world = kit.world, .page = "docs/operations/restore-points.md", .words = words};
    int before = count_points();

    load_start();
    assert_true(load_goes_on(KIT_SETTLE_MS));
    manual_follow(&page, "## Create a restore point");
    manual_follow(&page, "## Dump all databases");
    load_kill();
    assert_int_equal(count_points(), before + 1);
    assert_int_equal(money_in_dump("bank_a.dump") + money_in_dump("bank_b.dump"), ALL_MONEY);
    kit_assert_sound(&kit);
}

TEST(test_two_resources_on_one_server)
{
    char resource[WORLD_PATH_SIZE];
    struct world_process *agent;

    snprintf(resource, sizeof resource,
             "--resource.second=postgresql host=127.0.0.1 port=%u dbname=postgres user=postgres",
             world_server_port(kit.bank[0]));
    agent = world_agent_new(kit.world, "second", NULL, 0, WORLD_ARGS(resource));
    world_process_start_ready(agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS("restore-point", "shared", PATIENT), 0, "second: PostgreSQL");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "printenv", "PGDATABASE", "ASSENT_SNAPSHOT"),
                     0, "postgres");
}

TEST(test_what_cannot_take_part)
{
    stock_open(&kit.stock, kit.world);
    stock_await(kit.world);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "idle", "postgresql", "dbname=idle"), 0, "idle");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "x"), 1, "idle: no running agent");
    kit_assert_admin(&kit, WORLD_ARGS("snapshot"), 1, "stock: a service has no");
    assert_true(world_wait(KIT_SETTLE_MS, snapshots_are_closed, NULL));
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "x", "--without", "idle, stock", PATIENT), 0,
                     "Left out: idle,stock");
}

TEST(test_a_missing_ledger_is_reported)
{
    cJSON *point = txadmin_answer(WORLD_ARGS("restore-point", "gone", "--without=idle,stock", PATIENT));

    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "list"), 0, json_text(point, "target"));
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "show", "gone"), 0, "let no agent reach production");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "x", "--dir", json_text(point, "ledger")), 2,
                     "cannot write to");
    assert_int_equal(unlink(json_text(point, "ledger")), 0);
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "list"), 1, "missing or unreadable");
    cJSON_Delete(point);
}
