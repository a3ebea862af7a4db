/* test_step: what only the step-wise interface has: steps that wait instead of blocking, a client without a
 * coordinator, and the server's checks that replace libpq's hints. tests/e2e/drivers has the failures that all
 * drivers share. */
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/step_banks_kit.h"

/* Thaws the coordinator, and asserts that its answer makes the transaction's descriptor readable. */
static void thaw_coordinator(txn *t)
{
    struct pollfd fd = {txn_fd(t), POLLIN, 0};

    world_process_signal(kit.coordinator, SIGCONT);
    assert_int_equal(poll(&fd, 1, KIT_SETTLE_MS), 1);
}

KIT();
SUITE(.set_up = set_up, .tear_down = tear_down);

/* Steps that wait */

TEST(test_client_without_coordinator)
{
    txn *t;

    assert_int_equal(world_process_stop(kit.coordinator), 0);
    new_client(300);
    t = start(2);
    assert_error(step_run(t, &e), TX_OK, "still trying to open a session");
    move("without a session");
    assert_error(commit(t), TX_EROLLBACK, "needs a session");

    new_client(KIT_SETTLE_MS);
    t = start(2);
    run_until_waiting(t);
    world_process_start_ready(kit.coordinator, NULL);
    assert_done(t);
    move("late");
    assert_error(commit(t), TX_OK, "");
}

TEST(test_blocking_calls_on_a_new_client)
{
    kit_transfer(&kit, client);
}

TEST(test_freed_while_waiting_for_a_session)
{
    txn *t;

    freeze_coordinator();
    t = start(2);
    run_until_waiting(t);
    txn_free(t);
    world_process_signal(kit.coordinator, SIGCONT);
    transfer("after");
}

/* session_lost() is what the client calls when the group reports that the session has expired. */
TEST(test_renewed_session_does_not_block)
{
    struct tx_request r;
    txn *t;

    t = begin(0);
    session_lost(&client->session, t->id.session);
    txn_free(t);
    freeze_coordinator();
    t = start(2);
    assert_int_equal(txn_step(t, &r), TX_WAIT);
    assert_string_equal(txn_id(t), "");
    thaw_coordinator(t);
    assert_done(t);
    assert_string_not_equal(txn_id(t), "");
    move("renewed");
    assert_error(commit(t), TX_OK, "");
}

/* The first commit asks for the resources' identity before it has any SQL to hand out. */
TEST(test_identity_and_decision_do_not_block)
{
    struct tx_request r;
    txn *t = begin(2);

    move("frozen");
    freeze_coordinator();
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_WAIT);
    assert_int_equal(r.result.code, TX_EINVAL);
    while (world_sql_number(kit.bank[1], "SELECT count(*) FROM pg_prepared_xacts") == 0) {
        assert_int_not_equal(txn_step(t, &r), TX_DONE);
        step_serve(t, &r);
    }
    run_until_waiting(t);
    assert_int_equal(kit_receipts(&kit, "frozen"), 0);
    thaw_coordinator(t);
    assert_done(t);
    assert_int_equal(kit_receipts(&kit, "frozen"), 2);
    assert_int_equal(txn_step(t, &r), TX_DONE);
    assert_int_equal(r.result.code, TX_EINVAL); /* the result comes only once */
    assert_int_equal(poll(&(struct pollfd){txn_fd(t), POLLIN, 0}, 1, 0), 0);
    txn_free(t);
}

