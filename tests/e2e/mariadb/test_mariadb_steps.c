/* test_mariadb_steps: what is special to MariaDB and MySQL when the caller executes the SQL (libtx_step.h). The
 * server writes a binary log. */
#include "libtx/shared/db/mariadb.h"
#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/mariadb_direct_kit.h"
#include "tests/lib/kits/step_kit.h"

static struct step_conn conn;
static bool is_fast;      /* writers begin without the counters */
static bool is_announced; /* and with TXN_ANNOUNCED */

/* `conn` takes over `my`. */
FIXTURE(open_steps)
{
    is_fast = *state != NULL;
    is_announced = *state == &is_announced;
    set_up(state);
    step_open_mariadb(&conn, my, false);
}

FIXTURE(close_steps)
{
    step_close(&conn);
    my = NULL;
    tear_down(state);
}

KIT(.mariadb = true, .settings = WORLD_ARGS("log-bin=binlog", "sync-binlog=1"));
SUITE(.set_up = open_steps, .tear_down = close_steps);

#define WITHOUT_COUNTERS(f)                                \
    TEST_AS(#f "_without_counters", f, .state = &is_fast); \
    TEST_AS(#f "_announced", f, .state = &is_announced)

static void renew_connection(void)
{
    step_close(&conn);
    connect_mariadb();
    step_open_mariadb(&conn, my, false);
}

/* What a driver or a pool may do without telling libtx */

static void reconnect(void)
{
    mysql_close(my);
    connect_mariadb();
    conn.mariadb = my;
}

static void reset(void)
{
    assert_int_equal(mysql_reset_connection(my), 0);
}

/* Transactions */

static txn *start_enlist(void)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_enlist(t, "bank_b", conn.conn, 0, NULL), TX_OK);
    return t;
}

/* With `is_logged`, the branch is prepared and the coordinator decides. */
static txn *begin_writer(bool is_logged)
{
    txn *t;

    if (is_fast) {
        step_renew_mariadb(&conn, TX_RAISES_ERRORS | TX_ANNOUNCES);
        conn.flags = is_announced ? TXN_ANNOUNCED : 0;
        expect_writer(&conn);
    }
    t = begin_steps(&conn);
    assert_null(tx_conn_announce(conn.conn, "INSERT"));
    if (is_logged)
        (void)txn_id(t);
    query(my, "INSERT INTO receipts VALUES ('step')");
    return t;
}

static void start_end(txn *t, bool commits)
{
    assert_int_equal(commits ? txn_start_commit(t, TXN_COMPLETED, NULL) : txn_start_rollback(t, NULL), TX_OK);
}

static int end(txn *t, bool commits, struct tx_error *e)
{
    int rc;

    start_end(t, commits);
    rc = step_run(t, e);
    txn_free(t);
    return rc;
}

/* Waits until every branch is finished. Returns the number of committed rows, and deletes them. */
static long long take_rows(void)
{
    long long n;

    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    n = world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM receipts");
    world_sql(kit.bank[1], "DELETE FROM receipts");
    return n;
}

static void assert_commits(void)
{
    struct tx_error e;

    for (int is_logged = 0; is_logged < 2; is_logged++) {
        if (end(begin_writer(is_logged), true, &e) != TX_OK)
            fail_msg("%s", e.msg);
        assert_int_equal(take_rows(), 1);
    }
}

static void assert_error(const struct tx_error *e, int code, const char *part)
{
    if (e->code != code || strstr(e->msg, part) == NULL)
        fail_msg("expected %d \"%s\", got %d \"%s\"", code, part, e->code, e->msg);
}

static void assert_refused(const char *reason)
{
    txn *t = start_enlist();
    struct tx_error e;

    (void)step_run(t, &e);
    assert_error(&e, TX_ESTATEMENT, reason);
    assert_int_equal(end(t, false, NULL), TX_OK);
    assert_non_null(conn.mariadb);
}

/* Steps until the next statement. Returns false if the operation is done instead. */
static bool await_query(txn *t, struct tx_request *r)
{
    while (txn_step(t, r) != TX_DONE && r->action != TX_QUERY)
        step_serve(t, r);
    if (r->action == TX_QUERY)
        assert_null(strpbrk(r->sql, "%?"));
    return r->action == TX_QUERY;
}

/* The number of the request that commits a single branch. */
static int commit_request(void)
{
    return world_dialect()->has_compounds ? 1 : is_announced ? 2 : is_fast ? 5 : 6;
}

/* Ends the transaction. Before statement number `at`, the session changes. With `repeats`, the old session has
 * executed that statement too. Returns false if there were fewer statements. */
