/* test_lost_cancel: a branch holds row 1, waits for row 2 and is rolled back, but its cancel is lost.
 *
 * The tests run the drivers' loop themselves, so they can change the server between two steps of a driver. */
#include <limits.h>
#include <signal.h>

#include "libtx/shared/util/log.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/cancel.h"
#include "participant/rm/pool_internal.h"
#include "tests/lib/kits/rm_mariadb_kit.h"
#include "tests/lib/world/secured.h"

#define RUN_UNTIL(condition)           \
    UNTIL (condition, KIT_SETTLE_MS) { \
        uv_run(&loop, UV_RUN_ONCE);    \
    }
#define TAKE_ROW(id) "UPDATE accounts SET balance = balance + 1 WHERE id = " #id

static struct kit kit;
static struct secured secured;
static struct world_pooler poolers[2];
static struct rm_branch *branch;
static char holder[GID_SIZE], warning[WORLD_LINE_SIZE];
static long long session;

static void note_warning(void *arg, const char *line)
{
    (void)arg;
    if (strstr(line, "event=cancel_dropped") != NULL)
        snprintf(warning, sizeof warning, "%s", line);
}

static struct rm_pool *pool(void)
{
    return (struct rm_pool *)rm;
}

static bool is_row_free(void)
{
    return world_sql_number(bank, "SELECT id FROM accounts WHERE id <> 2 ORDER BY id FOR UPDATE SKIP LOCKED") ==
           1;
}

/* Returns the session that waits for row 2, or 0. */
static long long find_waiter(void)
{
    if (world_server_is_mariadb(bank))
        return world_sql_number(bank, "SELECT COALESCE(MAX(ID), 0) FROM information_schema.PROCESSLIST"
                                      " WHERE INFO = '" TAKE_ROW(2) "'");
    return world_sql_number(bank, "SELECT coalesce(max(pid), 0) FROM pg_locks WHERE NOT granted");
}

static bool is_settled(void)
{
    for (const struct rm_conn *c = pool()->conns; c != NULL; c = c->next) {
        if (c->state == RM_CONN_OPENING || c->state == RM_CONN_CLEANING ||
            (c->op != NULL && c->op->gid == NULL))
            return false;
    }
    return true;
}

/* Opens the resource through the proxy, and lets `sql` wait for row 2, which a prepared branch holds. */
static void block(const char *settings, const char *sql)
{
    char gid[GID_SIZE];

    open_rm(settings);
    assert_string_equal(seen.error, "");
    branch = begin(holder, TAKE_ROW(2));
    assert_int_equal(prepare(branch, holder), RM_DONE);
    ops->end(branch);
    branch = begin(gid, TAKE_ROW(1));
    assert_int_equal(ops->exec(branch, &(struct rm_statement){.text = sql}, executed, NULL, NULL), TX_OK);
    RUN_UNTIL((session = find_waiter()) != 0 && is_settled());
    assert_false(is_row_free());
}

static void block_with_tls(const char *sql)
{
    char flag[SECURED_FLAG_SIZE];

    tcp_proxy_redirect(secured.proxy, world_server_port(bank));
    block(strchr(secured_flag(&secured, "bank", "host=bank.db.test", flag), ' '), sql);
}

static void begin_rollback(void)
{
    seen.came = false;
    ops->abandon(branch, answered, NULL);
}

static void await_rollback(void)
{
    assert_int_equal(answer(), RM_DONE);
    RUN_UNTIL(is_row_free());
}

static void assert_session_is_logged(const char *reason)
{
    char name[64];

    snprintf(name, sizeof name, "resource=bank pid=%lld ", session);
    if (strstr(warning, name) == NULL || strstr(warning, reason) == NULL)
        fail_msg("\"%s\" lacks \"%s\" or \"%s\"", warning, name, reason);
}

