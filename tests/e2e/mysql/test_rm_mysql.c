/* test_rm_mysql: the agent's resource manager against a real MySQL server: what differs from MariaDB. The tests
 * in ../mariadb cover the rest. */
#include "tests/lib/kits/rm_mariadb_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"

#define WRITE "UPDATE accounts SET balance = balance + 1 WHERE id = 1"

FIXTURE(open_mysql)
{
    open_world(&dialect_mysql);
}

SUITE(.open = open_mysql, .set_up = set_up, .tear_down = tear_down);

/* Detached branches */

/* The second user is the agent's own, whose session the agent would end in MariaDB. */
TEST(test_former_session_is_left_alone)
{
    static const char *const users[] = {"app", "assent_agent"};
    char gid[GID_SIZE];

    for (int i = 0; i < 4; i++) {
        MYSQL *my = session_new(users[i / 2]);
        bool commit = i % 2 == 0;

        world_accounts(bank, 10, 100);
        session_prepare(my, gid, 1, true);
        session_exec(my, "BEGIN");
        session_exec(my, "UPDATE accounts SET balance = 7 WHERE id = 2");
        assert_int_equal(look(gid), RM_DONE);
        assert_int_equal(finish(gid, commit), RM_DONE);
        assert_int_equal(finish(gid, commit), commit ? RM_DONE : RM_NOT_FOUND);
        session_exec(my, "COMMIT");
        assert_int_equal(balance(1), 100 + commit);
        assert_int_equal(balance(2), 7);
        mysql_close(my);
    }
}

TEST(test_prepared_branches_hold_no_connection)
{
    char gids[2 * CONNECTIONS][GID_SIZE], sql[96];

    for (int i = 0; i < 2 * CONNECTIONS; i++) {
        struct rm_branch *w;

        snprintf(sql, sizeof sql, "UPDATE accounts SET balance = 55 WHERE id = %d", i + 1);
        w = begin(gids[i], sql);
        assert_int_equal(prepare(w, gids[i]), RM_DONE);
        ops->end(w);
    }
    for (int i = 0; i < 2 * CONNECTIONS; i++) {
        assert_int_equal(finish(gids[i], true), RM_DONE);
        assert_int_equal(balance(i + 1), 55);
    }
}

/* The server answers 1397 for such a branch, as for one that never existed. */
TEST(test_branch_that_is_being_prepared)
{
    MYSQL *my = session_new("assent_agent");
    char gid[GID_SIZE], receipt[XA_RECEIPT_SQL_SIZE];
    struct txid id;
    unsigned branch;

    new_gid(gid);
    assert_true(gid_parse(gid, &id, &branch));
    xa_xid_receipt(&dialect_mysql, &id, branch, receipt);
    assert_int_equal(session_try(my, "START", gid), 0);
    session_exec(my, receipt);
    assert_int_equal(session_try(my, "END", gid), 0);
    assert_int_equal(look(gid), RM_UNKNOWN);
    assert_int_equal(finish(gid, false), RM_UNKNOWN);
    assert_int_equal(finish(gid, true), RM_UNKNOWN);
    assert_int_equal(session_try(my, "PREPARE", gid), 0);
    assert_int_equal(finish(gid, false), RM_DONE);
    mysql_close(my);
}

TEST(test_branch_that_stays_attached)
{
    MYSQL *my = session_new("root");
    char gid[GID_SIZE];

    session_exec(my, "SET xa_detach_on_prepare = OFF");
    session_prepare(my, gid, 1, true);
    assert_int_equal(finish(gid, true), RM_UNKNOWN);
    assert_non_null(strstr(seen.text, "xa_detach_on_prepare"));
    assert_int_equal(session_try(my, "COMMIT", gid), 0);
    assert_int_equal(finish(gid, true), RM_DONE);
    mysql_close(my);
}

