/* test_lock_waits: what the agents read about lock waits is true and complete, whatever the servers' caches,
 * session numbers, parallel workers and encodings do. */
#include <dlfcn.h>
#include <stdatomic.h>

#include "tests/lib/kits/deadlock_kit.h"
#include "tests/lib/test.h"

enum {
    PLAYERS = 2,
    REMOTE = 7,
    LOOKS_MS = 1200, /* time for several rounds of detection, in tests that expect no victim */
};

#define ROW_1 "UPDATE accounts SET balance = balance + 1 WHERE id = 1"

/* Databases in bank_a's server, each a resource. `stored` is a text in that encoding. */
static const struct encoding {
    const char *name, *stored, *shown;
} encodings[] = {
    {"sql_ascii", "caf\xc3\xa9 \xff", "caf\xc3\xa9 ?"},
    {"latin1", "caf\xe9 x", "caf? x"},
    {"win1252", "\x80 \x81 x", "? ? x"},
    {"euc_jp", "\xc6\xfc \xa9\xa1 x", "?? ?? x"},
};

enum { ENCODINGS = sizeof encodings / sizeof *encodings };

static struct player players[PLAYERS];

static PGconn *connect_to(const char *database)
{
    char text[WORLD_PATH_SIZE], conninfo[2 * WORLD_PATH_SIZE];
    PGconn *conn;

    snprintf(conninfo, sizeof conninfo, "%s dbname=%s client_encoding=%s",
             world_server_conninfo(banks[PG_A], "app", text), database, database);
    conn = PQconnectdb(conninfo);
    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    return conn;
}

static void create_database(const char *name, char flag[2 * WORLD_PATH_SIZE])
{
    char text[WORLD_PATH_SIZE];
    struct world_output o;
    PGconn *conn;

    world_sql(banks[PG_A], "CREATE DATABASE %s OWNER app ENCODING %s LOCALE 'C' TEMPLATE template0", name,
              name);
    snprintf(flag, 2 * WORLD_PATH_SIZE, "%s dbname=%s", world_server_conninfo(banks[PG_A], "postgres", text),
             name);
    o = world_psql(kit.world, flag, "sql/setup-postgresql.sql", WORLD_ARGS("applications=app"));
    assert_int_equal(o.code, 0);
    world_output_release(&o);
    conn = connect_to(name);
    kit_exec(conn, "CREATE TABLE accounts AS SELECT 1 AS id, 0 AS balance");
    PQfinish(conn);
    snprintf(flag, 2 * WORLD_PATH_SIZE, "--resource.%s=postgresql %s dbname=%s", name,
             world_server_conninfo(banks[PG_A], "assent_agent", text), name);
}

static bool resources_are_up(void *arg)
{
    (void)arg;
    return world_resources_up(kit.world, NULL) == 2 + ENCODINGS;
}

FIXTURE(open_group)
{
    char flags[ENCODINGS][2 * WORLD_PATH_SIZE];
    const char *args[ENCODINGS + 1] = {NULL};

    assert_int_equal(mysql_library_init(0, NULL, NULL), 0);
    memcpy(banks, kit.bank, sizeof kit.bank);
    world_sql(banks[PG_A],
              "ALTER ROLE ALL SET lock_timeout = '20s'; SET ROLE app;"
              "CREATE TABLE rates AS SELECT 1 AS rate;"
              "CREATE FUNCTION rate(pause float) RETURNS int LANGUAGE plpgsql PARALLEL SAFE AS"
              " 'DECLARE r int := (SELECT rate FROM rates); BEGIN PERFORM pg_sleep(pause); RETURN r; END'");
    for (int i = 0; i < ENCODINGS; i++) {
        create_database(encodings[i].name, flags[i]);
        args[i] = flags[i];
    }
    world_process_start_ready(world_agent_new(kit.world, "agent_e", NULL, 0, args), NULL);
    assert_true(world_wait(KIT_SETTLE_MS, resources_are_up, NULL));
}

FIXTURE(tear_down)
{
    players_close(players, PLAYERS, kit.world);
}

