/* test_mariadb_raises: MariaDB branches of a driver with TX_RAISES_ERRORS, and the causes of MariaDB's errors.
 * TX_MYSQL must fit both servers. The server rolls back a whole transaction whose wait for a lock times out. */
#include <poll.h>
#include <signal.h>

#include "libtx/libtx_call.h"
#include "libtx/txn/commit/commit_order.h"
#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/mariadb_direct_kit.h"
#include "tests/lib/kits/step_kit.h"

#define WRITE "INSERT INTO receipts VALUES ('kept')"
#define READ "SELECT * FROM accounts WHERE id = 2 FOR UPDATE"

/* The ways in which a branch votes. */
enum way { WAY_ONE_PHASE, WAY_ASKED, WAY_EXPECTED_TO_WRITE, WAYS };

/* What precedes a test's own statements. With the last two, libtx expects a writer and reads no counters. */
static enum start { START_COUNTED, START_WRITER, START_WRONG_GUESS } start;
enum { START_ANNOUNCED = 4 }; /* added to one of those, for TXN_ANNOUNCED */

/* Statements that wait for account 1. All but the first hide their error, but MySQL's DO does not. */
static const char *const blocked[] = {
    "SELECT * FROM accounts WHERE id = 1 FOR UPDATE",
    "CALL hide_error()",
    "DO (SELECT balance FROM accounts WHERE id = 1 FOR UPDATE)",
};

static struct step_conn conn;
static struct tx_error e;
static struct tx_cause cause;

FIXTURE(create_procedure)
{
    world_sql(kit.bank[1], "CREATE PROCEDURE hide_error() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0;"
                           " DELETE FROM accounts WHERE id = 1; END");
}

FIXTURE(open_raises)
{
    int how = *state != NULL ? *(int *)*state : START_COUNTED;

    set_up(state);
    step_open_mariadb(&conn, my, false);
    start = (enum start)(how % START_ANNOUNCED);
    conn.flags = how >= START_ANNOUNCED ? TXN_ANNOUNCED : 0;
    step_renew_mariadb(&conn, TX_RAISES_ERRORS | (start != START_COUNTED ? TX_ANNOUNCES | TX_ONE_SESSION : 0));
}

FIXTURE(close_raises)
{
    step_close(&conn);
    my = NULL;
    tear_down(state);
}

KIT(.mariadb = true, .settings = WORLD_ARGS("innodb-rollback-on-timeout=1", "log-bin=binlog", "sync-binlog=1"));
SUITE(.open = create_procedure, .set_up = open_raises, .tear_down = close_raises);

/* These run a test again, with branches that begin in other ways. */
#define STARTED_AS(f, name, how) TEST_AS(#f "_" name, f, .state = &(const int){how})
#define READER_VARIANTS(f)                                   \
    STARTED_AS(f, "after_a_wrong_guess", START_WRONG_GUESS); \
    STARTED_AS(f, "as_announced_reader", START_ANNOUNCED + START_WRONG_GUESS)
#define WRITER_VARIANTS(f)                           \
    READER_VARIANTS(f);                              \
    STARTED_AS(f, "without_counters", START_WRITER); \
    STARTED_AS(f, "as_announced_writer", START_ANNOUNCED + START_WRITER)

static txn *begin(enum way way)
{
    struct step_reply reply;
    txn *t;

    if (start != START_COUNTED)
        expect_writer(&conn);
    client_note_write(client, "bank_b", way == WAY_EXPECTED_TO_WRITE);
    t = begin_steps(&conn);
    step_work(&conn, start == START_WRITER ? "DELETE FROM receipts WHERE FALSE" : "DO 0", &reply);
    if (way != WAY_ONE_PHASE)
        (void)txn_id(t);
    return t;
}

static void query_fails(const char *sql, unsigned number)
{
    if (mysql_query(my, sql) == 0)
        mysql_free_result(mysql_store_result(my));
    assert_int_equal(mysql_errno(my), number);
}