static void open_server(enum secured_kind kind)
{
    secured_set_names("bank.db.test");
    secured_open_kit(&kit, "lost-cancel");
    world = kit.world;
    secured_open(&secured, world, "bank", kind);
    bank = secured.server;
    world_accounts(bank, 3, 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    log_divert(note_warning, NULL);
}

FIXTURE(close_server)
{
    secured_close(&secured);
    uv_run(&loop, UV_RUN_NOWAIT);
    assert_int_equal(uv_loop_close(&loop), 0);
    assert_true(world_free(world, test_has_failed()));
}

FIXTURE(unblock)
{
    tcp_proxy_thaw(secured.proxy);
    assert_int_equal(finish_in_the_end(holder, false), RM_DONE);
    close_rm();
    ops->end(branch);
    UNTIL (is_row_free(), KIT_SETTLE_MS)
        world_sleep_ms(10);
    warning[0] = '\0';
}

ON_START(open_names)
{
    secured_open_names();
}

/* PostgreSQL */

FIXTURE(open_postgresql)
{
    ops = &rm_postgresql_ops;
    open_server(SECURED_POSTGRESQL);
    world_sql(bank, "REVOKE pg_signal_backend, pg_read_all_stats FROM assent_agent");
    world_pooler_open(&poolers[0], bank, "first", "session", 1);
    world_pooler_open(&poolers[1], bank, "second", "session", 1);
}

SUITE(.open = open_postgresql, .close = close_server, .tear_down = unblock);

TEST(test_a_cancel_request_arrives)
{
    block_with_tls(TAKE_ROW(2));
    begin_rollback();
    await_rollback();
    assert_string_equal(warning, "");
}

/* A proxy that takes only TLS refuses the request, which libpq sends in clear text on a new connection. */
TEST(test_a_proxy_refuses_the_request)
{
    block_with_tls(TAKE_ROW(2));
    tcp_proxy_redirect(secured.proxy, world_port(world));
    begin_rollback();
    await_rollback();
}

TEST(test_a_statement_survives_the_first_cancel)
{
    block_with_tls("DO $$ BEGIN " TAKE_ROW(2) "; EXCEPTION WHEN query_canceled THEN " TAKE_ROW(2) "; END $$");
    begin_rollback();
    await_rollback();
}

/* Afterwards new connections reach the second pooler. */
static void block_behind_poolers(void)
{
    char settings[32];

    world_server_let_in(bank, "host all assent_agent all trust");
    snprintf(settings, sizeof settings, "port=%u", tcp_proxy_port(secured.proxy));
    tcp_proxy_redirect(secured.proxy, poolers[0].port);
    block(settings, TAKE_ROW(2));
    tcp_proxy_redirect(secured.proxy, poolers[1].port);
}

TEST(test_the_request_reaches_another_pooler)
{
    block_behind_poolers();
    begin_rollback();
    await_rollback();
}

TEST(test_a_session_that_cannot_be_signalled_is_logged)
{
    block_behind_poolers();
    world_sql(bank, "REVOKE EXECUTE ON FUNCTION pg_cancel_backend FROM PUBLIC");
    begin_rollback();
    assert_int_equal(answer(), RM_DONE);
    world_sql(bank, "GRANT EXECUTE ON FUNCTION pg_cancel_backend TO PUBLIC");
    assert_session_is_logged("42501");
}

/* Otherwise the pooler could pass the backend on between the attempt's check and its signal. */
TEST(test_the_connection_outlasts_an_attempt_in_flight)
{
    bool is_open;
    pid_t spare;

    block_behind_poolers();
    spare = (pid_t)((struct pg_conn *)rm_pool_find_idle(pool(), NULL))->pid;
    assert_int_equal(kill(spare, SIGSTOP), 0);
    begin_rollback();
    RUN_UNTIL(pool()->cancels->state == RM_CANCEL_SENT);
    world_sql(bank, "SELECT pg_cancel_backend(%lld)", session);
    await_rollback();
    is_open = pool()->cancels->conn != NULL;
    assert_int_equal(kill(spare, SIGCONT), 0);
    assert_true(is_open);
    RUN_UNTIL(pool()->cancels == NULL);
    assert_string_equal(warning, "");
}

/* The next tests give the branch's connection the name of a bystander's session, as if a pooler had passed the
 * backend on unnoticed. The bystander's first transaction is old enough to be the branch's. */

static PGconn *bystander;

static struct pg_conn *block_beside_bystander(void)
{
    struct rm_conn *conn;
    struct pg_conn *c;

    world_server_let_in(bank, "host all assent_agent all trust");
    UNTIL ((bystander = world_server_connect(bank, "assent_agent")) != NULL, KIT_SETTLE_MS)
        world_sleep_ms(10);
    kit_exec(bystander, "BEGIN");
    block_behind_poolers();
    conn = pool()->conns;
    while (conn->op == NULL)
        conn = conn->next;
    c = (struct pg_conn *)conn;
    c->pid = (uint64_t)PQbackendPID(bystander);
    c->stamp = (uint64_t)world_sql_number(bank, "SELECT " PG_BACKEND_START " FROM pg_stat_get_activity(%d)",
                                          PQbackendPID(bystander));
    return c;
}

static void block_bystander(void)
{
    assert_true(PQsendQuery(bystander, TAKE_ROW(2)));
    UNTIL (world_sql_number(bank, "SELECT count(*) FROM pg_locks WHERE NOT granted") == 2, KIT_SETTLE_MS)
        world_sleep_ms(10);
}

/* Waits for the end of an attempt, and then ends the bystander. Its error shows which signal came first. */
static void assert_bystander_is_spared(void)
{
    PGresult *r;

    RUN_UNTIL(pool()->cancels == NULL || pool()->cancels->error[0] != '\0');
    world_server_end_sessions(bank, "wait_event_type = 'Lock'");
    r = PQgetResult(bystander);
    assert_string_equal(PQresultErrorField(r, PG_DIAG_SQLSTATE), "57P01");
    PQclear(r);
    PQfinish(bystander);
    await_rollback();
}

TEST(test_another_backend_with_the_same_pid_is_spared)
{
    block_beside_bystander()->stamp--;
    block_bystander();
    begin_rollback();
    assert_bystander_is_spared();
}

TEST(test_a_session_on_another_server_is_spared)
{
    block_beside_bystander()->base.server.run++;
    block_bystander();
    begin_rollback();
    assert_bystander_is_spared();
}

TEST(test_a_later_transaction_is_spared)
{
    const struct pg_conn *c = block_beside_bystander();

    begin_rollback();
    UNTIL (world_now_ms() > c->base.since_ms + PG_BEGIN_MS + RM_TICK_MS, KIT_SETTLE_MS)
        world_sleep_ms(10);
    kit_exec(bystander, "COMMIT");
    block_bystander();
    assert_bystander_is_spared();
}

/* Holds back the request that signals the backend, which follows the look-up and its answer. */
TEST(test_a_late_signal_spares_the_next_transaction)
{
    block_beside_bystander();
    begin_rollback();
    pool()->cancels->due_ms = UINT64_MAX;
    RUN_UNTIL(pg_rm_of(rm)->cancel_requests == NULL);
    pool()->cancels->due_ms = 0;
    tcp_proxy_hold_at(secured.proxy, 2); /* the look-up shares a flight with the unanswered cancel request */
    RUN_UNTIL(tcp_proxy_is_holding(secured.proxy));
    kit_exec(bystander, "COMMIT");
    block_bystander();
    tcp_proxy_hold_at(secured.proxy, 0);
    assert_bystander_is_spared();
}

/* MariaDB, or MySQL in its place */

FIXTURE(open_mariadb)
{
    ops = world_is_mysql() ? &rm_mysql_ops : &rm_mariadb_ops;
    open_server(SECURED_MARIADB);
}

SUITE(.open = open_mariadb, .close = close_server, .tear_down = unblock);

TEST(test_mariadb_kill_passes_a_proxy)
{
    block_with_tls(TAKE_ROW(2));
    begin_rollback();
    await_rollback();
    assert_string_equal(warning, "");
}

TEST(test_mariadb_kill_meets_a_closed_connection)
{
    block_with_tls(TAKE_ROW(2));
    world_sql(bank, "KILL %lld",
              (long long)((struct rm_mariadb_conn *)rm_pool_find_idle(pool(), NULL))->thread);
    begin_rollback();
    await_rollback();
    assert_string_equal(warning, "");
}

/* The server sees neither the first KILL nor the close of the branch's connection. */
TEST(test_mariadb_proxy_forgets_the_open_connections)
{
    block_with_tls(TAKE_ROW(2));
    tcp_proxy_freeze(secured.proxy, UINT_MAX);
    begin_rollback();
    await_rollback();
    assert_session_is_logged("");
}

/* An idle connection asks for the server's role before it sends the KILL. */
TEST(test_mariadb_proxy_swallows_the_check_before_the_kill)
{
    block_with_tls(TAKE_ROW(2));
    for (struct rm_conn *c = pool()->conns; c != NULL; c = c->next)
        ((struct rm_mariadb_conn *)c)->role_checked_ms = 0;
    tcp_proxy_freeze(secured.proxy, UINT_MAX);
    begin_rollback();
    await_rollback();
}