/* The count for MariaDB comes from a status variable, because reading InnoDB's tables would affect them. */
static long long waiting_in(int bank)
{
    if (bank != MARIA_B)
        return world_sql_number(banks[bank], "SELECT count(*) FROM pg_locks WHERE NOT granted");
    return world_sql_number(
        banks[bank], "SELECT VARIABLE_VALUE FROM %s WHERE VARIABLE_NAME = 'INNODB_ROW_LOCK_CURRENT_WAITS'",
        world_dialect()->global_status);
}

static bool has_waiters(void *arg)
{
    const int *bank_and_count = arg;

    return waiting_in(bank_and_count[0]) >= bank_and_count[1];
}

static void await_waiters(int bank, int count)
{
    assert_true(world_wait(KIT_SETTLE_MS, has_waiters, (int[]){bank, count}));
}

/* Gives the detector time to choose among the first two players, once the younger one is reported. */
static void let_it_look(const struct player *younger)
{
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, younger->id);
    world_sleep_ms(LOOKS_MS);
}

static void expect_no_victim(void)
{
    for (int i = 0; i < 2; i++)
        pthread_join(players[i].thread, NULL);
    assert_int_equal(players[0].rc, TX_OK);
    assert_int_equal(players[1].rc, TX_OK);
}

/* Ends player 1, whose statement has returned `rc`. Of two transactions of about the same age, either may be
 * the victim. */
static void expect_one_victim(int rc)
{
    txn_free(players[1].t);
    pthread_join(players[0].thread, NULL);
    assert_int_equal(rc == TX_OK ? players[0].rc : rc, TX_EDEADLOCK);
    assert_true(rc == TX_OK || players[0].rc == TX_OK);
}

static MYSQL *connect_mariadb(struct world_server *server)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(server));

    assert_non_null(my);
    return my;
}

static MYSQL *hold_row_1(struct world_server *server)
{
    MYSQL *my = connect_mariadb(server);

    assert_int_equal(mysql_query(my, "BEGIN"), 0);
    assert_int_equal(mysql_query(my, ROW_1), 0);
    return my;
}

/* Stale tables */

static atomic_int monitor_reads; /* negative: the monitor must stop */

static void *monitor(void *my)
{
    while (monitor_reads >= 0 && mysql_query(my, "SELECT COUNT(*) FROM information_schema.INNODB_TRX") == 0) {
        mysql_free_result(mysql_store_result(my));
        monitor_reads++;
        world_sleep_ms(5);
    }
    mysql_close(my);
    return NULL;
}

static bool monitor_has_read(void *arg)
{
    (void)arg;
    return monitor_reads > 1;
}

static pthread_t start_monitor(void)
{
    pthread_t thread;

    world_sql(banks[MARIA_B], "GRANT PROCESS ON *.* TO app@'127.0.0.1'");
    monitor_reads = 0;
    assert_int_equal(pthread_create(&thread, NULL, monitor, connect_mariadb(banks[MARIA_B])), 0);
    assert_true(world_wait(KIT_SETTLE_MS, monitor_has_read, NULL));
    return thread;
}

static void stop_monitor(pthread_t thread)
{
    monitor_reads = -1000;
    pthread_join(thread, NULL);
}

/* The tables still say that the waiter waits for the first holder, whose session is in the next transaction. */
static void play_with_stale_tables(unsigned remote)
{
    struct player *waiter = &players[0], *pooled = &players[1];
    MYSQL *heir = connect_mariadb(banks[MARIA_B]);
    pthread_t thread;

    waiter->remote = pooled->remote = remote;
    player_take(pooled, MARIA_B, 1);
    assert_int_equal(mysql_query(heir, "BEGIN"), 0);
    assert_int_equal(mysql_send_query(heir, ROW_1, sizeof ROW_1 - 1), 0);
    await_waiters(MARIA_B, 1);
    player_take(waiter, PG_A, 1);
    player_give(waiter, MARIA_B, 1);
    await_waiters(MARIA_B, 2);
    let_it_look(waiter);
    thread = start_monitor();
    kit_commit(pooled->t, TXN_COMPLETED);
    assert_int_equal(mysql_read_query_result(heir), 0);
    player_take(pooled, MARIA_B, 2);
    player_give(pooled, PG_A, 1);
    let_it_look(pooled);
    stop_monitor(thread);
    mysql_close(heir);
    expect_no_victim();
}