static bool end_in_other_session(txn *t, bool commits, int at, void (*change)(void), bool repeats)
{
    struct step_reply hidden;
    struct tx_request r;
    long long rows;
    int n = 0;

    start_end(t, commits);
    for (; await_query(t, &r); n++) {
        if (n == at && repeats)
            step_execute(&conn, TX_QUERY, r.sql, &hidden);
        if (n == at)
            change();
        step_serve(t, &r);
    }
    txn_free(t);
    rows = take_rows();
    if (r.result.code != (commits && rows == 0 ? TX_EROLLBACK : TX_OK) || (rows > 0 && !commits))
        fail_msg("statement %d, repeats %d: %lld rows, but %d %s", at, repeats, rows, r.result.code,
                 r.result.msg);
    renew_connection();
    return n > at;
}

static void change_session_at_each_statement(bool is_logged, bool commits)
{
    for (int i = 0; i < 3; i++) {
        int at = 0;

        while (end_in_other_session(begin_writer(is_logged), commits, at, i < 2 ? reconnect : reset, i == 1))
            at++;
        assert_true(at > 0);
    }
}

TEST(test_other_session_in_single_commit)
{
    change_session_at_each_statement(false, true);
}
WITHOUT_COUNTERS(test_other_session_in_single_commit);

TEST(test_other_session_in_two_phases)
{
    change_session_at_each_statement(true, true);
}
WITHOUT_COUNTERS(test_other_session_in_two_phases);

TEST(test_other_session_in_rollback)
{
    change_session_at_each_statement(false, false);
}
WITHOUT_COUNTERS(test_other_session_in_rollback);

/* The application goes on writing, outside of the branch. */
TEST(test_work_in_other_session)
{
    struct tx_error e;

    assert_commits(); /* libtx now expects a writer, so a logged commit starts with the prepare */
    for (int i = 0; i < 12; i++) {
        txn *t = begin_writer(i % 3 == 0);
        bool is_open = i >= 6;

        (i % 2 == 0 ? reconnect : reset)();
        query(my, is_open ? "BEGIN" : "DO 1");
        query(my, "INSERT INTO receipts VALUES ('afterwards')");
        (void)end(t, i % 3 != 2, &e);
        assert_error(&e, is_open ? TX_EHAZARD : result_of_own_commit(), "left its branch");
        assert_non_null(conn.mariadb);
        query(my, "COMMIT");
        assert_int_equal(take_rows(), 1);
    }
}
WITHOUT_COUNTERS(test_work_in_other_session);

TEST(test_ended_by_hand)
{
    const struct {
        const char *verb, *suffix;
        int code, rows;
    } ends[] = {{NULL, NULL, TX_EROLLBACK, 0},
                {"PREPARE", "", TX_EROLLBACK, 0},
                {"ROLLBACK", "", TX_EHAZARD, 0},
                {"COMMIT", " ONE PHASE", is_fast ? TX_EHAZARD : result_of_own_commit(), 1}};
    char xid[XA_XID_SQL_SIZE], sql[XA_RECEIPT_SQL_SIZE];
    struct step_reply reply;
    struct txid id;

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        txn *t = begin_writer(true);

        assert_true(txid_parse(txn_id(t), &id));
        xa_xid_format(&id, 1, xid);
        /* A scan takes a prepared branch without a receipt for an old one, and its agent would roll it back. */
        xa_xid_receipt(world_dialect(), &id, 1, sql);
        query(my, sql);
        snprintf(sql, sizeof sql, "XA END %s", xid);
        step_work(&conn, sql, &reply);
        assert_int_equal(reply.reply.kind, TX_REPLY_OK);
        if (ends[i].verb != NULL) {
            snprintf(sql, sizeof sql, "XA %s %s%s", ends[i].verb, xid, ends[i].suffix);
            query(my, sql);
        }
        assert_int_equal(end(t, true, NULL), ends[i].code);
        assert_non_null(conn.mariadb);
        assert_usable();
        assert_int_equal(take_rows(), ends[i].rows);
    }
}
WITHOUT_COUNTERS(test_ended_by_hand);

/* The server's own deadlock detection leaves the branch in the state ROLLBACK ONLY. It chooses the transaction
 * that has written less. */
TEST(test_victim_of_the_server)
{
    static const char waits[] = "INSERT INTO receipts VALUES ('step')";
    MYSQL *other = connect_root();
    txn *t = begin_writer(true);

    query(other, "BEGIN");
    query(other, "UPDATE accounts SET balance = balance + 1");
    assert_int_equal(mysql_send_query(other, waits, sizeof waits - 1), 0);
    assert_int_not_equal(mysql_query(my, "UPDATE accounts SET balance = 0 WHERE id = 1"), 0);
    assert_int_equal(mysql_errno(my), 1213);
    mysql_close(other);
    assert_int_equal(end(t, true, NULL), TX_EROLLBACK);
    assert_non_null(conn.mariadb);
    assert_usable();
    assert_int_equal(take_rows(), 0);
}

