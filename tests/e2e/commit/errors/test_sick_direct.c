/* test_sick_direct: the server of a direct branch stops in the middle of an answer, or no longer accepts the
 * application's password. */
#include "tests/lib/kits/mariadb_direct_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"
#include "tests/lib/until.h"

enum { POSTGRESQL, MARIADB, SHORT_MS = 1500, LONG_MS = 60000 };

static struct tcp_proxy *proxy;

KIT(.mariadb = true);

static void reopen_client(unsigned timeout_ms)
{
    tx_client_close(client);
    client = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = timeout_ms,
                                                                   .commit_timeout_ms = timeout_ms});
}

static void start_proxy(int bank)
{
    proxy = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(kit.bank[bank])});
}

static void reconnect_by_proxy(int bank)
{
    char conninfo[128];

    if (bank == MARIADB) {
        mysql_close(my);
        my = kit_connect_mariadb(tcp_proxy_port(proxy));
        assert_non_null(my);
        return;
    }
    snprintf(conninfo, sizeof conninfo, "host=localhost port=%u dbname=bank user=expiring password=secret",
             tcp_proxy_port(proxy));
    UNTIL (PQstatus(pg) == CONNECTION_OK && PQconnectionUsedPassword(pg), KIT_SETTLE_MS) {
        PQfinish(pg);
        pg = PQconnectdb(conninfo);
    }
}

FIXTURE(create_role)
{
    world_sql(kit.bank[POSTGRESQL], "CREATE ROLE expiring LOGIN PASSWORD 'secret' IN ROLE app");
    world_sql(kit.bank[POSTGRESQL],
              "DO $$ BEGIN EXECUTE format('COPY (VALUES (''host all expiring all scram-sha-256''),"
              " (''host all all all trust'')) TO %%L', current_setting('hba_file')); END $$");
    world_sql(kit.bank[POSTGRESQL], "SELECT pg_reload_conf()");
}

static void renew_passwords(void)
{
    world_sql(kit.bank[POSTGRESQL], "ALTER ROLE expiring VALID UNTIL 'infinity'");
    world_sql(kit.bank[MARIADB], "ALTER USER app@'127.0.0.1' IDENTIFIED BY ''");
}

FIXTURE(restore)
{
    tear_down(state);
    tcp_proxy_free(proxy);
    renew_passwords();
}

SUITE(.open = create_role, .set_up = set_up, .tear_down = restore);

/* Halves each answer in turn, up to the one that follows the decision. */
TEST(test_half_an_answer_in_a_commit)
{
    struct tx_error e;
    char receipt[16];
    int rc = TX_EROLLBACK;

    reopen_client(SHORT_MS);
    start_proxy(MARIADB);
    for (unsigned flight = 2; tx_result_of(rc) != TX_RESULT_COMMITTED; flight += 2) {
        txn *t;

        assert_in_range(flight, 2, 40);
        snprintf(receipt, sizeof receipt, "half %u", flight);
        reconnect_by_proxy(MARIADB);
        t = begin_both(receipt);
        tcp_proxy_halve_at(proxy, flight);
        rc = commit(t, &e);
        tcp_proxy_halve_at(proxy, 0);
        kit_assert_sound(&kit);
        if (rc != TX_EINDOUBT)
            assert_int_equal(kit_receipts(&kit, receipt), rc == TX_EROLLBACK ? 0 : 2);
        if (flight == 2) {
            assert_int_equal(rc, TX_EROLLBACK);
            assert_non_null(strstr(e.msg, "timeout"));
        }
    }
}

TEST(test_half_an_answer_in_a_snapshot)
{
    tx_snapshot *s;

    reopen_client(SHORT_MS);
    start_proxy(MARIADB);
    reconnect_by_proxy(MARIADB);
    assert_int_equal(tx_snapshot_new(client, &s, NULL), TX_OK);
    tcp_proxy_halve_at(proxy, 2);
    assert_int_equal(tx_snapshot_add_mariadb(s, "bank_b", my, NULL), TX_ETIMEOUT);
    tx_snapshot_free(s);
}