KIT(.mariadb = true, .coordinator_flags = WORLD_ARGS("--deadlock_timeout", "200ms"),
    .settings = WORLD_ARGS("innodb-lock-wait-timeout=20"), .no_reset = true);
SUITE(.open = open_group, .tear_down = tear_down);

TEST(test_stale_tables_make_no_victim)
{
    play_with_stale_tables(0);
    play_with_stale_tables(REMOTE);
}

/* Session numbers */

/* Player 0 waits for an outsider, and player 1 for player 0. Player 1 has reported the outsider's number. */
static void play_against_an_outsider(MYSQL *outsider)
{
    player_take(&players[0], PG_A, 1);
    player_give(&players[0], MARIA_B, 1);
    player_give(&players[1], PG_A, 1);
    await_waiters(MARIA_B, 1);
    await_waiters(PG_A, 1);
    let_it_look(&players[0]);
    mysql_close(outsider);
}

/* Connects until the session's number is at least `number`. */
static MYSQL *connect_from(struct world_server *server, unsigned long number)
{
    MYSQL *my = connect_mariadb(server);

    while (mysql_thread_id(my) < number) {
        mysql_close(my);
        my = connect_mariadb(server);
    }
    return my;
}

/* A proxy greets its clients with numbers of its own. The connector only stores that number. */
TEST(test_a_proxys_number_is_ignored)
{
    MYSQL *outsider = hold_row_1(banks[MARIA_B]);

    players[1].my = connect_mariadb(banks[MARIA_B]);
    players[1].my->thread_id = mysql_thread_id(outsider);
    player_take(&players[1], MARIA_B, 2);
    play_against_an_outsider(outsider);
    expect_no_victim();

    player_take(&players[0], MARIA_B, 1);
    player_take(&players[1], PG_A, 1);
    player_give(&players[0], PG_A, 1);
    player_give(&players[1], MARIA_B, 1);
    players_await(players, 2);
}

/* A standby on another machine may use a pid of the primary. On one machine, only libpq can be made to say so.
 */
static const PGconn *_Atomic renumbered;
static int renumbered_pid;

int PQbackendPID(const PGconn *conn)
{
    union {
        void *symbol;
        int (*function)(const PGconn *);
    } real = {dlsym(RTLD_NEXT, "PQbackendPID")};

    return conn == renumbered ? renumbered_pid : real.function(conn);
}

/* Player 0 waits for an outsider on the primary. Player 1 reads on the standby, and waits for player 0. */
static void read_on_standby(struct world_server *standby, bool in_block)
{
    PGconn *outsider = kit_connect(&kit, PG_A), *reader = world_server_connect(standby, "app");

    kit_exec(outsider, "BEGIN; " ROW_1);
    renumbered_pid = PQbackendPID(outsider);
    renumbered = players[1].pg[PG_A] = reader;
    if (in_block)
        kit_exec(reader, "BEGIN");
    player_begin(&players[1]);
    assert_int_equal(player_run(&players[1], PG_A, "TABLE rates"), TX_OK);
    player_take(&players[0], MARIA_B, 1);
    player_give(&players[0], PG_A, 1);
    player_give(&players[1], MARIA_B, 1);
    await_waiters(PG_A, 1);
    await_waiters(MARIA_B, 1);
    let_it_look(&players[0]);
    PQfinish(outsider);
    expect_no_victim();
    renumbered = NULL;
    player_close(&players[1]);
}

TEST(test_a_standbys_pid_makes_no_victim)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", banks[PG_A], false);

    read_on_standby(standby, false);
    /* Older servers do not tell libpq that they are a standby. */
    if (world_sql_number(standby, "SHOW server_version_num") >= 140000)
        read_on_standby(standby, true);
}