/* The agent's command races with the opposite one. Whichever wins, the agent's answer agrees with the data. */
TEST(test_two_sessions_finish_at_once)
{
    MYSQL *my = session_new("app");
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], sql[XA_XID_SQL_SIZE + 16];

    for (int i = 0; i < 60; i++) {
        long long before = balance(1);
        bool commit = i % 2 == 0, has_lost;

        session_prepare(my, gid, 1, true);
        rm_mariadb_xid(gid, xid);
        snprintf(sql, sizeof sql, "XA %s %s", commit ? "ROLLBACK" : "COMMIT", xid);
        seen.came = false;
        (commit ? ops->commit : ops->rollback)(rm, &(struct rm_prepared){.gid = gid}, answered, NULL);
        for (int turns = i / 2 % 3; turns > 0; turns--)
            uv_run(&loop, UV_RUN_NOWAIT);
        has_lost = mysql_query(my, sql) == 0;
        if (answer() == RM_UNKNOWN)
            (void)finish_in_the_end(gid, commit);
        assert_int_equal(seen.outcome, !has_lost ? RM_DONE : commit ? RM_HAZARD : RM_HEURISTIC_COMMIT);
        assert_int_equal(balance(1), before + (commit != has_lost));
    }
    mysql_close(my);
}

/* Remote branches */

TEST(test_temporary_tables_are_refused)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, WRITE);

    assert_int_equal(exec(w, "CREATE TEMPORARY TABLE scratch (i int)"), TX_ESTATEMENT);
    assert_int_equal(prepare(w, gid), RM_REFUSED);
    ops->end(w);
}

/* The agent's own queries fill temporary tables, which MySQL counts as writes. */
TEST(test_reader_after_the_agents_queries)
{
    char gid[GID_SIZE];

    for (int i = 0; i < 2 * CONNECTIONS; i++) {
        struct rm_branch *w = begin(gid, "SELECT * FROM accounts");

        assert_int_equal(prepare(w, gid), RM_READ_ONLY);
        ops->end(w);
        assert_int_equal(look(gid), RM_NOT_FOUND);
    }
}

/* DO reports no changed rows, and FLUSH STATUS resets the counters of all sessions. */
TEST(test_writer_after_flush_status)
{
    char gid[GID_SIZE];
    struct rm_branch *w;

    world_accounts(bank, 10, 100);
    world_sql(bank, "CREATE FUNCTION pay() RETURNS int DETERMINISTIC BEGIN " WRITE "; RETURN 1; END");
    w = begin(gid, "DO pay()");
    world_sql(bank, "FLUSH STATUS");
    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    assert_int_equal(finish(gid, false), RM_DONE);
    assert_int_equal(balance(1), 100);
}

/* The procedure commits its branch, and then waits for a lock while the counters are reset. */
TEST(test_branch_ended_before_flush_status)
{
    const struct rm_statement call = {.text = "CALL ends_and_waits()"};
    long long before = balance(1);
    MYSQL *my = session_new("root");
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE];
    struct rm_branch *w = begin(gid, WRITE);

    rm_mariadb_xid(gid, xid);
    world_sql(bank,
              "CREATE PROCEDURE ends_and_waits() BEGIN XA END %s; XA COMMIT %s ONE PHASE;"
              " DO GET_LOCK('flushed', -1); END",
              xid, xid);
    session_exec(my, "DO GET_LOCK('flushed', -1)");
    seen.rows_came = false;
    assert_int_equal(ops->exec(w, &call, executed, NULL, NULL), TX_OK);
    UNTIL (world_sql_number(bank, "SELECT COUNT(*) FROM information_schema.PROCESSLIST"
                                  " WHERE STATE = 'User lock'") > 0,
           TURNS_MS)
        uv_run(&loop, UV_RUN_NOWAIT);
    session_exec(my, "FLUSH STATUS");
    mysql_close(my);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_EHAZARD);
    assert_int_equal(balance(1), before + 1);
    ops->end(w);
}

/* The counters of a used session are reset between the branch's first two requests. The branch then writes as
 * many rows as they have shown. */