/* Commits, and checks the result and the number of new rows. */
static void assert_ends(txn *t, int code, long long rows)
{
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    if (step_run(t, &e) != code)
        fail_msg("expected %d, got %d \"%s\"", code, e.code, e.msg);
    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    assert_usable();
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM receipts"), rows);
    world_sql(kit.bank[1], "DELETE FROM receipts");
}

static void assert_cause(unsigned number, int is_temporary)
{
    assert_string_equal(cause.resource, "bank_b");
    assert_string_equal(cause.sqlstate, "");
    assert_int_equal(cause.number, number);
    assert_int_equal(cause.is_temporary, is_temporary);
}

static txn *begin_with_duplicate(enum way way)
{
    txn *t = begin(way);

    query(my, WRITE);
    query_fails("INSERT INTO receipts VALUES ('undone'), ('kept')", 1062);
    return t;
}

TEST(test_handled_error_commits)
{
    for (enum way way = 0; way < WAYS; way++)
        assert_ends(begin_with_duplicate(way), TX_OK, 1);
}
WRITER_VARIANTS(test_handled_error_commits);

TEST(test_error_without_the_ability)
{
    step_renew_mariadb(&conn, 0);
    for (enum way way = 0; way < WAYS; way++) {
        assert_ends(begin_with_duplicate(way), TX_EROLLBACK, 0);
        assert_string_equal(e.msg, "rolled back: bank_b: a statement on its connection had failed");
        assert_cause(0, 0);
    }
}

/* A savepoint before the first statement makes the server roll back InnoDB's whole transaction. */
TEST(test_rollback_to_savepoint_commits)
{
    for (enum way way = 0; way < WAYS; way++) {
        for (int writes = 0; writes < 2; writes++) {
            txn *t = begin(way);

            query(my, "SAVEPOINT first");
            query(my, "INSERT INTO receipts VALUES ('undone')");
            query(my, "ROLLBACK TO SAVEPOINT first");
            query(my, writes ? WRITE : READ);
            assert_ends(t, TX_OK, writes);
        }
    }
}
WRITER_VARIANTS(test_rollback_to_savepoint_commits);

static txn *begin_failed_reader(enum way way)
{
    txn *t = begin(way);

    query(my, READ);
    query_fails("SELECT (SELECT id FROM accounts)", 1242);
    return t;
}

TEST(test_failed_read_is_no_write)
{
    for (enum way way = 0; way < WAYS; way++) {
        assert_ends(begin_failed_reader(way), TX_OK, 0);
        assert_false(client_expects_write(client, "bank_b"));
    }
}
READER_VARIANTS(test_failed_read_is_no_write);

TEST(test_stray_write_is_noticed)
{
    txn *t = begin_failed_reader(WAY_ONE_PHASE);
    struct tx_request r;

    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    while (txn_step(t, &r) == TX_WAIT)
        step_serve(t, &r);
    step_serve(t, &r);
    query(my, WRITE);
    assert_int_equal(step_run(t, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "used during the commit"));
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "kept"), 0);
}

/* The server chooses the transaction that has written less as the victim. */
static void lose_branch(bool by_deadlock, const char *statement)
{
    static const char waits[] = "UPDATE accounts SET balance = 0 WHERE id = 2";
    MYSQL *other = connect_root();

    query(my, by_deadlock ? "SET innodb_lock_wait_timeout = 300" : "SET innodb_lock_wait_timeout = 1");
    query(other, "BEGIN");
    query(other, "UPDATE accounts SET balance = 0 WHERE id IN (1, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)");
    if (by_deadlock)
        assert_int_equal(mysql_send_query(other, waits, sizeof waits - 1), 0);
    if (statement == blocked[0] || (statement == blocked[2] && world_is_mysql()))
        query_fails(statement, by_deadlock ? 1213 : 1205);
    else
        query(my, statement);
    if (by_deadlock)
        assert_int_equal(mysql_read_query_result(other), 0);
    query(other, "ROLLBACK");
    mysql_close(other);
}