TEST(test_branches_begin_in_one_round_trip)
{
    struct tx_request r[3];
    txn *t;

    transfer("first");
    t = start(2);
    assert_int_equal(txn_step(t, &r[0]), TX_SCRIPT);
    assert_int_equal(txn_step(t, &r[1]), TX_SCRIPT);
    assert_int_equal(txn_step(t, &r[2]), TX_WAIT);
    step_serve(t, &r[1]);
    step_serve(t, &r[0]);
    assert_int_equal(txn_step(t, &r[2]), TX_DONE);
    assert_int_equal(r[2].result.code, TX_OK);
    kit_exec(conns[0].pg, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
    move("second");
    assert_error(commit(t), TX_OK, "");
}

static void reconnect_with_tags(void)
{
    step_close(&conns[0]);
    step_open_pg(&conns[0], kit_connect(&kit, 0), ALL_ABILITIES | TX_TAGS, true);
}

static void work(const char *sql)
{
    struct step_reply result;

    step_work(&conns[0], sql, &result);
    assert_int_equal(result.reply.kind, TX_REPLY_OK);
}

/* The first round also asks for the session. */
TEST(test_short_begin_leaves_isolation_open)
{
    reconnect_with_tags();
    for (int round = 0; round < 2; round++) {
        txn *t = start(0);

        kit_exec(conns[0].pg, "BEGIN");
        assert_error(txn_enlist(t, banks[0], conns[0].conn, TXN_BEGUN | TXN_IDLE, &e), TX_OK, "");
        assert_done(t);
        kit_exec(conns[0].pg, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
        assert_error(commit(t), TX_OK, "");
    }
}

TEST(test_tags_show_a_commit_after_a_savepoint)
{
    txn *t;

    reconnect_with_tags();
    t = begin(1);
    work("SAVEPOINT s; ROLLBACK TO s");
    work("COMMIT");
    assert_error(commit(t), TX_EHEURISTIC, "COMMIT was sent");
}

TEST(test_stray_rollback_before_a_repeated_vote)
{
    struct tx_request r;
    txn *t;

    reconnect_with_tags();
    work("SELECT 1");
    transfer("learns");
    transfer("prepares");
    t = begin(2);
    move("misses");
    work("DO 'BEGIN EXECUTE ''DEALLOCATE ALL''; END'");
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK, "");
    while (txn_step(t, &r) != TX_DONE) {
        if (r.action == TX_SCRIPT && strstr(r.sql, "ROLLBACK TO") != NULL)
            work("ROLLBACK");
        step_serve(t, &r);
    }
    assert_int_equal(r.result.code, TX_EHAZARD);
    txn_free(t);
}

/* With blocking calls, one thread would wait for itself here. */
TEST(test_lock_waits_on_one_thread)
{
    txn *first = begin(0), *second = begin(0);

    assert_int_equal(txn_start_lock(first, "stock", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e), TX_OK);
    assert_done(first);
    assert_int_equal(txn_start_lock(second, "stock", TX_LOCK_EXCLUSIVE, 0, &e), TX_OK);
    assert_error(step_run(second, &e), TX_ELOCKED, "stock");
    assert_int_equal(txn_start_lock(second, "stock", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e), TX_OK);
    run_until_waiting(second);
    assert_error(txn_start_commit(second, TXN_COMPLETED, &e), TX_EINVAL, "operation in progress");
    assert_error(commit(first), TX_OK, "");
    assert_done(second);
    assert_error(commit(second), TX_OK, "");
}

/* If txn_free() waited for the lock's time limit, the first transaction would be too old to commit. */
TEST(test_freed_while_waiting_for_a_lock)
{
    txn *first = begin(0), *second = begin(0);

    assert_int_equal(txn_lock(first, "stock", TX_LOCK_EXCLUSIVE, 0, &e), TX_OK);
    assert_int_equal(txn_start_lock(second, "stock", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e), TX_OK);
    run_until_waiting(second);
    txn_free(second);
    assert_error(commit(first), TX_OK, "");
    kit_await_admin(&kit, WORLD_ARGS("locks"), 0, "No lock is held.");
}

TEST(test_required_lock)
{
    txn *t = begin(0);
    tx_lock *lock;

    assert_int_equal(tx_lock_acquire(client, "job", TX_LOCK_EXCLUSIVE, 0, &lock, &e), TX_OK);
    assert_int_equal(txn_start_require_lock(t, lock, &e), TX_OK);
    assert_done(t);
    kit_assert_admin(&kit, WORLD_ARGS("unlock", "job", "--yes"), 0, "broken");
    assert_error(commit(t), TX_EROLLBACK, "job");
    (void)tx_lock_release(lock, NULL);
}

TEST(test_remote_statement_waits_on_one_thread)
{
    txn_rows *rows = NULL;
    const struct txn_typed_statement read = {"bank_b", "SELECT balance FROM accounts WHERE id = 1 FOR UPDATE",
                                             0, NULL, &rows};
    long long before = world_sql_number(kit.bank[1], "SELECT balance FROM accounts WHERE id = 1");
    txn *first = begin(2), *second = begin(0);

    move("holder");
    assert_int_equal(txn_start_exec(second, &read, 1, 0, &e), TX_OK);
    run_until_waiting(second);
    assert_error(commit(first), TX_OK, "");
    assert_done(second);
    assert_int_equal(strtoll(txn_rows_value(rows, 0, 0), NULL, 10), before + 1);
    txn_rows_free(rows);
    assert_error(commit(second), TX_OK, "");
}

/* A binding may learn of a closed connection from an event, and then never get to reply. */
TEST(test_freed_connection_ends_the_wait)
{
    struct tx_request r;
    txn *t = begin(1);

    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_SCRIPT);
    assert_int_equal(txn_step(t, &r), TX_WAIT);
    step_close(&conns[0]);
    assert_int_equal(poll(&(struct pollfd){txn_fd(t), POLLIN, 0}, 1, 0), 1);
    assert_error(step_run(t, &e), TX_EROLLBACK, "connection lost");
    txn_free(t);
}

