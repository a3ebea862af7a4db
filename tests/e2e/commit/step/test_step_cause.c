/* test_step_cause: what txn_cause() reports for PostgreSQL's errors on each path, and enlisting with TXN_BEGUN.
 */
#include <stdio.h>

#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/step_banks_kit.h"

#define WRITE "UPDATE accounts SET balance = balance WHERE id = 5"
#define DUPLICATE "INSERT INTO deferred VALUES (1), (1)"
#define RAISE(sqlstate) "DO $$ BEGIN RAISE SQLSTATE '" sqlstate "'; END $$"

/* `expected` is "resource,sqlstate,is_temporary". */
static void assert_cause(const txn *t, const char *expected)
{
    struct tx_cause cause;
    char text[128];

    txn_cause(t, &cause, sizeof cause);
    snprintf(text, sizeof text, "%s,%s,%d", cause.resource, cause.sqlstate, cause.is_temporary);
    if (strcmp(text, expected) != 0 || cause.number != 0)
        fail_msg("got %s and %u, expected %s: %s", text, cause.number, expected, e.msg);
}

static void assert_commit_fails(txn *t, int code, const char *cause)
{
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_error(step_run(t, &e), code, "");
    assert_cause(t, cause);
    txn_free(t);
}

static int exec(txn *t, const char *sql)
{
    return txn_exec(t, "bank_b", sql, 0, NULL, NULL, &e);
}

/* Votes */

enum way { WAY_STEPS, WAY_LIBPQ, WAY_REMOTE, WAYS };

static void run_on_b(txn *t, enum way way, const char *sql)
{
    if (way == WAY_REMOTE)
        assert_error(exec(t, sql), TX_OK, "");
    else
        kit_exec(conns[1].pg, sql);
}

static txn *begin_on_b(enum way way, bool is_logged)
{
    txn *t = begin(0);

    if (is_logged)
        (void)txn_id(t);
    if (way == WAY_LIBPQ)
        kit_enlist(t, "bank_b", conns[1].pg);
    if (way == WAY_STEPS) {
        assert_int_equal(txn_enlist(t, "bank_b", conns[1].conn, 0, &e), TX_OK);
        assert_done(t);
    }
    return t;
}

static void assert_refused(txn *t, enum way way, const char *cause)
{
    if (way == WAY_STEPS) {
        assert_commit_fails(t, TX_EROLLBACK, cause);
        return;
    }
    assert_error(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "");
    assert_cause(t, cause);
    txn_free(t);
}

FIXTURE(open_group)
{
    world_sql(kit.bank[1], "CREATE TABLE deferred (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                           "CREATE TABLE skew (n int); GRANT ALL ON deferred, skew TO PUBLIC");
}

KIT();
SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_deferred_constraint)
{
    for (unsigned i = 0; i < 2 * WAYS; i++) {
        txn *t = begin_on_b(i / 2, i % 2);

        run_on_b(t, i / 2, DUPLICATE);
        assert_refused(t, i / 2, "bank_b,23505,0");
    }
}

/* Each transaction reads what the other writes. The one that ends last fails. */
TEST(test_serialization_failure)
{
    static const char *const skew[] = {"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
                                       "SELECT count(*) FROM skew", "INSERT INTO skew VALUES (1)"};
    PGconn *other = kit_connect(&kit, 1);

    for (unsigned i = 0; i < 2 * WAYS; i++) {
        txn *t = begin_on_b(i / 2, i % 2);

        kit_exec(other, "BEGIN");
        for (int j = 0; j < 3; j++) {
            kit_exec(other, skew[j]);
            run_on_b(t, i / 2, skew[j]);
        }
        kit_exec(other, "COMMIT");
        assert_refused(t, i / 2, "bank_b,40001,1");
    }
    PQfinish(other);
}