TEST(test_session_settings)
{
    const char *const settings[] = {
        "SET NAMES latin1",
        "SET NAMES binary",
        "SET character_set_results = utf16",
        "SET character_set_results = NULL",
        "SET character_set_results = utf32",
        "SET autocommit = 0",
        "SET sql_select_limit = 0",
        "SET sql_mode = 'ANSI,HIGH_NOT_PRECEDENCE,NO_BACKSLASH_ESCAPES,TRADITIONAL'",
        world_is_mysql() ? "SET character_set_connection = utf16" : "SET sql_mode = EMPTY_STRING_IS_NULL",
        world_is_mysql() ? "SET sql_safe_updates = 1" : "SET sql_mode = ORACLE",
    };

    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        query(my, settings[i]);
        assert_commits();
        /* This needs the server's identity. */
        assert_true(end_in_other_session(begin_writer(false), true, commit_request(), reconnect, true));
    }
}
WITHOUT_COUNTERS(test_session_settings);

TEST(test_in_a_transaction)
{
    if (is_fast)
        assert_commits();
    query(my, "BEGIN");
    query(my, "INSERT INTO receipts VALUES ('earlier')");
    assert_refused("is in a transaction");
    query(my, "COMMIT");
    assert_int_equal(take_rows(), 1);
    query(my, "LOCK TABLES accounts READ");
    assert_refused(world_is_mysql() ? "is in a transaction" : "XA START failed: 1400");
    query(my, "UNLOCK TABLES");
    assert_commits();
}
WITHOUT_COUNTERS(test_in_a_transaction);

TEST(test_durability_settings)
{
    assert_commits();
    world_sql(kit.bank[1], "SET GLOBAL sync_binlog = 0");
    assert_refused("sync_binlog is not 1");
    world_sql(kit.bank[1], "SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 2");
    assert_refused("innodb_flush_log_at_trx_commit");
    assert_usable();
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    kit_await_agents(&kit);
    assert_commits();
}
WITHOUT_COUNTERS(test_durability_settings);

/* Executes the operation's statement number `at`, but gives `reply` instead of the server's. */
static void run_with_reply(txn *t, int at, struct tx_reply reply, struct tx_error *e)
{
    struct step_reply hidden;
    struct tx_request r;

    for (int n = 0; await_query(t, &r); n++) {
        if (n != at) {
            step_serve(t, &r);
            continue;
        }
        step_execute(&conn, TX_QUERY, r.sql, &hidden);
        assert_int_equal(txn_reply(t, r.id, &reply, NULL), TX_OK);
    }
    *e = r.result;
}

/* An error of the driver itself says nothing about the commit. */
TEST(test_error_of_the_driver)
{
    static const unsigned numbers[] = {0, 2013, 2027, 5014, (unsigned)-1};
    struct tx_error e;

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        txn *t = begin_writer(false);

        start_end(t, true);
        run_with_reply(t, commit_request(), (struct tx_reply){.kind = TX_REPLY_ERROR, .number = numbers[i]},
                       &e);
        txn_free(t);
        assert_error(&e, TX_OK, "");
        assert_null(conn.mariadb);
        assert_int_equal(take_rows(), 1);
        renew_connection();
    }
}
WITHOUT_COUNTERS(test_error_of_the_driver);

TEST(test_mangled_value)
{
    static const char *const values[] = {NULL, "1", "b'1,0,1,1'", "1,0,1,1,1", "1,,1,1"};
    struct tx_error e;

    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        const struct tx_reply reply = {.kind = TX_REPLY_OK, .text = values[i]};
        txn *t = begin_writer(false);

        start_end(t, true);
        run_with_reply(t, world_dialect()->has_compounds ? 0 : 1, reply, &e);
        assert_error(&e, TX_EROLLBACK, "is not the statement's value");
        txn_free(t);
        t = start_enlist();
        run_with_reply(t, world_dialect()->has_compounds ? 0 : 2, reply, &e);
        assert_int_equal(end(t, false, NULL), TX_OK);
        assert_error(&e, TX_ESTATEMENT, "is not the statement's value");
        assert_usable();
        assert_int_equal(take_rows(), 0);
    }
}