/* The server's checks */

TEST(test_wrong_resource)
{
    txn *t = start(0);

    for (int i = 0; i < 2; i++)
        assert_int_equal(txn_enlist(t, banks[1 - i], conns[i].conn, 0, &e), TX_OK);
    assert_done(t);
    move("swapped");
    assert_error(commit(t), TX_EROLLBACK, "enlist it under its own resource's name");
    assert_int_equal(kit_receipts(&kit, "swapped"), 0);
}

TEST(test_earlier_work_is_never_committed)
{
    txn *t = start(2);

    kit_exec(conns[0].pg, "BEGIN");
    kit_move(conns[0].pg, "earlier", -1);
    assert_error(step_run(t, &e), TX_ESTATEMENT, "enlist it first");
    assert_error(commit(t), TX_EROLLBACK, "enlist it first");
    assert_int_equal(kit_receipts(&kit, "earlier"), 0);
    kit_assert_usable(conns[0].pg);
    kit_assert_usable(conns[1].pg);
}

static txn *adopt(const char *receipt)
{
    txn *t = start(0);

    for (int i = 0; i < 2; i++) {
        kit_exec(conns[i].pg, "BEGIN");
        assert_int_equal(txn_enlist(t, banks[i], conns[i].conn, TXN_ADOPT, &e), TX_OK);
    }
    move(receipt);
    assert_done(t);
    return t;
}

TEST(test_adopted_transaction)
{
    txn *t = adopt("kept");

    assert_error(commit(t), TX_OK, "");
    assert_int_equal(kit_receipts(&kit, "kept"), 2);

    t = adopt("failed");
    PQclear(PQexec(conns[1].pg, "SELECT 1 / 0"));
    assert_error(commit(t), TX_EROLLBACK, "bank_b: a statement had failed, and the program went on");

    t = adopt("ended");
    kit_exec(conns[0].pg, "ROLLBACK");
    assert_error(commit(t), TX_EHAZARD, "bank_a");

    t = adopt("committed");
    kit_exec(conns[0].pg, "COMMIT");
    kit_exec(conns[1].pg, "COMMIT");
    assert_int_equal(txn_start_rollback(t, &e), TX_OK);
    assert_error(step_run(t, &e), TX_EHEURISTIC, "COMMIT was sent");
    txn_free(t);
    kit_assert_usable(conns[0].pg);
    kit_assert_usable(conns[1].pg);

    t = start(0);
    assert_int_equal(txn_enlist(t, "bank_a", conns[0].conn, TXN_ADOPT, &e), TX_OK);
    assert_error(step_run(t, &e), TX_ESTATEMENT, "without TXN_ADOPT");
    txn_free(t);
}

TEST(test_reset_session)
{
    txn *t = begin(2);

    move("inside");
    kit_exec(conns[0].pg, "RESET ALL");
    assert_error(commit(t), TX_OK, "");
    assert_int_equal(kit_receipts(&kit, "inside"), 2);

    t = begin(2);
    kit_exec(conns[0].pg, "ROLLBACK AND CHAIN; RESET ALL");
    move("foreign");
    assert_error(commit(t), TX_EHAZARD, "bank_a");
    assert_int_equal(kit_receipts(&kit, "foreign"), 0);

    t = begin(2);
    move("after");
    kit_exec(conns[0].pg, "ROLLBACK; RESET ALL");
    assert_error(commit(t), TX_EHAZARD, "RESET ALL");
}

/* A connection that was opened before the right was revoked can lose one transaction. Without its pid, libtx
 * asks before each branch. */
