/* test_witness_table: when the setup scripts create assent.witness, who may write it, and that an
 * application's dumps work as they do without it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { DONE, FINDINGS = 3 };

#define ROWS "SELECT count(*) FROM assent.witness"

KIT(.mariadb = true, .no_reset = true);

/* Runs the command in the shell. $APP and $ROOT connect as app and as a superuser, and $DIR takes files. */
static struct world_output run_on(struct world_server *s, const char *command)
{
    char conninfo[WORLD_PATH_SIZE];

    setenv("DIR", world_dir(kit.world), 1);
    setenv("APP", world_server_conninfo(s, "app", conninfo), 1);
    setenv("ROOT", world_server_conninfo(s, "postgres", conninfo), 1);
    return world_run(kit.world, WORLD_ARGS("/bin/bash", "-o", "pipefail", "-c", command));
}

static void assert_succeeds(struct world_server *s, const char *command)
{
    struct world_output o = run_on(s, command);

    if (o.code != 0 || strstr(o.error, "ERROR") != NULL)
        fail_msg("%s: %s", command, o.error);
    world_output_release(&o);
}

/* Runs the script in this database of bank_a. Returns whether the database has the table afterwards. */
static bool set_up_postgresql(const char *database, const char *const *variables)
{
    char conninfo[WORLD_PATH_SIZE], text[2 * WORLD_PATH_SIZE];
    struct world_output o;
    PGconn *conn;
    PGresult *r;
    bool has_table;

    snprintf(text, sizeof text, "%s dbname=%s", world_server_conninfo(kit.bank[0], "postgres", conninfo),
             database);
    o = world_psql(kit.world, text, "sql/setup-postgresql.sql", variables);
    if (o.code != 0 || *o.error != '\0')
        fail_msg("%s", o.error);
    world_output_release(&o);
    conn = PQconnectdb(text);
    r = PQexec(conn, "SELECT WHERE to_regclass('assent.witness') IS NOT NULL");
    has_table = PQntuples(r) == 1;
    PQclear(r);
    PQfinish(conn);
    return has_table;
}

static bool set_up_mariadb(const char *variables)
{
    struct world_output o = world_server_script(kit.bank[1], "root", "setup", variables);

    if (o.code != 0)
        fail_msg("%s", o.error);
    world_output_release(&o);
    return world_sql_number(kit.bank[1], "SELECT count(*) FROM information_schema.TABLES"
                                         " WHERE TABLE_SCHEMA = 'assent' AND TABLE_NAME = 'witness'") == 1;
}

static void await_counts(void)
{
    kit_load_begin(&kit, KIT_REMOTE);
    UNTIL (world_sql_number(kit.bank[0], ROWS) > 0 && world_sql_number(kit.bank[1], ROWS) > 0, KIT_SETTLE_MS)
        (void)kit_load_progress(&kit, 1);
    kit_load_end(&kit);
}

TEST(test_an_application_cannot_write_the_table)
{
    static const char *const writes[] = {"UPDATE assent.witness SET count = 9", "DELETE FROM assent.witness",
                                         "TRUNCATE assent.witness",
                                         "INSERT INTO assent.witness VALUES (1, 'x', 1, 1)"};
    MYSQL *my = kit_connect_mariadb(world_server_port(kit.bank[1]));
    PGconn *conn = kit_connect(&kit, 0);

    await_counts();
    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        PGresult *r = PQexec(conn, writes[i]);

        assert_true(PQresultStatus(r) == PGRES_FATAL_ERROR || strcmp(PQcmdTuples(r), "0") == 0);
        assert_int_not_equal(mysql_query(my, writes[i]), 0);
        PQclear(r);
    }
    assert_int_equal(world_sql_number(kit.bank[0], ROWS), 1);
    PQfinish(conn);
    mysql_close(my);
}

#define LOAD " | psql -Xq -v ON_ERROR_STOP=on "
/* Assent's schema has always kept the application's role from a clean load. No other error may occur. */
#define ONLY_ASSENT_FAILS " 2>&1 | grep ERROR | { ! grep -Ev 'assent|witness|discard_row|timeline_history'; }"

TEST(test_dumps_load_as_before)
{
    struct world_server *s = kit.bank[0];

    assert_succeeds(s, "pg_dump --data-only \"$APP\" > \"$DIR/data.sql\"; grep -q 'COPY assent.witness'"
                       " \"$DIR/data.sql\"");
    assert_succeeds(s, "{ echo 'TRUNCATE accounts, receipts;'; cat \"$DIR/data.sql\"; }" LOAD "\"$APP\"");
    assert_int_equal(world_sql_number(s, ROWS), 1);
    assert_succeeds(s, "{ echo 'TRUNCATE accounts, receipts;'; cat \"$DIR/data.sql\"; }" LOAD "\"$ROOT\"");
    assert_succeeds(s, "pg_dump --clean \"$APP\" > \"$DIR/clean.sql\"");
    assert_succeeds(s, "psql -Xq -f \"$DIR/clean.sql\" \"$APP\"" ONLY_ASSENT_FAILS);
    assert_succeeds(s, "cat \"$DIR/clean.sql\"" LOAD "\"$ROOT\"");
    assert_int_equal(world_sql_number(s, "SELECT count(*) FROM accounts"), KIT_ACCOUNTS);
    world_sql(s, "CREATE DATABASE copy OWNER app");
    assert_succeeds(s, "pg_dump --clean --if-exists --no-owner --no-acl \"$APP\"" LOAD "\"$APP dbname=copy\"");
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_a", "--yes"), DONE, "");
    world_sql(s, "UPDATE assent.witness SET seal = 0");
    kit_load_begin(&kit, KIT_REMOTE);
    UNTIL (world_sql_number(s, ROWS " WHERE seal = 0") == 0, KIT_SETTLE_MS)
        (void)kit_load_progress(&kit, 1);
    kit_load_end(&kit);
    assert_false(world_process_logged(kit.coordinator, "event=old_image"));
}