TEST(test_lost_connection)
{
    for (enum way way = 0; way < WAYS; way++) {
        txn *t = begin_on_b(way, true);
        struct tx_cause cause;

        run_on_b(t, way, WRITE);
        world_sql(
            kit.bank[1],
            "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE backend_xid IS NOT NULL");
        if (way == WAY_STEPS)
            assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
        assert_error(way == WAY_STEPS ? step_run(t, &e) : txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "");
        txn_cause(t, &cause, sizeof cause);
        assert_string_equal(cause.resource, "bank_b");
        if (!cause.is_temporary)
            fail_msg("not temporary: %s", e.msg);
        txn_free(t);
        step_close(&conns[1]);
        step_open_pg(&conns[1], kit_connect(&kit, 1), ALL_ABILITIES, true);
    }
}

static txn *begin_with_temporary_table(bool does_other_write)
{
    txn *t = begin(2);

    kit_exec(conns[0].pg, "CREATE TEMPORARY TABLE notes (n int) ON COMMIT DROP");
    kit_exec(conns[1].pg, does_other_write ? WRITE : "SELECT 1");
    return t;
}

TEST(test_temporary_table)
{
    transfer("both write");
    assert_error(commit(begin_with_temporary_table(false)), TX_OK, "");
    transfer("both write again");
    assert_commit_fails(begin_with_temporary_table(true), TX_EROLLBACK, "bank_a,0A000,0");
}

/* Statements */

TEST(test_ignored_statement)
{
    txn *t = begin_on_b(WAY_STEPS, false);

    PQclear(PQexec(conns[1].pg, RAISE("40001")));
    assert_refused(t, WAY_STEPS, "bank_b,25P02,0");
    assert_null(strstr(e.msg, "25P02"));
    t = begin_on_b(WAY_LIBPQ, false);
    PQclear(PQexec(conns[1].pg, "SELECT 1 / 0"));
    assert_refused(t, WAY_LIBPQ, "bank_b,22012,0");
}

TEST(test_remote_statement)
{
    static const char *const cases[][2] = {{"SELEKT 1", "bank_b,42601,0"}, {RAISE("40P01"), "bank_b,40P01,1"}};

    for (int i = 0; i < 2; i++) {
        const struct txn_typed_statement s = {"bank_b", cases[i][0], 0, NULL, NULL};
        txn *t = begin(0);

        assert_int_equal(txn_start_exec(t, &s, 1, 0, &e), TX_OK);
        assert_error(step_run(t, &e), TX_ESTATEMENT, "");
        assert_cause(t, cases[i][1]);
        assert_error(txn_exec(t, NULL, "", 0, NULL, NULL, &e), TX_EINVAL, "");
        assert_cause(t, ",,0");
        assert_error(exec(t, "SELECT 1"), TX_ESTATEMENT, "can only be rolled back");
        assert_cause(t, cases[i][1]);
        assert_commit_fails(t, TX_EROLLBACK, cases[i][1]);
    }
}

/* What the program has sent after its own COMMIT or ROLLBACK is committed. */
TEST(test_no_retry_after_an_ended_branch)
{
    static const char *const ends[] = {"COMMIT", "ROLLBACK"};

    for (int i = 0; i < 2; i++) {
        txn *t = begin(2);

        kit_exec(conns[1].pg, ends[i]);
        kit_end_session(&kit, 0, conns[0].pg);
        assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
        assert_error(step_run(t, &e), i == 0 ? TX_EHEURISTIC : TX_EHAZARD, "");
        assert_cause(t, ",,0");
        txn_free(t);
        step_close(&conns[0]);
        step_open_pg(&conns[0], kit_connect(&kit, 0), ALL_ABILITIES, true);
    }
}

/* Other calls */

TEST(test_lock_and_victim)
{
    txn *holder = begin(0), *t = begin(0);

    assert_cause(t, ",,0");
    assert_int_equal(txn_lock(holder, "stock", TX_LOCK_EXCLUSIVE, 0, &e), TX_OK);
    assert_int_equal(txn_lock(t, "stock", TX_LOCK_EXCLUSIVE, 0, &e), TX_ELOCKED);
    assert_cause(t, ",,1");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_cause(t, ",,0");
    txn_free(t);
    txn_free(holder);

    t = begin(0);
    t->listed.victim = VICTIM_OF_DEADLOCK;
    assert_int_equal(txn_check(t, &e), TX_EDEADLOCK);
    assert_cause(t, ",,1");
    assert_commit_fails(t, TX_EDEADLOCK, ",,1");
}