TEST(test_rights_revoked_from_public)
{
    static const char *const rights[] = {"EXECUTE ON FUNCTION query_to_xml", "SELECT ON pg_transform"};

    for (int i = 0; i < 4; i++) {
        char receipt[16];
        txn *t;

        step_close(&conns[0]);
        step_open_pg(&conns[0], kit_connect(&kit, 0), ALL_ABILITIES, i % 2 == 0);
        snprintf(receipt, sizeof receipt, "before %d", i);
        transfer(receipt);
        world_sql(kit.bank[0], "REVOKE %s FROM PUBLIC", rights[i / 2]);
        t = start(2);
        (void)step_run(t, &e); /* the token is taken at the begin, and sought at the commit */
        if (i == 0) /* Remove the marker, because the prepared question needs no right while it is there. */
            kit_exec(conns[0].pg, "RESET ALL");
        assert_error(commit(t), i % 2 == 0 ? TX_EROLLBACK : TX_OK, i % 2 == 0 ? "42501" : "");
        for (int is_new = 0; is_new < 2; is_new++) {
            snprintf(receipt, sizeof receipt, "after %d %d", i, is_new);
            transfer(receipt);
            assert_error(commit(begin(1)), TX_OK, "");
            step_close(&conns[0]);
            step_open_pg(&conns[0], kit_connect(&kit, 0), ALL_ABILITIES, i % 2 == 0);
        }
        t = begin(2);
        kit_exec(conns[0].pg, "ROLLBACK AND CHAIN; RESET ALL");
        move("foreign");
        assert_error(commit(t), TX_EHAZARD, "bank_a");
        assert_int_equal(kit_receipts(&kit, "foreign"), 0);
        world_sql(kit.bank[0], "GRANT %s TO PUBLIC", rights[i / 2]);
    }
}

TEST(test_update_of_no_row_beside_a_notify)
{
    txn *t = begin(2);

    kit_exec(conns[0].pg, "UPDATE accounts SET balance = balance WHERE id = 1; NOTIFY news");
    tx_conn_note_result(conns[0].conn, "UPDATE 1", 'T');
    kit_exec(conns[1].pg, "UPDATE accounts SET balance = 0 WHERE id = -1");
    tx_conn_note_result(conns[1].conn, "UPDATE 0", 'T');
    assert_error(commit(t), TX_OK, "");
}

TEST(test_wrong_kind)
{
    txn *t;

    tx_conn_free(conns[0].conn);
    assert_int_equal(tx_conn_new(&conns[0].conn, TX_MARIADB, 0, 0, &conns[0], &e), TX_OK);
    t = start(1);
    assert_error(step_run(t, &e), TX_EIO, "check the tx_conn's kind");
    txn_free(t);
}

/* The branch was found to be read-only, so it would commit before the decision. */
TEST(test_stray_write_after_the_question)
{
    struct tx_request r;
    txn *t = begin(1);

    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_SCRIPT);
    step_serve(t, &r);
    kit_move(conns[0].pg, "stray", -1);
    assert_error(step_run(t, &e), TX_EROLLBACK, "used during the commit");
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "stray"), 0);
}

/* PREPARE would refuse NOTIFY, and a temporary table even if it was only read. */
TEST(test_earlier_writes_do_not_matter)
{
    static const char *const work[] = {"SELECT FROM notes", "INSERT INTO notes VALUES (1)",
                                       "UPDATE accounts SET balance = balance; NOTIFY news"};

    kit_exec(conns[0].pg, "CREATE TEMPORARY TABLE notes (n int)");
    for (int i = 0; i < 3; i++) {
        txn *t;

        transfer(work[i]);
        t = begin(2);
        kit_exec(conns[0].pg, work[i]);
        assert_error(commit(t), TX_OK, "");
    }
}

TEST(test_noted_writers_prepare_at_once_and_commit_in_reverse)
{
    struct tx_request r;
    txn *t = begin(2);
    int n = 0;

    move("noted");
    for (int i = 0; i < 2; i++)
        tx_conn_note_write(conns[i].conn);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    for (; txn_step(t, &r) != TX_DONE; step_serve(t, &r)) {
        if (r.action == TX_WAIT)
            continue;
        assert_non_null(strstr(r.sql, n < 2 ? "PREPARE TRANSACTION" : "COMMIT PREPARED"));
        assert_ptr_equal(r.user, &conns[n == 1 || n == 2]);
        n++;
    }
    assert_int_equal(r.result.code, TX_OK);
    assert_int_equal(n, 4);
    txn_free(t);
}

TEST(test_ability_that_the_driver_lacks)
{
    txn *t = begin(2);

    conns[0].abilities = 0;
    move("no value");
    assert_error(commit(t), TX_EROLLBACK, "check the driver's abilities");
    assert_null(conns[0].pg);
    assert_int_equal(kit_receipts(&kit, "no value"), 0);
}