/* MySQL's FLUSH STATUS resets the counters of all sessions, so a new session looks as if it had only read. */
TEST(test_flush_status_keeps_a_write)
{
    for (int i = 0; i < 3; i++) {
        txn *t = begin_writer(i > 0);

        client_note_write(client, "bank_b", i == 2);
        world_sql(kit.bank[1], "FLUSH STATUS");
        assert_int_equal(end(t, true, NULL), TX_OK);
        assert_int_equal(take_rows(), 1);
        renew_connection();
    }
}

/* A reader would commit before the decision, and without a receipt. */
TEST(test_flush_status_keeps_a_native_writer)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, NULL), TX_OK);
    query(my, "INSERT INTO receipts VALUES ('native')");
    client_note_write(client, "bank_b", false);
    world_sql(kit.bank[1], "FLUSH STATUS");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    txn_free(t);
    assert_int_equal(take_rows(), 1);
    assert_true(client_expects_write(client, "bank_b"));
}

/* In this character set, the server cannot parse SIGNAL. */
TEST(test_statements_in_utf16_only_mariadb)
{
    query(my, "SET character_set_connection = utf16");
    assert_refused("XA START failed: 1407");
    assert_usable();
}

TEST(test_old_server_only_mariadb)
{
    static const char *const settings[] = {"version=10.5.27-MariaDB", NULL};
    const struct world_server_options options = {.mariadb = true, .settings = settings};
    struct world_server *old = world_server_new(kit.world, "old", &options);

    step_close(&conn);
    my = kit_connect_mariadb(world_server_port(old));
    step_open_mariadb(&conn, my, true);
    assert_refused("the server is 10.5.27-MariaDB; MariaDB 10.6 or later is needed");
    assert_usable();
}

/* Only MySQL */

/* The server has ended the branch when the last request fails. A plain ROLLBACK would then begin a transaction,
 * or end the session. */
TEST(test_completion_type_only_mysql)
{
    const struct tx_reply killed = {.kind = TX_REPLY_ERROR, .number = MARIADB_INTERRUPTED};
    struct tx_request r;

    for (int releases = 0; releases < 2; releases++) {
        txn *t = start_enlist();
        bool has_ended = false;

        query(my, releases ? "SET completion_type = 'RELEASE'" : "SET completion_type = 'CHAIN'");
        assert_int_equal(step_run(t, NULL), TX_OK);
        start_end(t, true);
        for (; await_query(t, &r) && !has_ended; step_serve(t, &r))
            has_ended = strstr(r.sql, "XA ROLLBACK") != NULL;
        assert_int_equal(txn_reply(t, r.id, &killed, NULL), TX_OK);
        assert_int_equal(step_run(t, NULL), TX_EROLLBACK);
        txn_free(t);
        assert_commits();
    }
}

TEST(test_detach_off_only_mysql)
{
    MYSQL *root = connect_root();
    txn *t = kit_begin(client);
    struct tx_error e;

    query(root, "SET xa_detach_on_prepare = OFF");
    assert_int_equal(txn_enlist_mariadb(t, "bank_b", root, &e), TX_EINVAL);
    assert_error(&e, TX_EINVAL, "xa_detach_on_prepare is off");
    txn_free(t);
    step_close(&conn);
    my = root;
    step_open_mariadb(&conn, my, true);
    assert_refused("xa_detach_on_prepare is off");
    assert_usable();
}

/* The reply stands in for a server that is too old. */
TEST(test_old_server_only_mysql)
{
    txn *t = start_enlist();
    struct tx_error e;

    run_with_reply(t, 0, (struct tx_reply){.kind = TX_REPLY_OK, .text = "382E302E3238"}, &e);
    assert_error(&e, TX_ESTATEMENT, "the server is 8.0.28; MySQL 8.0.30 or later is needed");
    assert_int_equal(end(t, false, NULL), TX_OK);
    assert_commits();
}

TEST(test_wrong_kind_only_mysql)
{
    tx_conn_free(conn.conn);
    assert_int_equal(tx_conn_new(&conn.conn, TX_MARIADB, 0, 0, &conn, NULL), TX_OK);
    assert_refused("give tx_conn_new() the kind TX_MYSQL");
    assert_usable();
}

/* The session is free after the prepare, so the agent commits the branch. */
TEST(test_decision_logged_leaves_the_commit_only_mysql)
{
    txn *t = begin_writer(true);
    struct tx_request r;

    assert_int_equal(txn_start_commit(t, TXN_DECISION_LOGGED, NULL), TX_OK);
    for (; await_query(t, &r); step_serve(t, &r))
        assert_null(strstr(r.sql, "XA COMMIT"));
    assert_int_equal(r.result.code, TX_OK);
    txn_free(t);
    assert_usable();
    assert_int_equal(take_rows(), 1);
}
