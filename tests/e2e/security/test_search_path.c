/* test_search_path: a function or operator planted in the schema "public" never runs with the rights of the
 * agent, the application or the user who sets the database up, even if their search_path begins with "public".
 * The application remains responsible for its own statements. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static void run(const char *user, int bank, const char *file)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o = world_psql(kit.world, world_server_conninfo(kit.bank[bank], user, conninfo), file,
                                       WORLD_ARGS("applications=app"));

    if (o.code != 0)
        fail_msg("%s: %s", file, o.error);
    world_output_release(&o);
}

/* In the role's future sessions, objects in "public" hide those in pg_catalog. */
static void look_into_public_first(const char *role)
{
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "ALTER ROLE %s SET search_path = public, pg_catalog", role);
}

static void assert_nothing_planted_ran(void)
{
    for (int i = 0; i < 2; i++) {
        if (world_server_logged(kit.bank[i], "planted: "))
            fail_msg("something planted ran, see the log of %s", world_server_name(kit.bank[i]));
    }
}

FIXTURE(open_group)
{
    for (int i = 0; i < 2; i++) {
        run("postgres", i, "tests/e2e/security/planted.sql");
        world_sql(kit.bank[i], "CREATE ROLE dba LOGIN SUPERUSER");
        world_sql(kit.bank[i], "CREATE TABLE marks (id int)");
        world_sql(kit.bank[i], "GRANT ALL ON marks TO app");
    }
}

KIT(.no_reset = true);
SUITE(.open = open_group);

/* This is the control: without it, the other tests would prove nothing. */
TEST(test_what_is_planted_would_run)
{
    struct world_server *bank = kit.bank[0];
    PGconn *conn;

    look_into_public_first("dba");
    conn = world_server_connect(bank, "dba");
    assert_non_null(conn);
    PQclear(PQexec(conn, "SELECT 1 + 1"));
    assert_true(world_server_logged(bank, "planted: +(integer,integer)"));
    PQclear(PQexec(conn, "SELECT pg_backend_pid()"));
    assert_true(world_server_logged(bank, "planted: pg_backend_pid()"));
    PQfinish(conn);
    world_server_stop(bank); /* only the log since the last start is searched */
    world_server_start(bank);
    assert_nothing_planted_ran();
}

TEST(test_set_up)
{
    run("dba", 0, "sql/setup-postgresql.sql");
    run("dba", 0, "sql/in-doubt-postgresql.sql");
    assert_nothing_planted_ran();
}

static void restart_agents(void)
{
    for (int i = 0; i < 2; i++) {
        world_process_kill(kit.agent[i]);
        world_process_start_ready(kit.agent[i], NULL);
    }
    kit_await_agents(&kit);
}

/* Kills a client at `point`, so that the agents must finish its transaction. */
static void leave_behind(enum kit_mode mode, const char *point)
{
    static struct kit_account account;
    struct world_process *client;
    char env[96];

    account.n = 0;
    snprintf(env, sizeof env, "ASSENT_CRASH=%s:3=kill", point);
    client = kit_start_transfers(&kit, mode, 4, env);
    kit_hear(client, &account, KIT_SETTLE_MS);
    kit_await_crash(client, point);
    kit_assert_results(&kit, &account);
}

TEST(test_agents)
{
    static const char sql[] = "INSERT INTO marks VALUES (1)";
    tx_client *client;
    struct tx_error e;
    txn *t;

    look_into_public_first("assent_agent");
    restart_agents();
    leave_behind(KIT_DIRECT, "client.all_prepared");
    leave_behind(KIT_DIRECT, "client.decided");
    leave_behind(KIT_PARALLEL, "client.stage_sent");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "bank_a");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), 0, "ok");
    client = kit_client(&kit);
    for (int banks = 1; banks <= 2; banks++) { /* commits in one phase, then in two */
        t = kit_begin(client);
        for (int i = 0; i < banks; i++) {
            if (txn_exec(t, world_server_name(kit.bank[i]), sql, 0, NULL, NULL, &e) != TX_OK)
                fail_msg("%s", e.msg);
        }
        kit_commit(t, TXN_COMPLETED);
    }
    tx_client_close(client);
    assert_nothing_planted_ran();
}

TEST(test_direct_branches)
{
    tx_client *client = kit_client(&kit);
    PGconn *conn[2];
    txn *t;

    look_into_public_first("app");
    kit_connect_both(&kit, conn);
    for (int i = 0; i < 6; i++) {
        t = kit_begin(client);
        for (int bank = 0; bank < 1 + i % 2; bank++) {
            kit_enlist(t, world_server_name(kit.bank[bank]), conn[bank]);
            kit_exec(conn[bank], "INSERT INTO marks VALUES (1)");
        }
        kit_commit(t, i < 3 ? TXN_COMPLETED : TXN_DECISION_LOGGED);
    }
    kit_disconnect_both(conn);
    tx_client_close(client);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_nothing_planted_ran();
}
