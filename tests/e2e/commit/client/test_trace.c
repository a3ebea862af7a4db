/* test_trace: txn_trace() describes how a transaction has ended. */
#include <stddef.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static tx_client *client;
static PGconn *conn;
static txn *t;
static struct tx_trace trace;

FIXTURE(begin_writing)
{
    client = kit_default_client(&kit);
    conn = kit_connect(&kit, 0);
    t = kit_begin(client);
    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, "INSERT INTO receipts VALUES ('traced')");
}

FIXTURE(close_client)
{
    txn_free(t);
    PQfinish(conn);
    tx_client_close(client);
}

static void assert_trace(const char *outcome, const char *resources)
{
    assert_int_equal(txn_trace(t, &trace, sizeof trace), TX_OK);
    assert_string_equal(trace.outcome, outcome);
    assert_string_equal(trace.resources, resources);
}

SUITE(.set_up = begin_writing, .tear_down = close_client);
KIT(.mariadb = true);

TEST(test_two_writers_pass_every_phase)
{
    assert_int_equal(txn_exec(t, "bank_b", "INSERT INTO receipts VALUES ('traced')", 0, NULL, NULL, NULL),
                     TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    assert_trace("committed", "bank_a,bank_b");
    assert_string_not_equal(trace.id, "");
    assert_string_equal(trace.id, txn_id(t));
    assert_true(trace.prepare_us > 0 && trace.decide_us > 0 && trace.finish_us > 0);
}

TEST(test_an_early_call_fails_and_forces_no_decision)
{
    assert_int_equal(txn_trace(t, &trace, sizeof trace), TX_EINVAL);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    assert_trace("committed", "bank_a");
    assert_string_equal(trace.id, "");
}

TEST(test_a_failed_commit_has_waited_for_no_decision)
{
    PQclear(PQexec(conn, "SELECT 1 / 0"));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_EROLLBACK);
    assert_trace("rolled_back", "bank_a");
    assert_int_equal(trace.decide_us, 0);
}

TEST(test_a_rollback_is_no_commit)
{
    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    assert_trace("rolled_back", "bank_a");
}

TEST(test_a_branch_that_the_program_has_committed_is_no_rollback)
{
    int rc;

    kit_exec(conn, "COMMIT");
    rc = txn_commit(t, TXN_COMPLETED, NULL);
    assert_trace(rc == TX_EHEURISTIC ? "heuristic" : "hazard", "bank_a");
}

TEST(test_a_smaller_struct_is_not_overrun)
{
    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    trace.finish_us = UINT64_MAX;
    assert_int_equal(txn_trace(t, &trace, offsetof(struct tx_trace, finish_us)), TX_OK);
    assert_true(trace.finish_us == UINT64_MAX);
}
