/* test_mysql_views: what the agent reads from MySQL about locks, and what it says if it cannot. */
#include "tests/lib/kits/deadlock_kit.h"
#include "tests/lib/test.h"
#include "tests/lib/world/world_internal.h"

enum { PLAYERS = 4 };

#define AGENT "assent_agent@'127.0.0.1'"
#define ROW(n) "UPDATE accounts SET balance = balance + 1 WHERE id = " #n

static struct player players[PLAYERS];

FIXTURE(open_group)
{
    assert_int_equal(mysql_library_init(0, NULL, NULL), 0);
    memcpy(banks, kit.bank, sizeof kit.bank);
}

FIXTURE(tear_down)
{
    players_close(players, PLAYERS, kit.world);
}

static MYSQL *connect_and_run(const char *const *statements)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(banks[MARIA_B]));

    assert_non_null(my);
    for (; *statements != NULL; statements++)
        assert_int_equal(mysql_query(my, *statements), 0);
    return my;
}

static bool has_waiters(void *counts)
{
    const int *n = counts;

    return world_sql_number(banks[PG_A], "SELECT count(*) FROM pg_locks WHERE NOT granted") == n[PG_A] &&
           world_sql_number(banks[MARIA_B], "SELECT COUNT(DISTINCT REQUESTING_ENGINE_TRANSACTION_ID)"
                                            " FROM performance_schema.data_lock_waits") == n[MARIA_B];
}

static void await_waiters(int in_postgresql, int in_mysql)
{
    assert_true(world_wait(KIT_SETTLE_MS, has_waiters, (int[]){in_postgresql, in_mysql}));
}

/* The last two players deadlock. When that is over, the detector has also judged all earlier waits. */
static void await_detection(void)
{
    player_take(&players[2], PG_A, 8);
    player_take(&players[3], MARIA_B, 8);
    player_give(&players[2], MARIA_B, 8);
    player_give(&players[3], PG_A, 8);
    players_await(&players[2], 2);
}

KIT(.nodes = 1, .dialect = &dialect_mysql, .coordinator_flags = WORLD_ARGS("--deadlock_timeout", "200ms"),
    .no_reset = true);
SUITE(.open = open_group, .tear_down = tear_down);

/* Player 0 waits for a prepared branch. That branch's former session is in player 1, which waits for player 0.
 */
TEST(test_a_former_session_closes_no_cycle)
{
    players[1].my = connect_and_run(WORLD_ARGS("XA START 'x'", ROW(1), "XA END 'x'", "XA PREPARE 'x'"));
    player_take(&players[0], PG_A, 1);
    player_take(&players[1], MARIA_B, 2);
    player_give(&players[0], MARIA_B, 1);
    player_give(&players[1], PG_A, 1);
    await_waiters(1, 1);
    await_detection();
    world_sql(banks[MARIA_B], "XA ROLLBACK 'x'");
    for (int i = 0; i < 2; i++)
        pthread_join(players[i].thread, NULL);
    assert_int_equal(players[0].rc, TX_OK);
    assert_int_equal(players[1].rc, TX_OK);
}

/* The player keeps a branch open in PostgreSQL, and has one prepared in MySQL. */
static void prepare_row(struct player *p, int row)
{
    player_take(p, PG_A, row);
    p->remote = 1U << MARIA_B;
    assert_int_equal(player_add(p, MARIA_B, row, 1), TX_OK);
    p->is_last = true;
    assert_int_equal(player_add(p, MARIA_B, row, 0), TX_OK);
}

static bool has_two_prepared(void *bank)
{
    return world_prepared_count(bank) == 2;
}

static void prepare_two_rows(void)
{
    prepare_row(&players[0], 1);
    prepare_row(&players[1], 2);
    assert_true(world_wait(KIT_SETTLE_MS, has_two_prepared, banks[MARIA_B]));
}

