/* test_managed: PostgreSQL as a managed service offers it, without a superuser. An administrator who may create
 * databases and roles sets the agent up. The reports on the agent's rights must be true, and their advice must
 * work. A superuser can complete the setup later. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { DONE, REFUSED, USAGE, FINDINGS };

static struct world_server *server;

/* Returns the conninfo of the administrator's database, the resource "shop". */
static const char *shop(const char *user, char out[WORLD_PATH_SIZE])
{
    char bank[WORLD_PATH_SIZE];

    snprintf(out, WORLD_PATH_SIZE, "%.300s dbname=shop", world_server_conninfo(server, user, bank));
    return out;
}

static void run_as(const char *user, const char *conninfo, const char *sql)
{
    PGconn *conn = conninfo == NULL ? world_server_connect(server, user) : PQconnectdb(conninfo);

    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    kit_exec(conn, sql);
    PQfinish(conn);
}

/* Runs the setup script, and expects `left` among the remaining steps that it prints. NULL expects only the
 * notes on the number of slots and on the keepalive. */
static void set_up_with(const char *user, const char *variable, const char *left)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o = world_psql(kit.world, shop(user, conninfo), "sql/setup-postgresql.sql",
                                       WORLD_ARGS("agent=shop_agent", "applications=clerk,stranger", variable));

    if (o.code != 0 || strstr(o.text, left == NULL ? "(2 rows)" : left) == NULL)
        fail_msg("%s: exit code %d: %s%s", user, o.code, o.text, o.error);
    world_output_release(&o);
}

static void set_up_as(const char *user, const char *left)
{
    set_up_with(user, NULL, left);
}

FIXTURE(open_group)
{
    struct world_options options = {.name = "managed", .no_fsync = true, .fail = kit_fail};
    char conninfo[WORLD_PATH_SIZE], resource[WORLD_PATH_SIZE + 64];

    kit.world = world_new(&options);
    server = world_server_new(kit.world, "bank", NULL);
    world_accounts(server, 1, 0);
    world_sql(server, "CREATE ROLE admin LOGIN CREATEROLE CREATEDB");
    world_sql(server, "CREATE ROLE stranger LOGIN");
    run_as("admin", NULL, "CREATE DATABASE shop");
    run_as("admin", NULL, "CREATE ROLE clerk LOGIN");
    run_as("admin", shop("admin", conninfo), "CREATE TABLE orders (id int)");
    run_as("admin", conninfo, "GRANT ALL ON orders TO clerk");
    kit.coordinator = world_coordinator_new(kit.world, "coordinator", NULL);
    snprintf(resource, sizeof resource, "--resource.shop=postgresql %s", shop("shop_agent", conninfo));
    kit.agent[0] = world_agent_new(kit.world, "agent", &server, 1, WORLD_ARGS(resource));
    world_process_start_ready(kit.coordinator, NULL);
    world_process_start_ready(kit.agent[0], NULL);
}

SUITE(.open = open_group);

TEST(test_an_administrator_sets_it_up)
{
    bool needs_admin_option = world_sql_number(server, "SHOW server_version_num") >= 160000;

    set_up_as("admin", "Only a superuser can let the agent read where a failover cut the log");
    if (needs_admin_option)
        set_up_as("admin", "shop_agent may not become stranger");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "shop"), DONE, "prepare and roll back");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "shop"), DONE, "keeps a marker");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "");
}

/* The agent finishes a branch that the role "clerk" prepared. */
TEST(test_its_agent_finishes_branches)
{
    tx_client *client = kit_client(&kit);
    char conninfo[WORLD_PATH_SIZE];
    PGconn *conn = PQconnectdb(shop("clerk", conninfo));
    txn *t = kit_begin(client);
    struct tx_error e;

    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    kit_enlist(t, "shop", conn);
    kit_exec(conn, "INSERT INTO orders VALUES (1)");
    if (txn_exec(t, "bank", "UPDATE accounts SET balance = 1", 0, NULL, NULL, &e) != TX_OK)
        fail_msg("%s", e.msg);
    kit_commit(t, TXN_DECISION_LOGGED);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    PQfinish(conn);
    tx_client_close(client);
    assert_int_equal(world_sum_balances(kit.world), 1);
}

/* The schema's owner could have the agent run any function under this name. */
TEST(test_a_function_of_the_administrator_is_not_called)
{
    char conninfo[WORLD_PATH_SIZE];

    run_as("admin", shop("admin", conninfo),
           "CREATE FUNCTION assent.timeline_history() RETURNS text LANGUAGE plpgsql"
           " AS 'BEGIN RAISE LOG ''called by %'', current_user; RETURN ''''; END'");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "shop"), FINDINGS, "as a superuser");
    assert_false(world_server_logged(server, "called by"));
}

TEST(test_a_superuser_completes_it)
{
    set_up_as("postgres", "with regrant=on");
    set_up_with("postgres", "regrant=on", NULL);
    set_up_as("admin", "max_prepared_transactions is");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "shop"), DONE, "can be read");
    assert_false(world_server_logged(server, "called by"));
}

TEST(test_settings_are_not_public)
{
    static const char *const catalogs[] = {"pg_db_role_setting", "pg_settings"};
    char conninfo[WORLD_PATH_SIZE], sql[64];

    for (size_t i = 0; i < sizeof catalogs / sizeof *catalogs; i++) {
        snprintf(sql, sizeof sql, "REVOKE SELECT ON %s FROM PUBLIC", catalogs[i]);
        run_as("postgres", shop("postgres", conninfo), sql);
        assert_int_equal(world_process_stop(kit.agent[0]), 0);
        world_process_start_ready(kit.agent[0], NULL);
        kit_await_admin(&kit, WORLD_ARGS("resource", "test", "shop"), DONE, "prepare and roll back");
        kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "");
        snprintf(sql, sizeof sql, "GRANT SELECT ON %s TO PUBLIC", catalogs[i]);
        run_as("postgres", conninfo, sql);
    }
}