/* The program goes on as if only the statement had failed. */
static void assert_never_commits(enum way way, bool has_written, bool by_deadlock, const char *statement)
{
    txn *t = begin(way);

    query(my, READ);
    if (has_written)
        query(my, WRITE);
    lose_branch(by_deadlock, statement);
    (void)mysql_query(my, "INSERT INTO receipts VALUES ('later')");
    assert_ends(t, TX_EROLLBACK, 0);
    assert_cause(0, 1);
}

TEST(test_victim_never_commits)
{
    for (enum way way = 0; way < WAYS; way++) {
        for (int i = 0; i < 6; i++)
            assert_never_commits(way, i % 2, true, blocked[i / 2]);
    }
}
WRITER_VARIANTS(test_victim_never_commits);

TEST(test_timed_out_branch_never_commits)
{
    for (enum way way = 0; way < WAYS; way++)
        assert_never_commits(way, way != WAY_ASKED, false, blocked[way]);
}
WRITER_VARIANTS(test_timed_out_branch_never_commits);

/* With both checks off, InnoDB loads an empty table without an undo log. An error then undoes the whole
 * transaction, but the server still accepts XA END. MySQL undoes only the statement. */
TEST(test_failed_bulk_load_never_commits)
{
    world_sql(kit.bank[1], "DROP TABLE IF EXISTS loaded; CREATE TABLE loaded (n int PRIMARY KEY)");
    for (enum way way = 0; way < WAYS; way++) {
        txn *t = begin(way);

        query(my, WRITE);
        query(my, "SET unique_checks = 0, foreign_key_checks = 0");
        assert_int_not_equal(mysql_query(my, "INSERT INTO loaded VALUES (1), (1)"), 0);
        query(my, "INSERT INTO receipts VALUES ('later')");
        assert_ends(t, world_is_mysql() ? TX_OK : TX_EROLLBACK, world_is_mysql() ? 2 : 0);
        assert_false(cause.is_temporary);
        t = begin(way);
        query(my, WRITE);
        assert_ends(t, TX_OK, 1);
        query(my, "SET unique_checks = 1, foreign_key_checks = 1");
        step_renew_mariadb(&conn, conn.abilities); /* the next branch would read the counters */
    }
}
WRITER_VARIANTS(test_failed_bulk_load_never_commits);

TEST(test_cause_of_a_lost_connection)
{
    txn *t = begin(WAY_ASKED);

    query(my, WRITE);
    (void)mysql_query(my, "KILL CONNECTION_ID()");
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_int_equal(step_run(t, &e), TX_EROLLBACK);
    txn_cause(t, &cause, sizeof cause);
    assert_string_equal(cause.resource, "bank_b");
    assert_true(cause.is_temporary);
    txn_free(t);
}
WRITER_VARIANTS(test_cause_of_a_lost_connection);

TEST(test_no_retry_after_a_heuristic_outcome)
{
    txn *t = begin(WAY_ONE_PHASE);

    assert_int_equal(mysql_reset_connection(my), 0);
    query(my, WRITE);
    t->listed.victim = VICTIM_OF_DEADLOCK;
    assert_int_equal(txn_start_rollback(t, &e), TX_OK);
    assert_int_equal(step_run(t, &e), result_of_own_commit());
    assert_int_equal(txn_check(t, &e), TX_EDEADLOCK);
    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    world_sql(kit.bank[1], "DELETE FROM receipts");
    assert_false(cause.is_temporary);
}
WRITER_VARIANTS(test_no_retry_after_a_heuristic_outcome);

TEST(test_cause_of_a_remote_statement)
{
    static const struct {
        const char *sql;
        unsigned number;
        int is_temporary;
    } cases[] = {{"INSERT INTO receipts VALUES ('twice'), ('twice')", 1062, 0},
                 {"SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213", 1213, 1},
                 {"SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 40001", 40001, 0}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_exec(t, "bank_b", cases[i].sql, 0, NULL, NULL, &e), TX_ESTATEMENT);
        txn_cause(t, &cause, sizeof cause);
        assert_cause(cases[i].number, cases[i].is_temporary);
        txn_free(t);
    }
}

