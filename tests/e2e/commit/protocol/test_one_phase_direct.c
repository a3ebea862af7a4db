/* test_one_phase_direct: the application's own connection breaks during a one-phase COMMIT. The result that the
 * application gets must be true. */
#include <signal.h>

#include "tests/lib/kits/one_phase_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"

/* COMMIT and its answer in PostgreSQL's wire protocol. The terminating zero bytes are part of both. */
static const char request[] = "COMMIT", answer[] = "C\0\0\0\x0b"
                                                   "COMMIT";

static struct tcp_proxy *proxy;

FIXTURE(open_banks)
{
    open_group(state);
    proxy = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(kit.bank[0])});
}

static PGconn *connect_by_proxy(void)
{
    char conninfo[96];
    PGconn *conn;

    snprintf(conninfo, sizeof conninfo, "host=127.0.0.1 port=%u dbname=bank user=app", tcp_proxy_port(proxy));
    conn = PQconnectdb(conninfo);
    if (PQstatus(conn) != CONNECTION_OK)
        fail_msg("%s", PQerrorMessage(conn));
    return conn;
}

static txn *begin(PGconn *conn, const char *receipt)
{
    txn *t = kit_begin(client);
    char sql[96];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, sql);
    return t;
}

static bool is_broken(void *arg)
{
    return tcp_proxy_is_broken(arg);
}

/* Starts the commit, and returns when the proxy has broken at these bytes. It stays broken until
 * tcp_proxy_mend().
 */
static void break_commit(struct commit_fsm *c, txn *t, const void *bytes, size_t n)
{
    tcp_proxy_break_at(proxy, bytes, n);
    start_commit(c, t);
    if (!world_wait(COMMIT_MS, is_broken, proxy))
        fail_msg("the commit does not come to where it is to break");
}

FIXTURE(close_group)
{
    if (proxy != NULL)
        tcp_proxy_free(proxy);
}

SUITE(.open = open_banks, .close = close_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_answer_is_lost)
{
    PGconn *conn = connect_by_proxy();
    struct commit_fsm c;

    break_commit(&c, begin(conn, "answer"), answer, sizeof answer);
    tcp_proxy_mend(proxy);
    end_commit(&c);
    PQfinish(conn);
    assert_reported(&c, TX_OK);
    assert_int_equal(kit_receipts(&kit, "answer"), 1);
}

TEST(test_request_is_lost)
{
    PGconn *conn = connect_by_proxy();
    struct commit_fsm c;

    break_commit(&c, begin(conn, "request"), request, sizeof request);
    tcp_proxy_mend(proxy);
    end_commit(&c);
    PQfinish(conn);
    assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "request"), 0);
}

static bool is_cut_off(void *arg)
{
    PGresult *r = PQexec(arg, "SELECT 1");
    bool lost = PQresultStatus(r) != PGRES_TUPLES_OK;

    PQclear(r);
    return lost;
}

static bool answers(void *arg)
{
    return PQping(arg) == PQPING_OK;
}

/* Kills one backend, which makes the postmaster restart all the others. */
static void crash_in_place(void)
{
    PGconn *victim = kit_connect(&kit, 0), *observer = kit_connect(&kit, 0);
    char conninfo[WORLD_PATH_SIZE];

    assert_int_equal(kill(PQbackendPID(victim), SIGKILL), 0);
    assert_true(world_wait(KIT_SETTLE_MS, is_cut_off, observer));
    PQfinish(victim);
    PQfinish(observer);
    assert_true(
        world_wait(KIT_SETTLE_MS, answers, (void *)world_server_conninfo(kit.bank[0], "app", conninfo)));
}

/* Loses the COMMIT and crashes the server. Returns whether another transaction then committed with the same
 * xid. */
static bool lose_and_reuse(struct commit_fsm *c, void (*crash)(void))
{
    PGconn *conn = connect_by_proxy();
    txn *t = begin(conn, "reused");
    char xid[BACKEND_SIZE];
    bool reused;
    PGresult *r;

    r = PQexec(conn, "SELECT pg_current_xact_id()");
    snprintf(xid, sizeof xid, "%s", PQgetvalue(r, 0, 0));
    PQclear(r);
    break_commit(c, t, request, sizeof request);
    crash();
    reused = reuse_xid(xid);
    tcp_proxy_mend(proxy);
    end_commit(c);
    PQfinish(conn);
    assert_int_not_equal(c->rc, TX_OK);
    assert_int_equal(kit_receipts(&kit, "reused"), 0);
    return reused;
}

/* The xid is not reused if its WAL happened to reach the disk, so this tries a few times. */
static void check_reuse(void (*crash)(void))
{
    struct commit_fsm c;
    bool reused = false;

    for (int i = 0; i < 4 && !reused; i++)
        reused = lose_and_reuse(&c, crash);
    assert_true(reused);
    assert_reported(&c, TX_EINDOUBT);
    assert_non_null(strstr(c.e.msg, "the server crashed or was replaced"));
}

TEST(test_xid_is_given_out_again)
{
    check_reuse(restart_server);
}

TEST(test_xid_is_given_out_again_by_the_same_postmaster)
{
    check_reuse(crash_in_place);
}

/* The server may fail over after libtx has given up, and then issue the xid again. */
TEST(test_the_advice_for_an_unreachable_server_has_its_condition)
{
    tx_client *patient = client;
    PGconn *conn = connect_by_proxy();
    struct commit_fsm c;

    client = kit_open_client(kit.world, (struct tx_client_options){.commit_timeout_ms = 1500});
    break_commit(&c, begin(conn, "advice"), request, sizeof request);
    end_commit(&c);
    tcp_proxy_mend(proxy);
    PQfinish(conn);
    tx_client_close(client);
    client = patient;
    assert_reported(&c, TX_EINDOUBT);
    assert_non_null(strstr(c.e.msg, "there, except after a crash or failover"));
}