TEST(test_enlist)
{
    txn *t = start(2);

    kit_end_session(&kit, 1, conns[1].pg);
    assert_error(step_run(t, &e), TX_EIO, "");
    assert_cause(t, "bank_b,57P01,1");
    assert_commit_fails(t, TX_EROLLBACK, "bank_b,57P01,1");
}

TEST(test_silent_coordinator)
{
    txn *t;

    freeze_coordinator();
    new_client(100);
    t = start(0);
    assert_int_equal(step_run(t, &e), TX_OK);
    assert_int_not_equal(txn_lock(t, "a name", TX_LOCK_EXCLUSIVE, 0, &e), TX_OK);
    assert_cause(t, ",,1");
    txn_free(t);
    world_process_signal(kit.coordinator, SIGCONT);

    new_client(KIT_SETTLE_MS);
    transfer("identified");
    t = begin(2);
    move("in doubt");
    freeze_coordinator();
    client->commit_timeout_ms = 300;
    assert_commit_fails(t, TX_EINDOUBT, ",,0");
}

TEST(test_size_of_the_struct)
{
    struct {
        struct tx_cause cause;
        char later[8];
    } newer;
    txn *t = begin(0);

    assert_error(exec(t, RAISE("40001")), TX_ESTATEMENT, "");
    memset(&newer, 'x', sizeof newer);
    txn_cause(t, &newer.cause, offsetof(struct tx_cause, sqlstate));
    assert_string_equal(newer.cause.resource, "bank_b");
    assert_int_equal(newer.cause.sqlstate[0], 'x');
    txn_cause(t, &newer.cause, sizeof newer);
    assert_int_equal(newer.cause.is_temporary, 1);
    assert_int_equal(newer.later[7], 0);
    txn_free(t);
}

/* TXN_BEGUN */

static txn *start_begun(const char *sql)
{
    txn *t = start(0);

    kit_exec(conns[0].pg, sql);
    assert_int_equal(txn_enlist(t, "bank_a", conns[0].conn, TXN_BEGUN, &e), TX_OK);
    return t;
}

/* The first round also asks for the session, unlike the second. */
TEST(test_begun_keeps_its_options)
{
    for (int i = 0; i < 2; i++) {
        txn *t = start_begun("BEGIN ISOLATION LEVEL SERIALIZABLE");
        struct step_reply level;
        struct tx_request r;

        while (txn_step(t, &r) != TX_DONE) {
            step_serve(t, &r);
            assert_false(conns[0].warned);
        }
        assert_int_equal(r.result.code, TX_OK);
        step_execute(&conns[0], TX_QUERY, "SHOW transaction_isolation", &level);
        assert_string_equal(level.reply.text, "serializable");
        kit_move(conns[0].pg, i == 0 ? "begun" : "begun again", 0);
        assert_error(commit(t), TX_OK, "");
    }
    assert_int_equal(kit_receipts(&kit, "begun") + kit_receipts(&kit, "begun again"), 2);
    world_sql(kit.bank[0], "DELETE FROM receipts WHERE name IN ('begun', 'begun again')");
}

TEST(test_begun_is_refused)
{
    static const char *const cases[][2] = {{"SELECT 1", "in no transaction"},
                                           {"BEGIN; INSERT INTO receipts VALUES ('early')", "enlist it first"}};

    for (int i = 0; i < 2; i++) {
        txn *t = start_begun(cases[i][0]);

        assert_error(step_run(t, &e), TX_ESTATEMENT, cases[i][1]);
        assert_commit_fails(t, TX_EROLLBACK, "bank_a,,0");
        kit_assert_usable(conns[0].pg);
    }
    assert_int_equal(kit_receipts(&kit, "early"), 0);
}