TEST(test_enlisting_leaves_the_isolation_level_open)
{
    for (int in_block = 0; in_block < 2; in_block++) {
        struct player *p = &players[in_block];

        p->pg[PG_A] = kit_connect(&kit, PG_A);
        if (in_block)
            kit_exec(p->pg[PG_A], "BEGIN");
        player_begin(p);
        assert_int_equal(player_run(p, PG_A, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), TX_OK);
        kit_commit(p->t, TXN_COMPLETED);
    }
}

/* Parallel workers */

static void begin_parallel(struct player *p)
{
    player_begin(p);
    assert_int_equal(player_run(p, PG_A,
                                "SELECT set_config('parallel_setup_cost', '0', true),"
                                " set_config('parallel_tuple_cost', '0', true),"
                                " set_config('min_parallel_table_scan_size', '0', true),"
                                " set_config('parallel_leader_participation', 'off', true)"),
                     TX_OK);
}

TEST(test_a_worker_waits)
{
    for (unsigned remote = 0; remote <= REMOTE; remote += REMOTE) {
        players[0].remote = players[1].remote = remote;
        player_begin(&players[0]);
        assert_int_equal(player_run(&players[0], PG_A, "LOCK TABLE rates"), TX_OK);
        begin_parallel(&players[1]);
        assert_int_equal(player_add(&players[1], MARIA_B, 1, 0), TX_OK);
        player_give(&players[0], MARIA_B, 1);
        expect_one_victim(player_run(&players[1], PG_A, "SELECT sum(rate(0)) FROM accounts"));
    }
}

static void *read_rates_and_wait(void *arg)
{
    static const struct txn_statement both[] = {
        {.resource = "bank_a", .text = "SELECT sum(rate(2)) FROM accounts WHERE id + 0 = 1"},
        {.resource = "bank_b", .text = ROW_1}};
    struct player *p = arg;

    p->rc = txn_exec_all(p->t, both, 2, 0, &p->error);
    txn_free(p->t);
    return NULL;
}

static bool a_worker_sleeps(void *bank)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_stat_activity"
                                  " WHERE wait_event = 'PgSleep' AND backend_type = 'parallel worker'") > 0;
}

/* Player 1 runs a slow parallel query, and waits for player 0 in the other bank at the same time. */
static int lock_rates_against_a_worker(bool session_has_the_lock)
{
    int rc;

    players[1].remote = REMOTE;
    player_take(&players[0], MARIA_B, 1);
    begin_parallel(&players[1]);
    if (session_has_the_lock)
        assert_int_equal(player_run(&players[1], PG_A, "TABLE rates"), TX_OK);
    assert_int_equal(pthread_create(&players[1].thread, NULL, read_rates_and_wait, &players[1]), 0);
    assert_true(world_wait(KIT_SETTLE_MS, a_worker_sleeps, banks[PG_A]));
    rc = player_run(&players[0], PG_A, "LOCK TABLE rates");
    txn_free(players[0].t);
    pthread_join(players[1].thread, NULL);
    return rc != TX_OK ? rc : players[1].rc;
}

TEST(test_a_workers_lock_ends_with_its_statement)
{
    assert_int_equal(lock_rates_against_a_worker(false), TX_OK);
    assert_int_equal(lock_rates_against_a_worker(true), TX_EDEADLOCK);
}

/* Texts */

static bool has_prepared(void *arg)
{
    return world_sql_number(banks[PG_A], "SELECT count(*) FROM pg_prepared_xacts WHERE gid LIKE '%%%s%%'",
                            (const char *)arg) > 0;
}

/* Player 0 gets a prepared branch that holds row 1 of the resource, and another branch in bank `other`. */
static void prepare_row_1(const char *resource, int other)
{
    const struct txn_statement s = {.resource = resource, .text = ROW_1};

    player_take(&players[0], other, 3);
    assert_int_equal(txn_exec_all(players[0].t, &s, 1, false, NULL), TX_OK);
    assert_int_equal(txn_exec_all(players[0].t, &s, 1, true, NULL), TX_OK);
}

