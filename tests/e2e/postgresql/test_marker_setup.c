/* test_marker_setup: the setup script creates the marker's sequences only if the agent needs them, because they
 * get into an application's data-only dump. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { DONE };

#define SCHEMA_OID "SELECT 'assent'::regnamespace::oid"
#define WAL_FUNCTION "EXECUTE ON FUNCTION pg_current_wal_insert_lsn()"

KIT(.no_reset = true);

static void run_setup(void)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o = world_psql(kit.world, world_server_conninfo(kit.bank[0], "postgres", conninfo),
                                       "sql/setup-postgresql.sql", WORLD_ARGS("applications=app"));

    if (o.code != 0 || *o.error != '\0' || strstr(o.text, "(2 rows)") == NULL) /* the slots and the keepalive */
        fail_msg("exit code %d: %s%s", o.code, o.text, o.error);
    world_output_release(&o);
}

static long long count_sequences(struct world_server *s)
{
    return world_sql_number(s, "SELECT count(*) FROM pg_sequences WHERE schemaname = 'assent'");
}

/* Loads the application's data into a database that has only its tables. pg_dump must be as new as the server.
 */
static void assert_dump_loads(struct world_server *s, const char *options)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o;

    world_sql(s, "CREATE DATABASE staging OWNER app");
    o = world_run(kit.world,
                  WORLD_ARGS("/bin/sh", "-c",
                             "PATH=${ASSENT_POSTGRESQL:+$ASSENT_POSTGRESQL:}$PATH; "
                             "{ pg_dump -s --no-acl --exclude-schema=assent "
                             "\"$0\"; pg_dump --data-only $1 \"$0\"; } | psql -X -v ON_ERROR_STOP=on \"$0 "
                             "dbname=staging\"",
                             world_server_conninfo(s, "app", conninfo), options));
    if (o.code != 0 || strstr(o.text, "COPY 100") == NULL || *o.error != '\0')
        fail_msg("%s%s", o.text, o.error);
    world_output_release(&o);
}

static void restart_agent(void)
{
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(kit.agent[0], NULL);
    kit_await_agents(&kit);
}

TEST(test_a_data_only_dump_loads)
{
    world_sql(kit.bank[0], "DROP TABLE assent.witness"); /* as with witness=off */
    assert_dump_loads(kit.bank[0], "");
}

TEST(test_a_managed_servers_dump_loads_without_the_schema)
{
    struct world_server *managed;

    setenv("ASSENT_HOSTING", "managed", 1);
    managed = world_server_new(kit.world, "managed", NULL);
    unsetenv("ASSENT_HOSTING");
    world_accounts(managed, KIT_ACCOUNTS, 0);
    assert_int_equal(count_sequences(managed), 2);
    assert_dump_loads(managed, "--exclude-schema=assent");
}

TEST(test_a_second_setup_removes_only_unwritten_sequences)
{
    long long schema = world_sql_number(kit.bank[0], SCHEMA_OID);

    world_sql(kit.bank[0], "REVOKE " WAL_FUNCTION " FROM PUBLIC");
    run_setup();
    assert_int_equal(count_sequences(kit.bank[0]), 2);
    world_sql(kit.bank[0], "GRANT " WAL_FUNCTION " TO PUBLIC; SELECT setval('assent.marker', 1)");
    run_setup();
    assert_int_equal(count_sequences(kit.bank[0]), 2);
    world_sql(kit.bank[0], "SELECT setval('assent.marker', 0, false)");
    run_setup();
    assert_int_equal(count_sequences(kit.bank[0]), 0);
    assert_int_equal(world_sql_number(kit.bank[0], SCHEMA_OID), schema);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), DONE, "can be read");
}

TEST(test_a_server_that_hides_its_wal_later_needs_another_setup)
{
    tx_client *client = kit_default_client(&kit);

    world_sql(kit.bank[0], "REVOKE " WAL_FUNCTION " FROM PUBLIC");
    restart_agent();
    kit_transfer(&kit, client);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "run sql/setup-postgresql.sql");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), DONE, "may be reported as hazards");
    run_setup();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), DONE, "keeps a marker");
    UNTIL (world_sql_number(kit.bank[0], "SELECT last_value FROM assent.marker") > 0, KIT_SETTLE_MS)
        kit_transfer(&kit, client);
    tx_client_close(client);
}
