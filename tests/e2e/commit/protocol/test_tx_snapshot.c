/* test_tx_snapshot: an application reads two banks as of one moment, while others transfer money between them.
 * ASSENT_READS in the environment sets the number of reads under load. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { ALL_MONEY = 2 * KIT_ACCOUNTS * KIT_BALANCE, WRITERS = 5, DEFAULT_READS = 150 };
#define SUM "SELECT sum(balance) FROM accounts"

static tx_client *client;
static tx_snapshot *snapshot;
static PGconn *pg[2];
static MYSQL *my; /* bank_b, if it is a MariaDB server */
static struct world_process *writers[WRITERS];
static unsigned commits;
static struct tx_error e;

static void expect(int rc, int code, const char *text)
{
    if (rc != code || (rc != TX_OK && strstr(e.msg, text) == NULL))
        fail_msg("%s: %s", tx_strerror(rc), rc != TX_OK ? e.msg : text);
}

static int add_bank_b(tx_snapshot *s, const char *resource)
{
    return my != NULL ? tx_snapshot_add_mariadb(s, resource, my, &e)
                      : tx_snapshot_add_pg(s, resource, pg[1], &e);
}

FIXTURE(set_up)
{
    bool is_mariadb = world_server_is_mariadb(kit.bank[1]);

    client = kit_client(&kit);
    pg[0] = kit_connect(&kit, 0);
    pg[1] = is_mariadb ? NULL : kit_connect(&kit, 1);
    my = is_mariadb ? kit_connect_mariadb(world_server_port(kit.bank[1])) : NULL;
    if (is_mariadb)
        assert_int_equal(mysql_query(my, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"), 0);
    expect(tx_snapshot_new(client, &snapshot, &e), TX_OK, "");
    expect(tx_snapshot_add_pg(snapshot, "bank_a", pg[0], &e), TX_OK, "");
    expect(add_bank_b(snapshot, "bank_b"), TX_OK, "");
}

static void kill_writers(void)
{
    for (int i = 0; i < WRITERS && writers[i] != NULL; i++)
        world_process_kill(writers[i]);
    memset(writers, 0, sizeof writers);
}

FIXTURE(tear_down)
{
    kill_writers();
    tx_snapshot_free(snapshot);
    kit_disconnect_both(pg);
    mysql_close(my);
    tx_client_close(client);
}

/* The load */

static void start_writers(void)
{
    static const enum kit_mode modes[WRITERS] = {KIT_DIRECT, KIT_DIRECT, KIT_REMOTE, KIT_LOGGED, KIT_PARALLEL};
    static int row; /* a killed writer may leave its row locked for a while */
    char env[32];

    for (int i = 0; i < WRITERS; i++) {
        snprintf(env, sizeof env, "KIT_ROW=%d", ++row + 1);
        writers[i] = kit_start_transfers(&kit, modes[i], 100000000, env);
    }
    commits = 0;
}

/* A writer stops when nobody reads its reports. */
static void count_commits(void)
{
    char line[WORLD_LINE_SIZE];

    for (int i = 0; i < WRITERS; i++)
        while (world_client_hear(writers[i], line, 0))
            commits += strncmp(line, "told 0 ", 7) == 0;
}

/* Reading */

static long long read_mariadb(void)
{
    MYSQL_RES *rows;
    long long sum;

    assert_int_equal(mysql_query(my, SUM), 0);
    rows = mysql_store_result(my);
    sum = atoll(mysql_fetch_row(rows)[0]);
    mysql_free_result(rows);
    return sum;
}

static long long read_pg(PGconn *conn)
{
    PGresult *rows = PQexec(conn, SUM);
    long long sum;

    assert_int_equal(PQresultStatus(rows), PGRES_TUPLES_OK);
    sum = atoll(PQgetvalue(rows, 0, 0));
    PQclear(rows);
    return sum;
}

static long long read_total(void)
{
    return read_pg(pg[0]) + (my != NULL ? read_mariadb() : read_pg(pg[1]));
}

/* An overloaded machine can exceed the hold's limit, or depose leaders. */
static int open_patiently(void)
{
    int rc = TX_ETIMEOUT;

    for (int i = 0; i < 10 && (rc == TX_ETIMEOUT || rc == TX_EBUSY); i++)
        if ((rc = tx_snapshot_open(snapshot, &e)) != TX_OK)
            print_message("%s\n", e.msg);
    return rc;
}

static long long read_snapshot(void)
{
    long long total;

    expect(open_patiently(), TX_OK, "");
    total = read_total();
    expect(tx_snapshot_close(snapshot, &e), TX_OK, "");
    return total;
}

/* Checks snapshots until there have been `n` reads and `n` commits, so that the reads happen under load. */
static void expect_whole_transfers(unsigned n)
{
    unsigned reads = 0;

    for (commits = 0; reads < n || commits < n;) {
        unsigned before = commits;

        UNTIL (commits > before, KIT_SETTLE_MS) {
            assert_int_equal(read_snapshot(), ALL_MONEY);
            reads++;
            count_commits();
        }
    }
    print_message("%u reads, %u commits meanwhile\n", reads, commits);
}

static void expect_half_a_transfer(long long (*read_banks)(void))
{
    UNTIL (read_banks() != ALL_MONEY, KIT_SETTLE_MS)
        count_commits();
}

/* Tests */

/* Runs `change` in bank_b after the snapshot is open, and then reads the table there. Returns whether the
 * database answered. */
static bool read_after(const char *change, const char *query)
{
    PGresult *rows;
    bool is_read;

    world_sql(kit.bank[1],
              "DROP TABLE IF EXISTS t, u; CREATE TABLE t AS SELECT 1 a; CREATE TABLE u AS SELECT 2 a");
    expect(open_patiently(), TX_OK, "");
    world_sql(kit.bank[1], "%s", change);
    if (my != NULL) {
        if (mysql_query(my, query) == 0)
            mysql_free_result(mysql_store_result(my));
        return mysql_errno(my) == 0;
    }
    rows = PQexec(pg[1], query);
    is_read = PQresultStatus(rows) == PGRES_TUPLES_OK;
    PQclear(rows);
    return is_read;
}

static const char *const flags[] = {"--snapshot_clients=reports,client", NULL};

SUITE(.set_up = set_up, .tear_down = tear_down, .only_if = world_lacks_mysql);
KIT(.coordinator_flags = flags, .nodes = 3);

TEST(it_has_earlier_commits_and_no_later_ones)
{
    long long before = read_pg(pg[0]);

    assert_int_equal(world_process_wait(kit_start_transfers(&kit, KIT_PARALLEL, 3, NULL), KIT_SETTLE_MS), 0);
    expect(open_patiently(), TX_OK, "");
    assert_int_equal(world_process_wait(kit_start_transfers(&kit, KIT_DIRECT, 1, NULL), KIT_SETTLE_MS), 0);
    assert_int_equal(read_pg(pg[0]), before - 3);
    assert_int_equal(read_total(), ALL_MONEY);
    expect(tx_snapshot_close(snapshot, &e), TX_OK, "");
    assert_int_equal(read_pg(pg[0]), before - 4);
}

TEST(it_waits_for_the_branch_of_a_dead_client)
{
    kit_await_crash(kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.decided=kill"),
                    "client.decided");
    expect(open_patiently(), TX_OK, "");
    assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 0);
}

/* The check is skipped while the agent's answer is late. */
static bool refuses_the_wrong_name(void *arg)
{
    tx_snapshot *s;
    int rc;

    (void)arg;
    expect(tx_snapshot_new(client, &s, &e), TX_OK, "");
    rc = add_bank_b(s, "bank_a");
    tx_snapshot_free(s);
    return rc == TX_EINVAL && strstr(e.msg, "another server or database") != NULL;
}

TEST(mistakes_are_named)
{
    tx_snapshot *other;

    assert_true(world_wait(KIT_SETTLE_MS, refuses_the_wrong_name, NULL));
    expect(tx_snapshot_new(client, &other, &e), TX_OK, "");
    expect(tx_snapshot_open(other, &e), TX_EINVAL, "no connections");
    expect(tx_snapshot_add_pg(other, "bank_a", NULL, &e), TX_EINVAL, "closed");
    expect(add_bank_b(other, "bank b"), TX_EINVAL, "name has");
    expect(add_bank_b(other, "bank_x"), TX_OK, "");
    expect(add_bank_b(other, "bank_b"), TX_EINVAL, "added already");
    expect(tx_snapshot_open(other, &e), TX_ENOTFOUND, "no resource bank_x");
    expect(open_patiently(), TX_OK, "");
    expect(tx_snapshot_open(snapshot, &e), TX_EINVAL, "is open");
    expect(tx_snapshot_open(other, &e), TX_EINVAL, "bank_x: the connection is in a transaction");
    tx_snapshot_free(other);
}

/* MariaDB refuses the read. PostgreSQL answers with an empty table, so libtx must notice. */
TEST(a_rewritten_table_is_an_error)
{
    const char *const changes[] = {my != NULL ? "ALTER TABLE t MODIFY a bigint"
                                              : "ALTER TABLE t ALTER a TYPE bigint",
                                   "TRUNCATE t", "DROP TABLE t; CREATE TABLE t (a int)"};

    if (my == NULL)
        world_sql(kit.bank[1], "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO app");
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        assert_int_equal(read_after(changes[i], "SELECT * FROM t"), my == NULL);
        expect(tx_snapshot_close(snapshot, &e), my == NULL ? TX_ESTATEMENT : TX_OK, "bank_b: public.t ");
    }
    assert_true(read_after("TRUNCATE t", "SELECT * FROM u"));
    expect(tx_snapshot_close(snapshot, &e), TX_OK, "");
    assert_false(read_after("DROP TABLE t", "SELECT * FROM t"));
    expect(tx_snapshot_close(snapshot, &e), TX_OK, "");
}