static void close_a_cycle(const char *resource, int other)
{
    player_take(&players[1], other, 2);
    player_give(&players[0], other, 2);
    expect_one_victim(txn_exec(players[1].t, resource, ROW_1, 0, NULL, NULL, NULL));
}

/* The text repeats far beyond what the server keeps. Both limits cut it at another place for each `shift`. */
static char *long_statement(const char *text, int shift)
{
    size_t size = 0;
    char *sql = NULL;
    FILE *f = open_memstream(&sql, &size);

    fprintf(f, ROW_1 " /*%*s", shift, "");
    for (int i = 0; i < 5000; i++)
        fputs(text, f);
    fputs("*/", f);
    assert_int_equal(fclose(f), 0);
    return sql;
}

static void play_in_encoding(const struct encoding *e)
{
    enum { SHIFTS = 8 };
    PGconn *waiters[SHIFTS];

    prepare_row_1(e->name, MARIA_B);
    for (int i = 0; i < SHIFTS; i++) {
        char *sql = long_statement(e->stored, i);

        waiters[i] = connect_to(e->name);
        assert_true(PQsendQuery(waiters[i], sql));
        free(sql);
    }
    await_waiters(PG_A, SHIFTS);
    kit_await_admin(&kit, WORLD_ARGS("show", players[0].id), 0, e->shown);
    close_a_cycle(e->name, MARIA_B);
    for (int i = 0; i < SHIFTS; i++) {
        PQclear(PQgetResult(waiters[i]));
        PQfinish(waiters[i]);
    }
}

/* Another program has prepared a transaction whose name is invalid in all other databases. */
TEST(test_texts_in_postgresql)
{
    PGconn *other = connect_to("latin1");

    kit_exec(other, "BEGIN; PREPARE TRANSACTION 'assent\xf0'");
    for (int i = 0; i < ENCODINGS; i++)
        play_in_encoding(&encodings[i]);
    kit_exec(other, "ROLLBACK PREPARED 'assent\xf0'");
    PQfinish(other);
}

static bool is_gone(void *part)
{
    return !has_prepared(part);
}

/* It is as long as a group's prefix, and ends inside a character if it is read as UTF-8. */
#define OTHER_GID "'a program with its own \xf0'"

/* Leaves a prepared branch of a client that has gone, and returns whether the agent rolls it back. */
static bool recovers_in(PGconn *own)
{
    char sql[2 * KIT_ID_SIZE];

    player_begin(players);
    txn_free(players->t);
    snprintf(sql, sizeof sql, "BEGIN; PREPARE TRANSACTION 'assent-%s-1'", players->id);
    tx_client_close(players->client);
    players->client = NULL;
    kit_exec(own, sql);
    return world_wait(KIT_SETTLE_MS, is_gone, players->id);
}

TEST(test_texts_in_mariadb)
{
    static const char binary[] = ROW_1 " AND _binary'\xff\xfe\xed\xa0\x80\0\x01\xf0\x9f\x98\x80\xc3 ' <> ''";
    static const char *const charsets[] = {"utf8mb4", "binary", "latin1", "ujis"};
    enum { CHARSETS = sizeof charsets / sizeof *charsets };
    char *sql = long_statement("\xf0\x9f\x98\x80\xc3\xa9\x01", 0);
    MYSQL *waiters[2 * CHARSETS];

    prepare_row_1("bank_b", PG_A);
    for (int i = 0; i < 2 * CHARSETS; i++) {
        waiters[i] = connect_mariadb(banks[MARIA_B]);
        assert_int_equal(mysql_set_character_set(waiters[i], charsets[i / 2]), 0);
        assert_int_equal(i % 2 == 0 ? mysql_send_query(waiters[i], binary, sizeof binary - 1)
                                    : mysql_send_query(waiters[i], sql, strlen(sql)),
                         0);
    }
    free(sql);
    await_waiters(MARIA_B, 2 * CHARSETS);
    kit_await_admin(&kit, WORLD_ARGS("show", players[0].id), 0, "_binary");
    close_a_cycle("bank_b", PG_A);
    for (int i = 0; i < 2 * CHARSETS; i++) {
        assert_int_equal(mysql_read_query_result(waiters[i]), 0);
        mysql_close(waiters[i]);
    }
}