TEST(test_flush_status_while_the_branch_begins)
{
    const struct rm_statement fill = {.text = "DO fill((SELECT n FROM shown WHERE id = CONNECTION_ID()))"};
    struct tcp_proxy *proxy =
        tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(bank)});
    char gid[GID_SIZE], port[32];
    struct rm_branch *w;

    world_sql(bank, "CREATE TABLE filled (n int); CREATE TABLE shown (id int, n int);"
                    " CREATE FUNCTION fill(n int) RETURNS int DETERMINISTIC BEGIN"
                    " WHILE n > 0 DO INSERT INTO filled VALUES (n); SET n = n - 1; END WHILE; RETURN 0; END");
    snprintf(port, sizeof port, "port=%u", tcp_proxy_port(proxy));
    close_rm();
    open_rm(port);
    turn_until(&seen.up);
    new_gid(gid);
    for (int i = 0; i < 2 * CONNECTIONS; i++)
        assert_int_equal(look(gid), RM_NOT_FOUND);
    tcp_proxy_hold_at(proxy, 3);
    w = ops->begin(rm, gid, work_lost, NULL);
    seen.rows_came = false;
    assert_int_equal(ops->exec(w, &fill, executed, NULL, NULL), TX_OK);
    UNTIL (tcp_proxy_is_holding(proxy), TURNS_MS)
        uv_run(&loop, UV_RUN_NOWAIT);
    world_sql(bank,
              "INSERT INTO shown SELECT PROCESSLIST_ID, GREATEST(SUM(VARIABLE_VALUE), 1)"
              " FROM performance_schema.status_by_thread JOIN performance_schema.threads USING (THREAD_ID)"
              " WHERE VARIABLE_NAME IN ('Handler_write', 'Handler_update', 'Handler_delete') GROUP BY 1;"
              " FLUSH STATUS");
    tcp_proxy_hold_at(proxy, 0);
    turn_until(&seen.rows_came);
    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    assert_int_equal(finish(gid, false), RM_DONE);
    assert_int_equal(world_sql_number(bank, "SELECT COUNT(*) FROM filled"), 0);
    close_rm();
    tcp_proxy_free(proxy);
    open_rm("");
}

/* MySQL converts a time with an offset to the session's time zone. */
TEST(test_time_with_an_offset)
{
    const struct rm_statement s = {
        .text = "INSERT INTO times VALUES (?, ?)",
        .n_values = 2,
        .values = (const char *const[]){"2026-01-02 03:04:05+02:00", "2026-01-02 03:04:05+02:00"},
        .types = (const uint8_t[]){TXN_ZONED_TIME, TXN_ZONED_TIME}};
    char gid[GID_SIZE];
    struct rm_branch *w;

    world_sql(bank, "CREATE TABLE times (stamp timestamp, plain datetime)");
    w = begin(gid, "SET time_zone = '+00:00'");
    seen.rows_came = false;
    assert_int_equal(ops->exec(w, &s, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    assert_int_equal(exec(w, "SELECT 1 FROM times WHERE stamp = '2026-01-02 01:04:05' AND plain = stamp"),
                     TX_OK);
    assert_int_equal(seen.n, 1);
    abandon(w);
}

/* Refusals */

/* Sessions that are open when the setting changes must not serve further branches either. */
static void assert_refused_with(const char *change, const char *undo, const char *words)
{
    char gid[GID_SIZE];
    struct rm_branch *w;
    int rc = TX_OK;

    world_sql(bank, "%s", change);
    for (int i = 0; i <= CONNECTIONS && rc == TX_OK; i++) {
        new_gid(gid);
        w = ops->begin(rm, gid, work_lost, NULL);
        rc = exec(w, "SELECT 1");
        if (rc == TX_OK)
            abandon(w);
        else
            ops->end(w);
    }
    await_reason(words);
    world_sql(bank, "%s", undo);
    turn_until(&seen.up);
}

TEST(test_detach_off_is_refused)
{
    assert_refused_with("SET GLOBAL xa_detach_on_prepare = OFF", "SET GLOBAL xa_detach_on_prepare = ON",
                        "xa_detach_on_prepare is OFF");
}

/* The server itself lets a user with CONNECTION_ADMIN write, unless super_read_only is on. */
TEST(test_replica_is_refused)
{
    assert_refused_with("SET GLOBAL read_only = ON", "SET GLOBAL read_only = OFF", "read_only is ON");
    assert_refused_with("SET GLOBAL super_read_only = ON", "SET GLOBAL read_only = OFF", "read_only is ON");
}

TEST(test_missing_right_to_recover)
{
    world_sql(bank, "REVOKE XA_RECOVER_ADMIN ON *.* FROM assent_agent@127.0.0.1");
    assert_down("", "GRANT XA_RECOVER_ADMIN");
    world_sql(bank, "GRANT XA_RECOVER_ADMIN ON *.* TO assent_agent@127.0.0.1");
}

TEST(test_wrong_kind)
{
    close_rm();
    ops = &rm_mariadb_ops;
    open_rm("");
    ops = &rm_mysql_ops;
    await_reason("write the kind mysql instead of mariadb");
}