/* Makes a cancel request arrive while bank_a commits or prepares this receipt. The server finishes that, logs
 * the statement's duration, and only then reports the cancel. */
static void arrange_late_cancel(const char *receipt)
{
    world_sql(kit.bank[0],
              "CREATE FUNCTION cancel_late() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN"
              " PERFORM set_config('log_duration', 'on', false);"
              " RETURN CASE WHEN pg_cancel_backend(pg_backend_pid()) THEN NEW END; END $$ SECURITY DEFINER;"
              "CREATE CONSTRAINT TRIGGER cancel_late AFTER INSERT ON receipts INITIALLY DEFERRED"
              " FOR EACH ROW WHEN (NEW.name = '%s') EXECUTE FUNCTION cancel_late()",
              receipt);
}

TEST(test_cancel_after_the_prepare)
{
    txn *t;
    int rc;

    arrange_late_cancel("prepared");
    t = begin(2);
    move("prepared");
    rc = commit(t);
    world_sql(kit.bank[0], "DROP FUNCTION cancel_late CASCADE");
    assert_error(rc, TX_EROLLBACK, "57014");
    assert_int_equal(kit_receipts(&kit, "prepared"), 0);
}

TEST(test_cancel_after_the_commit)
{
    txn *t;
    int rc;

    arrange_late_cancel("committed");
    t = begin(1);
    kit_move(conns[0].pg, "committed", 0);
    rc = commit(t);
    world_sql(kit.bank[0], "DROP FUNCTION cancel_late CASCADE");
    assert_int_equal(world_sql_number(kit.bank[0], "WITH d AS (DELETE FROM receipts RETURNING 1)"
                                                   " SELECT count(*) FROM d"),
                     1);
    assert_error(rc, TX_OK, "");
}

/* Executes a one-phase commit, but replies with this error. */
static void assert_no_refusal(const char *sqlstate, const char *text)
{
    const struct tx_reply error = {.kind = TX_REPLY_ERROR, .sqlstate = sqlstate, .text = text};
    struct step_reply ignored;
    struct tx_request r;
    txn *t = begin(1);

    kit_move(conns[0].pg, "committed", 0);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    while (txn_step(t, &r) != TX_SCRIPT || strstr(r.sql, "COMMIT") == NULL)
        step_serve(t, &r);
    step_execute(r.user, r.action, r.sql, &ignored);
    assert_int_equal(txn_reply(t, r.id, &error, &e), TX_OK);
    assert_int_equal(kit_receipts(&kit, "committed"), 1);
    world_sql(kit.bank[0], "DELETE FROM receipts");
    assert_done(t);
    txn_free(t);
}

/* JDBC's executeUpdate() executes the whole script, and then complains about the guard's row. */
TEST(test_complaint_of_the_driver_is_no_refusal)
{
    assert_no_refusal("0100E", "A result was returned when none was expected.");
}

TEST(test_panic_is_no_refusal)
{
    assert_no_refusal("42501", "could not open file \"pg_wal/000000010000000000000002\": Permission denied");
}

/* Otherwise the connection would count as one to a primary, and the standby would refuse each commit. */
TEST(test_standby_is_asked_again_after_a_refusal)
{
    struct step_reply answer;
    struct tx_request r;
    txn *t = begin(0);

    assert_int_equal(txn_enlist(t, "bank_a", conns[0].conn, TXN_ADOPT, &e), TX_OK);
    assert_int_equal(txn_step(t, &r), TX_QUERY);
    step_execute(r.user, r.action, r.sql, &answer);
    strcpy(strrchr(answer.text, ','), ",t)"); /* pg_is_in_recovery() */
    assert_int_equal(txn_reply(t, r.id, &answer.reply, &e), TX_OK);
    assert_error(step_run(t, &e), TX_ESTATEMENT, "without TXN_ADOPT");
    assert_error(commit(t), TX_EROLLBACK, "without TXN_ADOPT");

    t = start(1);
    assert_int_equal(txn_step(t, &r), TX_QUERY);
    txn_free(t);
}

