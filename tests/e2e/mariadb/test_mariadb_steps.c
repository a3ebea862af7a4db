/* test_mariadb_steps: what is special to MariaDB and MySQL when the caller executes the SQL (libtx_step.h). The
 * server writes a binary log. */
#include "libtx/shared/db/mariadb.h"
#include "libtx/txn/txn.h"
#include "tests/lib/mariadb_direct_kit.h"
#include "tests/lib/step_kit.h"

static struct step_conn conn;
static bool is_fast; /* writers begin without the counters */

static int open_binlog_group(void **state)
{
    static const char *const settings[] = {"log-bin=binlog", "sync-binlog=1", NULL};
    struct kit_options options = {.mariadb = true, .settings = settings};

    (void)state;
    kit_open(&kit, "mariadb-steps", &options);
    return 0;
}

/* `conn` takes over `my`. */
static int open_steps(void **state)
{
    is_fast = *state != NULL;
    set_up(state);
    step_open_mariadb(&conn, my, false);
    return 0;
}

static int close_steps(void **state)
{
    step_close(&conn);
    my = NULL;
    return tear_down(state);
}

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
    return world_dialect()->has_compounds ? 1 : is_fast ? 5 : 6;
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

static void test_other_session_in_single_commit(void **state)
{
    (void)state;
    change_session_at_each_statement(false, true);
}

static void test_other_session_in_two_phases(void **state)
{
    (void)state;
    change_session_at_each_statement(true, true);
}

static void test_other_session_in_rollback(void **state)
{
    (void)state;
    change_session_at_each_statement(false, false);
}

/* The application goes on writing, outside of the branch. */
static void test_work_in_other_session(void **state)
{
    struct tx_error e;

    (void)state;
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

static void test_ended_by_hand(void **state)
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

    (void)state;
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

/* The server's own deadlock detection leaves the branch in the state ROLLBACK ONLY. It chooses the transaction
 * that has written less. */
static void test_victim_of_the_server(void **state)
{
    static const char waits[] = "INSERT INTO receipts VALUES ('step')";
    MYSQL *other = connect_root();
    txn *t = begin_writer(true);

    (void)state;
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

static void test_session_settings(void **state)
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

    (void)state;
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        query(my, settings[i]);
        assert_commits();
        /* This needs the server's identity. */
        assert_true(end_in_other_session(begin_writer(false), true, commit_request(), reconnect, true));
    }
}

/* In this character set, the server cannot parse SIGNAL. */
static void test_statements_in_utf16_only_mariadb(void **state)
{
    (void)state;
    query(my, "SET character_set_connection = utf16");
    assert_refused("XA START failed: 1407");
    assert_usable();
}

