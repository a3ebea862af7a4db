/* test_metadata_locks: an ALTER TABLE waits for a transaction, and other statements wait behind it. The views
 * show these waits, and a cycle through them ends. */
#include "tests/lib/kits/deadlock_kit.h"
#include "tests/lib/test.h"

enum { PLAYERS = 4 };

#define ALTER "ALTER TABLE accounts COMMENT 'migrated'"

static struct player players[PLAYERS];

FIXTURE(open_group)
{
    assert_int_equal(mysql_library_init(0, NULL, NULL), 0);
    memcpy(banks, kit.bank, sizeof kit.bank);
    world_sql(banks[MARIA_B], "CREATE TABLE bank.rates (id INT PRIMARY KEY)");
}

FIXTURE(tear_down)
{
    players_close(players, PLAYERS, kit.world);
}

KIT(.nodes = 1, .mariadb = true, .coordinator_flags = WORLD_ARGS("--deadlock_timeout", "200ms"),
    .no_reset = true,
    .settings = WORLD_ARGS("performance-schema=on",
                           "performance-schema-instrument=wait/lock/metadata/sql/mdl=on"));
SUITE(.open = open_group, .tear_down = tear_down);

static bool has_waiters(void *n)
{
    return world_sql_number(banks[MARIA_B], "SELECT COUNT(*) FROM information_schema.PROCESSLIST"
                                            " WHERE STATE = 'Waiting for table metadata lock'") == *(int *)n;
}

/* Starts a statement, which becomes the n-th that waits. */
static MYSQL *start_waiter(const char *sql, int n)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(banks[MARIA_B]));

    assert_int_equal(mysql_send_query(my, sql, strlen(sql)), 0);
    assert_true(world_wait(KIT_SETTLE_MS, has_waiters, &n));
    return my;
}

static void end_waiter(MYSQL *my, bool succeeds)
{
    assert_int_equal(mysql_read_query_result(my) == 0, succeeds);
    mysql_free_result(mysql_store_result(my));
    mysql_close(my);
}

static bool has_prepared(void *n)
{
    return world_prepared_count(banks[MARIA_B]) == *(int *)n;
}

/* The player keeps a branch open in PostgreSQL. Its other one runs `sql`, and becomes the n-th prepared one. */
static void prepare_after(struct player *p, int n, const char *sql)
{
    player_take(p, PG_A, n);
    p->remote = 1U << MARIA_B;
    assert_int_equal(player_run(p, MARIA_B, sql), TX_OK);
    p->is_last = true;
    assert_int_equal(player_add(p, MARIA_B, n, 1), TX_OK);
    assert_true(world_wait(KIT_SETTLE_MS, has_prepared, &n));
}

/* Player 0 waits for player 1 in PostgreSQL. Player 1 waits behind the migration, which waits for player 0. */
static void close_cycle(void)
{
    MYSQL *migration = start_waiter(ALTER, 1);

    player_take(&players[1], PG_A, 2);
    player_give(&players[0], PG_A, 2);
    player_give(&players[1], MARIA_B, 2);
    assert_ptr_equal(players_await(players, 2), &players[1]);
    end_waiter(migration, true);
}

TEST(test_a_cycle_through_a_migration_ends)
{
    for (unsigned remote = 0; remote < 2; remote++) {
        players[0].remote = players[1].remote = remote << MARIA_B;
        player_take(&players[0], MARIA_B, 1);
        close_cycle();
    }
}

TEST(test_a_cycle_through_a_prepared_branch_ends)
{
    prepare_after(&players[0], 1, "SELECT 1");
    close_cycle();
}

/* Only the second branch has read the table. In MySQL, one session may have prepared both. */
TEST(test_show_and_doctor_list_the_queue)
{
    MYSQL *migration, *reader;
    struct world_output o;
    char advice[64];

    prepare_after(&players[0], 1, "SELECT 1");
    prepare_after(&players[1], 2, "SELECT * FROM rates");
    migration = start_waiter("ALTER TABLE rates COMMENT 'migrated'", 1);
    reader = start_waiter("SELECT 'behind' FROM rates", 2);
    for (const char *const *text = WORLD_ARGS("ALTER TABLE rates", "'behind'", "`bank`.`rates`"); *text != NULL;
         text++)
        kit_await_admin(&kit, WORLD_ARGS("show", players[1].id), 0, *text);
    o = world_admin(kit.world, WORLD_ARGS("show", players[0].id));
    assert_null(strstr(o.text, "rates"));
    world_output_release(&o);

    snprintf(advice, sizeof advice, "KILL QUERY %lu", mysql_thread_id(migration));
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), 0, advice);
    world_sql(banks[MARIA_B], "%s", advice);
    end_waiter(migration, false);
    end_waiter(reader, true);
    for (int i = 0; i < 2; i++)
        kit_commit(players[i].t, TXN_COMPLETED);
}