TEST(test_interfaces_do_not_mix)
{
    PGconn *handle = kit_connect(&kit, 1);
    txn *t = begin(1);

    assert_error(txn_enlist_pg(t, "bank_b", handle, &e), TX_EINVAL, "txn_start_commit()");
    assert_error(txn_commit(t, TXN_COMPLETED, &e), TX_EINVAL, "txn_start_commit()");
    assert_error(txn_rollback(t, &e), TX_EINVAL, "txn_start_rollback()");
    assert_error(txn_enlist(t, "bank_b", conns[0].conn, 0, &e), TX_EINVAL, "enlisted already");
    assert_error(commit(t), TX_EROLLBACK, "enlisted already");

    t = kit_begin(client);
    kit_enlist(t, "bank_b", handle);
    assert_error(txn_enlist(t, "bank_a", conns[0].conn, 0, &e), TX_EINVAL, "txn_commit()");
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_EINVAL, "txn_commit()");
    assert_error(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "enlist bank_a");
    txn_free(t);
    PQfinish(handle);
}

TEST(test_optional_branch_may_be_lost)
{
    struct tx_request r;
    txn *t = begin(1);

    assert_error(txn_enlist(t, banks[1], conns[1].conn, TXN_OPTIONAL, &e), TX_OK, "");
    assert_int_equal(txn_step(t, &r), TX_QUERY);
    assert_int_equal(txn_reply(t, r.id, &(struct tx_reply){.kind = TX_REPLY_LOST}, &e), TX_OK);
    assert_error(step_run(t, &e), TX_EIO, "bank_b");
    step_close(&conns[1]);
    step_open_pg(&conns[1], kit_connect(&kit, 1), ALL_ABILITIES, true);
    assert_error(txn_enlist(t, banks[1], conns[1].conn, TXN_OPTIONAL, &e), TX_OK, "");
    assert_done(t);
    move("again");
    assert_error(commit(t), TX_OK, "");
    assert_int_equal(kit_receipts(&kit, "again"), 2);
}

TEST(test_optional_branch_hides_no_other_failure)
{
    struct tx_request first, second;
    txn *t = start(1);

    assert_error(txn_enlist(t, banks[1], conns[1].conn, TXN_OPTIONAL, &e), TX_OK, "");
    while (txn_step(t, &first) == TX_WAIT)
        step_serve(t, &first);
    assert_int_equal(txn_step(t, &second), TX_QUERY);
    assert_int_equal(txn_reply(t, second.id, &(struct tx_reply){.kind = TX_REPLY_LOST}, &e), TX_OK);
    assert_int_equal(txn_step(t, &second), TX_WAIT);
    assert_int_equal(txn_reply(t, first.id, &(struct tx_reply){.kind = TX_REPLY_LOST}, &e), TX_OK);
    assert_error(step_run(t, &e), TX_EIO, "bank_b");
    assert_error(commit(t), TX_EROLLBACK, "bank_a");
}

/* Commits with txn_drive(), and returns the number of ROLLBACKs that it has asked for. */
static int drive_commit(txn *t)
{
    struct tx_request r;
    int n = 0;

    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK, "");
    while (txn_drive(t, &r) != TX_DONE) {
        assert_int_equal(r.action, TX_WAIT);
        if (r.conn == NULL)
            continue;
        assert_int_equal(PQtransactionStatus(((struct step_conn *)r.user)->pg), PQTRANS_INTRANS);
        kit_exec(((struct step_conn *)r.user)->pg, "ROLLBACK");
        if (++n == 2) /* both have come before the decision, if the coordinator was frozen */
            world_process_signal(kit.coordinator, SIGCONT);
    }
    assert_int_equal(r.result.code, TX_OK);
    txn_free(t);
    return n;
}

TEST(test_reopened_transactions_end_during_the_decision)
{
    txn *t;

    for (int i = 0; i < 2; i++) {
        step_close(&conns[i]);
        step_open_pg(&conns[i], kit_connect(&kit, i), ALL_ABILITIES | TX_REOPENS, true);
        assert_error(tx_conn_watch_libpq(conns[i].conn, conns[i].pg, "libpq.so.5", PQlibVersion(), &e), TX_OK,
                     "");
    }
    transfer("known");
    t = begin(1);
    kit_exec(conns[0].pg, "SELECT pg_current_xact_id()");
    assert_int_equal(drive_commit(t), 0);
    assert_int_equal(PQtransactionStatus(conns[0].pg), PQTRANS_INTRANS);
    kit_exec(conns[0].pg, "ROLLBACK");

    t = begin(2);
    move("reopened");
    freeze_coordinator();
    assert_int_equal(drive_commit(t), 2);
    assert_int_equal(kit_receipts(&kit, "reopened"), 2);
    assert_int_equal(PQtransactionStatus(conns[1].pg), PQTRANS_IDLE);
}