static void test_in_a_transaction(void **state)
{
    (void)state;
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

static void test_durability_settings(void **state)
{
    (void)state;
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

static void test_old_server_only_mariadb(void **state)
{
    static const char *const settings[] = {"version=10.5.27-MariaDB", NULL};
    const struct world_server_options options = {.mariadb = true, .settings = settings};
    struct world_server *old = world_server_new(kit.world, "old", &options);

    (void)state;
    step_close(&conn);
    my = kit_connect_mariadb(world_server_port(old));
    step_open_mariadb(&conn, my, true);
    assert_refused("the server is 10.5.27-MariaDB; MariaDB 10.6 or later is needed");
    assert_usable();
}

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
static void test_error_of_the_driver(void **state)
{
    static const unsigned numbers[] = {0, 2013, 2027, 5014, (unsigned)-1};
    struct tx_error e;

    (void)state;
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

static void test_mangled_value(void **state)
{
    static const char *const values[] = {NULL, "1", "b'1,0,1,1'", "1,0,1,1,1", "1,,1,1"};
    struct tx_error e;

    (void)state;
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
static void test_flush_status_keeps_a_write(void **state)
{
    (void)state;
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
static void test_flush_status_keeps_a_native_writer(void **state)
{
    txn *t = kit_begin(client);

    (void)state;
    assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, NULL), TX_OK);
    query(my, "INSERT INTO receipts VALUES ('native')");
    client_note_write(client, "bank_b", false);
    world_sql(kit.bank[1], "FLUSH STATUS");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    txn_free(t);
    assert_int_equal(take_rows(), 1);
    assert_true(client_expects_write(client, "bank_b"));
}

/* Only MySQL */

/* The server has ended the branch when the last request fails. A plain ROLLBACK would then begin a transaction,
 * or end the session. */
static void test_completion_type_only_mysql(void **state)
{
    const struct tx_reply killed = {.kind = TX_REPLY_ERROR, .number = MARIADB_INTERRUPTED};
    struct tx_request r;

    (void)state;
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

static void test_detach_off_only_mysql(void **state)
{
    MYSQL *root = connect_root();
    txn *t = kit_begin(client);
    struct tx_error e;

    (void)state;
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
static void test_old_server_only_mysql(void **state)
{
    txn *t = start_enlist();
    struct tx_error e;

    (void)state;
    run_with_reply(t, 0, (struct tx_reply){.kind = TX_REPLY_OK, .text = "382E302E3238"}, &e);
    assert_error(&e, TX_ESTATEMENT, "the server is 8.0.28; MySQL 8.0.30 or later is needed");
    assert_int_equal(end(t, false, NULL), TX_OK);
    assert_commits();
}

static void test_wrong_kind_only_mysql(void **state)
{
    (void)state;
    tx_conn_free(conn.conn);
    assert_int_equal(tx_conn_new(&conn.conn, TX_MARIADB, 0, 0, &conn, NULL), TX_OK);
    assert_refused("give tx_conn_new() the kind TX_MYSQL");
    assert_usable();
}

/* The session is free after the prepare, so the agent commits the branch. */
static void test_decision_logged_leaves_the_commit_only_mysql(void **state)
{
    txn *t = begin_writer(true);
    struct tx_request r;

    (void)state;
    assert_int_equal(txn_start_commit(t, TXN_DECISION_LOGGED, NULL), TX_OK);
    for (; await_query(t, &r); step_serve(t, &r))
        assert_null(strstr(r.sql, "XA COMMIT"));
    assert_int_equal(r.result.code, TX_OK);
    txn_free(t);
    assert_usable();
    assert_int_equal(take_rows(), 1);
}

#define STEP_TEST(f) cmocka_unit_test_setup_teardown(f, open_steps, close_steps)
#define BOTH_TESTS(f)                                                \
    STEP_TEST(f),                                                    \
    {                                                                \
#f "_without_counters", f, open_steps, close_steps, &is_fast \
    }

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        BOTH_TESTS(test_other_session_in_single_commit),
        BOTH_TESTS(test_other_session_in_two_phases),
        BOTH_TESTS(test_other_session_in_rollback),
        BOTH_TESTS(test_work_in_other_session),
        BOTH_TESTS(test_ended_by_hand),
        STEP_TEST(test_victim_of_the_server),
        BOTH_TESTS(test_session_settings),
        BOTH_TESTS(test_in_a_transaction),
        BOTH_TESTS(test_error_of_the_driver),
        STEP_TEST(test_mangled_value),
        STEP_TEST(test_flush_status_keeps_a_write),
        STEP_TEST(test_flush_status_keeps_a_native_writer),
        BOTH_TESTS(test_durability_settings),
        STEP_TEST(test_statements_in_utf16_only_mariadb),
        STEP_TEST(test_old_server_only_mariadb),
        STEP_TEST(test_completion_type_only_mysql),
        STEP_TEST(test_detach_off_only_mysql),
        STEP_TEST(test_old_server_only_mysql),
        STEP_TEST(test_wrong_kind_only_mysql),
        STEP_TEST(test_decision_logged_leaves_the_commit_only_mysql),
    };

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_binlog_group, NULL));
}