/* Player 2 waits for the prepared branch of player 1, and both player 0 and player 1 wait for player 2. */
TEST(test_a_cycle_leads_through_the_right_branch)
{
    prepare_two_rows();
    player_take(&players[2], PG_A, 3);
    assert_int_equal(player_add(&players[2], PG_A, 4, 0), TX_OK);
    player_give(&players[2], MARIA_B, 2);
    player_give(&players[0], PG_A, 3);
    player_give(&players[1], PG_A, 4);
    players_await(&players[1], 2);
    pthread_join(players[0].thread, NULL);
    assert_int_equal(players[0].rc, TX_OK);
}

static MYSQL *start_waiter(const char *sql)
{
    MYSQL *my = connect_and_run(WORLD_ARGS("BEGIN"));

    assert_int_equal(mysql_send_query(my, sql, strlen(sql)), 0);
    return my;
}

static bool has_metadata_waiters(void *n)
{
    return world_sql_number(banks[MARIA_B], "SELECT COUNT(*) FROM performance_schema.metadata_locks"
                                            " WHERE LOCK_STATUS = 'PENDING'") == *(int *)n;
}

/* Player 1 waits behind a migration, which waits for a prepared branch. That branch's former session is in
 * player 0, which waits for player 1. */
TEST(test_a_former_sessions_metadata_lock_closes_no_cycle)
{
    const char *insert = "INSERT INTO rates VALUES (2)";
    MYSQL *migration;

    world_sql(banks[MARIA_B], "CREATE TABLE bank.rates (id INT PRIMARY KEY)");
    players[0].my = connect_and_run(
        WORLD_ARGS("XA START 'x'", "INSERT INTO rates VALUES (1)", "XA END 'x'", "XA PREPARE 'x'"));
    migration = start_waiter("ALTER TABLE rates COMMENT 'migrated'");
    player_take(&players[0], PG_A, 2);
    assert_int_equal(player_enlist(&players[0], MARIA_B), TX_OK);
    player_take(&players[1], PG_A, 1);
    assert_int_equal(player_enlist(&players[1], MARIA_B), TX_OK);
    assert_true(world_wait(KIT_SETTLE_MS, has_metadata_waiters, &(int){1}));
    assert_int_equal(mysql_send_query(players[1].my, insert, strlen(insert)), 0);
    assert_true(world_wait(KIT_SETTLE_MS, has_metadata_waiters, &(int){2}));
    player_give(&players[0], PG_A, 1);
    await_waiters(1, 0);
    await_detection();
    world_sql(banks[MARIA_B], "XA ROLLBACK 'x'");
    assert_int_equal(mysql_read_query_result(players[1].my), 0);
    kit_commit(players[1].t, TXN_COMPLETED);
    assert_int_equal(mysql_read_query_result(migration), 0);
    mysql_close(migration);
    pthread_join(players[0].thread, NULL);
    assert_int_equal(players[0].rc, TX_OK);
}

TEST(test_show_lists_only_the_branchs_own_waiters)
{
    MYSQL *waiters[2];

    prepare_two_rows();
    waiters[0] = start_waiter(ROW(1) " /* first */");
    waiters[1] = start_waiter(ROW(2) " /* second */");
    await_waiters(0, 2);
    for (int i = 0; i < 2; i++) {
        const char *const *show = WORLD_ARGS("show", players[i].id);
        struct world_output o;

        kit_await_admin(&kit, show, 0, i == 0 ? "first" : "second");
        kit_await_admin(&kit, show, 0, "`bank`.`accounts`");
        o = world_admin(kit.world, show);
        assert_null(strstr(o.text, i == 0 ? "second" : "first"));
        assert_null(strstr(o.text, "another branch"));
        world_output_release(&o);
    }
    for (int i = 0; i < 2; i++) {
        txn_free(players[i].t);
        assert_int_equal(mysql_read_query_result(waiters[i]), 0);
        mysql_close(waiters[i]);
    }
}

/* What is missing */