static void freeze_agent(void)
{
    world_process_signal(kit.agent[1], SIGSTOP);
    kit_await_stop(kit.agent[1]);
}

/* A procedure could end its branch, and the frozen agent cannot confirm the rollback. */
TEST(test_interrupt_does_not_hide_a_hazard)
{
    static const char waiters[] =
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'User lock'";
    const struct txn_typed_statement call = {"bank_b", "CALL wait_for_root()", 0, NULL, NULL};
    MYSQL *root = connect_root();
    txn *t = kit_begin(client);

    query(root, "CREATE PROCEDURE wait_for_root() DO GET_LOCK('root', 600)");
    query(root, "DO GET_LOCK('root', 0)");
    assert_int_equal(txn_start_exec(t, &call, 1, 0, &e), TX_OK);
    UNTIL (world_sql_number(kit.bank[1], waiters) > 0, KIT_SETTLE_MS) {
        assert_int_equal(txn_step(t, &(struct tx_request){0}), TX_WAIT);
        world_sleep_ms(10);
    }
    freeze_agent();
    txn_interrupt(t);
    (void)step_run(t, &e);
    world_process_signal(kit.agent[1], SIGCONT);
    assert_int_equal(e.code, TX_EHAZARD);
    txn_cause(t, &cause, sizeof cause);
    assert_cause(0, 0);
    mysql_close(root);
    assert_ends(t, TX_EHAZARD, 0);
}

/* The answer shows that the branch is intact. It has arrived, but no step has taken it yet. */
TEST(test_interrupt_after_the_answer_is_no_hazard)
{
    txn_rows *rows = NULL;
    const struct txn_typed_statement call = {"bank_b", "CALL hide_error()", 0, NULL, &rows};
    txn *t = kit_begin(client);

    assert_int_equal(txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, &e), TX_OK);
    freeze_agent();
    assert_int_equal(txn_start_exec(t, &call, 1, 0, &e), TX_OK);
    assert_int_equal(txn_step(t, &(struct tx_request){0}), TX_WAIT);
    world_process_signal(kit.agent[1], SIGCONT);
    assert_int_equal(poll(&(struct pollfd){txn_fd(t), POLLIN, 0}, 1, KIT_SETTLE_MS), 1);
    freeze_agent();
    txn_interrupt(t);
    (void)step_run(t, &e);
    world_process_signal(kit.agent[1], SIGCONT);
    assert_int_equal(e.code, TX_EROLLBACK);
    assert_null(rows);
    assert_ends(t, TX_EROLLBACK, 0);
}

TEST(test_a_services_lock_lasts_until_the_callers_commit)
{
    MYSQL *other = connect_root();
    txn *t = kit_begin(client), *joined;
    struct step_reply reply;
    tx_call *call;

    assert_int_equal(txn_call(t, "stock", &call, NULL), TX_OK);
    assert_int_equal(txn_join(client, tx_call_context(call), NULL, &joined, NULL), TX_OK);
    assert_int_equal(txn_enlist(joined, "bank_b", conn.conn, conn.flags, NULL), TX_OK);
    assert_int_equal(step_run(joined, NULL), TX_OK);
    step_work(&conn, READ, &reply);
    assert_int_equal(txn_start_vote(joined, NULL), TX_OK);
    assert_int_equal(step_run(joined, NULL), TX_OK);
    assert_int_equal(commit_rank(joined->branches[0]), RANK_LOCKER);
    assert_int_equal(txn_accept(call, txn_vote_text(joined), NULL), TX_OK);
    txn_free(joined);
    assert_int_not_equal(mysql_query(other, READ " NOWAIT"), 0);
    kit_commit(t, TXN_COMPLETED);
    query(other, READ " NOWAIT");
    mysql_close(other);
}
STARTED_AS(test_a_services_lock_lasts_until_the_callers_commit, "as_announced_writer",
           START_ANNOUNCED + START_WRITER);