TEST(a_detached_partition_is_an_error)
{
    world_sql(kit.bank[1],
              "CREATE TABLE p (a int) PARTITION BY LIST (a); CREATE TABLE p1 PARTITION OF p DEFAULT;"
              "GRANT SELECT ON p TO app");
    assert_true(read_after("ALTER TABLE p DETACH PARTITION p1", "SELECT * FROM p"));
    expect(tx_snapshot_close(snapshot, &e), TX_ESTATEMENT, "bank_b: public.p1 ");
    assert_int_equal(PQtransactionStatus(pg[1]), PQTRANS_IDLE);
}

TEST(a_lost_connection_leaves_the_others_idle)
{
    kit_end_session(&kit, 1, pg[1]);
    expect(tx_snapshot_open(snapshot, &e), TX_EIO, "bank_b: connection lost");
    kit_assert_usable(pg[0]);
    PQreset(pg[1]);
    assert_int_equal(read_snapshot(), ALL_MONEY);
}

TEST(a_closed_connection_is_left_alone)
{
    expect(open_patiently(), TX_OK, "");
    PQfinish(pg[1]);
    pg[1] = NULL;
    expect(tx_snapshot_close(snapshot, &e), TX_EINVAL, "bank_b: the connection was closed");
    expect(tx_snapshot_open(snapshot, &e), TX_EINVAL, "bank_b: the connection is closed");
    kit_assert_usable(pg[0]);
}