static void restart_agent(void)
{
    world_process_stop(kit.agent[MARIA_B]);
    world_process_start_ready(kit.agent[MARIA_B], NULL);
}

static void await_test(int code, const char *text)
{
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank_b", "--json"), code, text);
}

/* Commits work without the lock tables, and everything that needs them names the remedy. */
static void assert_blind(const char *remedy)
{
    await_test(0, remedy);
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), 0, remedy);
    prepare_two_rows();
    kit_await_admin(&kit, WORLD_ARGS("show", players[0].id, "--json"), 0, remedy);
    world_process_await(kit.agent[MARIA_B], remedy, KIT_SETTLE_MS);
    for (int i = 0; i < 2; i++)
        kit_commit(players[i].t, TXN_COMPLETED);
}

TEST(test_a_missing_grant_is_named)
{
    world_sql(banks[MARIA_B], "REVOKE SELECT ON performance_schema.data_lock_waits FROM " AGENT);
    assert_blind("run sql/setup-mysql.sql again");
    world_sql(banks[MARIA_B], "GRANT SELECT ON performance_schema.data_lock_waits TO " AGENT);
}

/* The set-up script of earlier releases did not grant this. */
TEST(test_deadlocks_end_without_the_metadata_locks)
{
    world_sql(banks[MARIA_B], "REVOKE SELECT ON performance_schema.metadata_locks FROM " AGENT);
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), 0, "grants SELECT on metadata_locks");
    await_detection();
    world_sql(banks[MARIA_B], "GRANT SELECT ON performance_schema.metadata_locks TO " AGENT);
}

TEST(test_privileges_may_come_from_a_role)
{
    struct world_output o;

    await_test(0, "MySQL ");
    world_sql(banks[MARIA_B], "REVOKE CONNECTION_ADMIN ON *.* FROM " AGENT);
    restart_agent();
    await_test(0, "GRANT CONNECTION_ADMIN");
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), 0, "GRANT CONNECTION_ADMIN");
    world_sql(banks[MARIA_B], "CREATE ROLE agents; GRANT XA_RECOVER_ADMIN, CONNECTION_ADMIN ON *.* TO agents;"
                              "GRANT agents TO " AGENT "; REVOKE XA_RECOVER_ADMIN ON *.* FROM " AGENT);
    restart_agent();
    await_test(3, "GRANT XA_RECOVER_ADMIN");
    await_test(3, "SET DEFAULT ROLE");
    world_sql(banks[MARIA_B], "SET DEFAULT ROLE agents TO " AGENT);
    await_test(0, "done with an empty branch");
    o = world_admin(kit.world, WORLD_ARGS("doctor", "--json"));
    assert_null(strstr(o.text, "GRANT"));
    world_output_release(&o);
}

static void assert_no_advice_to_start(void)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("doctor", "--json"));

    assert_null(strstr(o.text, "start the server"));
    assert_null(strstr(o.text, "the server runs"));
    world_output_release(&o);
}

/* Open sessions keep the old setting, so the resource goes down only when the last one is gone. */
TEST(test_detaching_must_be_on)
{
    world_sql(banks[MARIA_B], "SET GLOBAL xa_detach_on_prepare = OFF");
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), 3, "xa_detach_on_prepare");
    await_test(3, "SET PERSIST xa_detach_on_prepare = ON");
    assert_no_advice_to_start();
    restart_agent();
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), 3, "cannot reach it: xa_detach_on_prepare");
    assert_no_advice_to_start();
    world_sql(banks[MARIA_B], "SET GLOBAL xa_detach_on_prepare = ON");
    await_test(0, "done with an empty branch");
}

TEST(test_performance_schema_off_is_named)
{
    struct world_server *s = banks[MARIA_B];

    world_server_stop(s);
    s->engine->define_process(s,
                              &(struct world_server_options){.settings = WORLD_ARGS("performance-schema=off")});
    world_server_start(s);
    restart_agent();
    assert_blind("set performance_schema = ON");
}