static const struct expiry_case {
    const char *name;
    int bank;
    const char *sql;
} expiries[] = {
    {"test_look_up_with_an_expired_password_in_postgresql", POSTGRESQL,
     "ALTER ROLE expiring VALID UNTIL '2001-01-01'"},
    {"test_look_up_with_an_expired_password_in_mariadb", MARIADB, "ALTER USER app@'127.0.0.1' PASSWORD EXPIRE"},
    {"test_look_up_with_a_replaced_password_in_mariadb", MARIADB,
     "ALTER USER app@'127.0.0.1' IDENTIFIED BY 'new'"},
};

static txn *begin_insert(int bank, const char *receipt)
{
    txn *t = kit_begin(client);
    char sql[128];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    if (bank == MARIADB) {
        enlist(t, "bank_b", my);
        query(my, sql);
    } else {
        kit_enlist(t, "bank_a", pg);
        kit_exec(pg, sql);
    }
    return t;
}

/* Loses each request and each answer of a one-phase commit in turn, up to the answer to COMMIT. */
static void lose_each_flight(void **state)
{
    const struct expiry_case *row = *state;
    struct commit_fsm c = {.rc = TX_EROLLBACK};
    char receipt[32];

    reopen_client(LONG_MS);
    start_proxy(row->bank);
    for (unsigned flight = 1; c.rc == TX_EROLLBACK; flight++) {
        txn *t;

        renew_passwords();
        reconnect_by_proxy(row->bank);
        snprintf(receipt, sizeof receipt, "earlier %d %u", (int)(row - expiries), flight);
        assert_committed(begin_insert(row->bank, receipt));
        snprintf(receipt, sizeof receipt, "lost %d %u", (int)(row - expiries), flight);
        t = begin_insert(row->bank, receipt);
        world_sql(kit.bank[row->bank], "%s", row->sql);
        tcp_proxy_hold_at(proxy, flight);
        start_commit(&c, t);
        UNTIL (tcp_proxy_is_holding(proxy), KIT_SETTLE_MS)
            world_sleep_ms(1);
        tcp_proxy_cut(proxy);
        if (end_commit(&c) != TX_OK && c.rc != TX_EROLLBACK)
            fail_msg("%s", c.e.msg);
        assert_int_equal(kit_receipts(&kit, receipt), c.rc == TX_OK);
    }
}

TEST_ROWS(expiries, lose_each_flight);

TEST(test_one_phase_needs_no_right_to_the_servers_identity)
{
    static const char *const rights[] = {"SELECT ON pg_database", "EXECUTE ON FUNCTION pg_control_system()",
                                         "EXECUTE ON FUNCTION pg_control_system(), pg_current_wal_lsn()"};
    char receipt[16];

    start_proxy(POSTGRESQL);
    for (int i = 0; i < 6; i++) {
        bool is_late = i >= 3; /* the first connection loses the right after libtx has checked it */

        world_sql(kit.bank[POSTGRESQL], "GRANT %s TO assent_agent", rights[i % 3]);
        if (!is_late)
            world_sql(kit.bank[POSTGRESQL], "REVOKE %s FROM PUBLIC", rights[i % 3]);
        reopen_client(LONG_MS);
        for (int n = 0; n < 4; n++) {
            char *sent;
            size_t size;
            FILE *trace = open_memstream(&sent, &size);
            txn *t;

            if (n % 3 == 0) { /* the second connection must not repeat the first one's error */
                PQfinish(pg);
                pg = NULL;
                reconnect_by_proxy(POSTGRESQL);
            }
            snprintf(receipt, sizeof receipt, "hidden %d %d", i, n);
            PQtrace(pg, trace);
            t = begin_insert(POSTGRESQL, receipt);
            if (is_late && n == 0)
                world_sql(kit.bank[POSTGRESQL], "REVOKE %s FROM PUBLIC", rights[i % 3]);
            assert_committed(t);
            PQuntrace(pg);
            fclose(trace);
            assert_int_equal(strstr(sent, "system_identifier") != NULL, is_late && n == 0);
            free(sent);
            assert_int_equal(kit_receipts(&kit, receipt), 1);
        }
        world_sql(kit.bank[POSTGRESQL], "GRANT %s TO PUBLIC", rights[i % 3]);
    }
}