/* Returns the result of opening a snapshot of bank_a with another client. `freeze` suspends the backend
 * first. */
static int open_as(const struct tx_client_options *options, bool freeze)
{
    int backend = PQbackendPID(pg[0]), rc;
    tx_client *other;
    tx_snapshot *s;

    expect(tx_client_open(&other, options, &e), TX_OK, "");
    expect(tx_snapshot_new(other, &s, &e), TX_OK, "");
    expect(tx_snapshot_add_pg(s, "bank_a", pg[0], &e), TX_OK, "");
    assert_int_equal(kill(backend, freeze ? SIGSTOP : 0), 0);
    rc = tx_snapshot_open(s, &e);
    (void)kill(backend, SIGCONT);
    tx_snapshot_free(s);
    tx_client_close(other);
    return rc;
}

TEST(a_client_needs_the_permission)
{
    char key[WORLD_PATH_SIZE];
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .identity = world_identity(kit.world, "service", key)};

    expect(open_as(&options, false), TX_EDENIED, "snapshot_clients");
    kit_assert_usable(pg[0]);
}

TEST(a_silent_database_is_named)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .commit_timeout_ms = 2000};

    expect(open_as(&options, true), TX_ETIMEOUT, "bank_a: no answer");
}

TEST(only_reads_without_a_snapshot_see_half_a_transfer)
{
    const char *reads = getenv("ASSENT_READS");

    start_writers();
    expect_half_a_transfer(read_total);
    expect_whole_transfers(reads != NULL ? (unsigned)atoi(reads) : DEFAULT_READS);
    if (kit.n_nodes > 1) {
        world_process_kill(kit.node[kit_await_group(&kit)]);
        expect_whole_transfers(30);
    }
    kill_writers();
    /* Not kit_assert_sound(): a long run has more receipts than MariaDB's group_concat() returns. */
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(world_sum_balances(kit.world), ALL_MONEY);
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"),
                     world_sql_number(kit.bank[1], "SELECT count(*) FROM receipts"));
}

TEST(a_standby_is_refused)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[0], false);
    PGconn *conn = world_server_connect(standby, "app");

    expect(tx_snapshot_add_pg(snapshot, "bank_a", conn, &e), TX_EINVAL, "standby");
    PQfinish(conn);
}

SUITE(.set_up = set_up, .tear_down = tear_down);
KIT(.coordinator_flags = flags, .mariadb = true);

TEST_AGAIN(it_has_earlier_commits_and_no_later_ones);
TEST_AGAIN(mistakes_are_named);
TEST_AGAIN(a_rewritten_table_is_an_error);
TEST_AGAIN(only_reads_without_a_snapshot_see_half_a_transfer);

TEST(snapshots_without_the_hold_see_half_a_transfer)
{
    world_process_stop(kit.coordinator);
    world_process_start_ready(kit.coordinator, "ASSENT_NO_HOLD=1");
    start_writers();
    expect_half_a_transfer(read_snapshot);
}