TEST(test_recovery_beside_a_gid_in_another_encoding)
{
    PGconn *other = connect_to("latin1"), *own = kit_connect(&kit, PG_A);
    bool is_recovered;

    kit_exec(other, "BEGIN; PREPARE TRANSACTION " OTHER_GID);
    is_recovered = recovers_in(own);
    kit_exec(other, "ROLLBACK PREPARED " OTHER_GID);
    PQfinish(other);
    PQfinish(own);
    assert_true(is_recovered);
}

/* One gid begins like those of this group, and one like those of another. */
TEST(test_recovery_beside_gids_that_are_no_utf8)
{
    PGconn *conn = connect_to("sql_ascii"), *own = kit_connect(&kit, PG_A);
    char sql[2 * KIT_ID_SIZE];
    struct world_output o;
    bool is_recovered;

    player_begin(players);
    txn_free(players->t);
    snprintf(sql, sizeof sql, "BEGIN; PREPARE TRANSACTION 'assent-%.16s-\xff'", players->id);
    kit_exec(conn, sql);
    kit_exec(conn, "BEGIN; PREPARE TRANSACTION 'assent-other-\xff'");
    is_recovered = recovers_in(conn) && recovers_in(own);
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    snprintf(sql, sizeof sql, "ROLLBACK PREPARED 'assent-%.16s-\xff'", players->id);
    kit_exec(conn, sql);
    kit_exec(conn, "ROLLBACK PREPARED 'assent-other-\xff'");
    PQfinish(conn);
    PQfinish(own);
    assert_true(is_recovered);
    assert_non_null(strstr(o.text, "assent-other-\\377"));
    world_output_release(&o);
}

/* The tables still list a waiter whose statement has ended. */
TEST(test_show_does_not_trust_stale_tables)
{
    static const char wait[] = ROW_1 " /* the waiter */";
    MYSQL *waiter = connect_mariadb(banks[MARIA_B]);
    struct world_output o;
    pthread_t thread;

    prepare_row_1("bank_b", PG_A);
    assert_int_equal(mysql_send_query(waiter, wait, sizeof wait - 1), 0);
    kit_await_admin(&kit, WORLD_ARGS("show", players[0].id), 0, "the waiter");
    thread = start_monitor();
    world_sql(banks[MARIA_B], "KILL QUERY %lu", mysql_thread_id(waiter));
    assert_int_not_equal(mysql_read_query_result(waiter), 0);
    o = world_admin(kit.world, WORLD_ARGS("show", players[0].id));
    kit_await_admin(&kit, WORLD_ARGS("show", players[0].id), 0, "may be out of date");
    stop_monitor(thread);
    txn_free(players[0].t);
    mysql_close(waiter);
    assert_null(strstr(o.text, "the waiter"));
    world_output_release(&o);
}

/* The number is so high that the agent has connected again before it comes up a second time. */
TEST(test_a_number_from_before_a_restart_makes_no_victim)
{
    MYSQL *outsider;

    players[1].my = connect_from(banks[MARIA_B], 200);
    player_begin(&players[1]);
    assert_int_equal(player_enlist(&players[1], MARIA_B), TX_OK);
    do {
        world_server_stop(banks[MARIA_B]);
        world_server_start(banks[MARIA_B]);
        assert_true(world_wait(KIT_SETTLE_MS, resources_are_up, NULL));
        outsider = connect_from(banks[MARIA_B], mysql_thread_id(players[1].my));
        if (mysql_thread_id(outsider) != mysql_thread_id(players[1].my)) {
            mysql_close(outsider);
            outsider = NULL;
        }
    } while (outsider == NULL);
    assert_int_equal(mysql_query(outsider, "BEGIN"), 0);
    assert_int_equal(mysql_query(outsider, ROW_1), 0);
    play_against_an_outsider(outsider);
    pthread_join(players[0].thread, NULL);
    pthread_join(players[1].thread, NULL);
    assert_int_equal(players[0].rc, TX_OK);
    assert_int_equal(players[1].statement_rc, TX_OK);
}