TEST(test_doctor_warns_of_databases_without_the_table)
{
    world_sql(kit.bank[0], "DROP TABLE assent.witness");
    world_sql(kit.bank[1], "DROP TABLE assent.witness");
    assert_false(set_up_postgresql("bank", WORLD_ARGS("witness=off")));
    assert_false(set_up_mariadb("SET @agent = 'assent_agent@127.0.0.1', @witness = 'off'"));
    world_process_kill(kit.coordinator);
    world_sql(kit.bank[1], "SET GLOBAL log_output = 'TABLE', general_log = ON");
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "(the agent finds no table assent.witness) and 1 more");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "warning  witness                   missing in bank_");
    world_sql(kit.bank[1], "SET GLOBAL general_log = OFF");
    assert_int_equal(
        world_sql_number(kit.bank[1],
                         "SELECT COUNT(*) FROM mysql.general_log WHERE INSTR(argument, 'assent.witness')"),
        0);
    assert_false(world_server_logged(kit.bank[0], "\"assent.witness\" does not exist"));
}

TEST(test_the_scripts_add_the_table_to_every_prepared_database)
{
    world_sql(kit.bank[0], "CREATE DATABASE further");
    assert_true(set_up_postgresql("further", WORLD_ARGS("applications=app")));
    world_sql(kit.bank[0], "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO app");
    assert_true(set_up_postgresql("bank", WORLD_ARGS("applications=app")));
    assert_int_equal(
        world_sql_number(kit.bank[0], "SELECT has_table_privilege('app', 'assent.witness', 'UPDATE')::int"), 0);
    assert_true(set_up_mariadb("SET @agent = 'assent_agent@127.0.0.1'"));
    await_counts();
}

TEST(test_a_setting_turns_the_count_off_without_a_warning)
{
    char conninfo[WORLD_PATH_SIZE], flag[2 * WORLD_PATH_SIZE];
    struct world_process *agents[2];
    struct world_output o;

    for (size_t i = 0; i < 2; i++) {
        world_process_kill(kit.agent[i]);
        world_sql(kit.bank[i], "DELETE FROM assent.witness");
        snprintf(flag, sizeof flag, "--resource.%s=%s %s witness=off", i == 0 ? "bank_a" : "bank_b",
                 world_server_kind(kit.bank[i]), world_server_conninfo(kit.bank[i], "assent_agent", conninfo));
        agents[i] = world_agent_new(kit.world, i == 0 ? "off_a" : "off_b", NULL, 0, WORLD_ARGS(flag));
        world_process_start_ready(agents[i], NULL);
    }
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "(its settings say witness=off) and 1 more");
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    assert_null(strstr(o.text, "warning  witness"));
    world_output_release(&o);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(world_sql_number(kit.bank[i], ROWS), 0);
        assert_int_equal(world_process_stop(agents[i]), 0);
        world_process_start_ready(kit.agent[i], NULL);
    }
}

TEST(test_a_repeated_setup_does_not_wait_for_a_dump)
{
    PGconn *dump = kit_connect(&kit, 0);

    PQclear(PQexec(dump, "SET idle_in_transaction_session_timeout = '30s';"
                         " BEGIN; LOCK assent.witness IN ACCESS SHARE MODE"));
    assert_int_equal(PQtransactionStatus(dump), PQTRANS_INTRANS);
    assert_true(set_up_postgresql("bank options=-clock_timeout=5s", WORLD_ARGS("witness=on")));
    PQfinish(dump);
}

/* Its subscribers would stop at the first change of a table that they lack. */
TEST(test_a_publication_of_all_tables_prevents_the_default)
{
    world_sql(kit.bank[0], "CREATE DATABASE published");
    assert_succeeds(kit.bank[0], "psql -Xc 'CREATE PUBLICATION p FOR ALL TABLES' \"$ROOT dbname=published\"");
    assert_false(set_up_postgresql("published", WORLD_ARGS("agent=third_agent")));
}

/* Its trigger would run with the agent's rights. */
TEST(test_the_agent_ignores_an_applications_table)
{
    world_sql(kit.bank[0], "ALTER TABLE assent.witness OWNER TO app");
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "belongs to a role that is no administrator");
}

/* The leader asks every few seconds, so a failing query would fill the server's log. */
TEST(test_a_hidden_catalog_causes_no_error)
{
    world_sql(kit.bank[0], "REVOKE SELECT ON pg_class FROM PUBLIC");
    world_process_kill(kit.agent[0]);
    world_process_start_ready(kit.agent[0], NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "the agent may not read pg_class");
}
