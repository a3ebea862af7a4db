/* test_commit: everyday use on two real servers: commit and rollback with direct, remote and mixed branches,
 * the read-only and one-phase shortcuts, and outcome lookups. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/client_kit.h"

FIXTURE(open_group)
{
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "ALTER SYSTEM SET log_statement = 'all'");
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "SELECT pg_reload_conf()");
}

/* Helpers */

static txn *begin_direct(void)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    return t;
}

static void commit(txn *t, enum txn_return when)
{
    struct tx_error e;

    if (txn_commit(t, when, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
}

static txn_rows *exec_rows(txn *t, const char *resource, const char *sql, const char *value)
{
    struct tx_error e;
    txn_rows *rows;

    if (txn_exec(t, resource, sql, value != NULL, &value, &rows, &e) != TX_OK)
        fail_msg("txn_exec: %s", e.msg);
    return rows;
}

static void move_remote(txn *t, const char *resource, const char *receipt, int amount)
{
    char number[16];

    snprintf(number, sizeof number, "%d", amount);
    txn_rows_free(exec_rows(t, resource, "UPDATE accounts SET balance = balance + $1 WHERE id = 1", number));
    txn_rows_free(exec_rows(t, resource, "INSERT INTO receipts VALUES ($1)", receipt));
}

static void assert_outcome(const char *id, enum tx_outcome want)
{
    enum tx_outcome outcome;
    struct tx_error e;

    if (tx_client_outcome(client, id, &outcome, &e) != TX_OK)
        fail_msg("tx_client_outcome: %s", e.msg);
    assert_int_equal(outcome, want);
}

KIT();
SUITE(.open = open_group, .set_up = set_up_connections, .tear_down = tear_down_connections);

/* Direct branches */

TEST(test_commits_direct_branches)
{
    txn *t = begin_direct();

    kit_move(conn[0], "direct", -5);
    kit_move(conn[1], "direct", 5);
    commit(t, TXN_COMPLETED);
    /* With TXN_COMPLETED, the writes are visible as soon as the call returns. */
    assert_int_equal(kit_receipts(&kit, "direct"), 2);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
    txn_free(t);
    kit_assert_sound(&kit);
}

TEST(test_rolls_direct_branches_back)
{
    txn *t = begin_direct();
    struct tx_error e;

    kit_move(conn[0], "undone", -5);
    kit_move(conn[1], "undone", 5);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    assert_int_equal(kit_receipts(&kit, "undone"), 0);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EINVAL);
    assert_int_equal(txn_rollback(t, &e), TX_EINVAL);
    txn_free(t);
}

TEST(test_free_rolls_back)
{
    txn *t = begin_direct();

    kit_move(conn[0], "freed", -5);
    kit_move(conn[1], "freed", 5);
    txn_free(t);
    txn_free(NULL);
    assert_int_equal(kit_receipts(&kit, "freed"), 0);
    kit_assert_usable(conn[0]);
}

TEST(test_takes_a_transaction_block_as_it_is)
{
    PGresult *r;
    txn *t;

    kit_exec(conn[0], "BEGIN ISOLATION LEVEL SERIALIZABLE");
    kit_move(conn[0], "block", -5);
    t = begin_direct();
    r = PQexec(conn[0], "SHOW transaction_isolation");
    assert_string_equal(PQgetvalue(r, 0, 0), "serializable");
    PQclear(r);
    kit_move(conn[1], "block", 5);
    commit(t, TXN_COMPLETED);
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "block"), 2);
}

TEST(test_connections_serve_again_and_again)
{
    char receipt[32];

    for (int i = 0; i < 50; i++) {
        txn *t = begin_direct();

        snprintf(receipt, sizeof receipt, "again %d", i);
        kit_move(conn[0], receipt, -1);
        kit_move(conn[1], receipt, 1);
        if (i % 5 == 4)
            assert_int_equal(txn_rollback(t, NULL), TX_OK);
        else
            commit(t, TXN_COMPLETED);
        txn_free(t);
    }
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), 40);
    kit_assert_sound(&kit);
}

TEST(test_decision_logged_is_finished_by_agents)
{
    txn *t = begin_direct();

    kit_move(conn[0], "logged", -5);
    kit_move(conn[1], "logged", 5);
    commit(t, TXN_DECISION_LOGGED);
    txn_free(t);
    kit_assert_usable(conn[0]);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "logged"), 2);
}

/* Read-only and one-phase shortcuts */

TEST(test_read_only_branch_is_not_prepared)
{
    txn *t = kit_begin(client);
    char prepare[128];

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[0], "SELECT * FROM accounts WHERE id = 7");
    kit_exec(conn[1], "UPDATE accounts SET balance = balance WHERE id = 7");
    snprintf(prepare, sizeof prepare, "PREPARE TRANSACTION 'assent-%s", txn_id(t));
    commit(t, TXN_COMPLETED);
    txn_free(t);
    assert_true(world_server_logged(kit.bank[1], prepare));
    assert_false(world_server_logged(kit.bank[0], prepare));
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
}

TEST(test_single_writer_commits_in_one_phase)
{
    txn *t = begin_direct();

    kit_exec(conn[0], "SELECT * FROM accounts WHERE id = 7");
    kit_exec(conn[1], "UPDATE accounts SET balance = balance WHERE id = 8");
    commit(t, TXN_COMPLETED);
    assert_string_equal(txn_id(t), ""); /* the coordinator was not asked, so there is nothing to look up */
    txn_free(t);
    kit_assert_usable(conn[1]);
}

TEST(test_all_read_only)
{
    txn *t = begin_direct();

    kit_exec(conn[0], "SELECT 1");
    commit(t, TXN_COMPLETED);
    assert_string_equal(txn_id(t), "");
    txn_free(t);
    t = kit_begin(client);
    commit(t, TXN_COMPLETED); /* no branch at all */
    txn_free(t);
    kit_assert_usable(conn[0]);
}

/* Remote branches */

TEST(test_commits_remote_branches)
{
    txn *t = kit_begin(client);
    txn_rows *rows;

    move_remote(t, "bank_a", "remote", -5);
    move_remote(t, "bank_b", "remote", 5);
    rows = exec_rows(t, "bank_a", "SELECT name, NULL AS nothing FROM receipts WHERE name = $1", "remote");
    assert_int_equal(txn_rows_count(rows), 1);
    assert_int_equal(txn_rows_columns(rows), 2);
    assert_string_equal(txn_rows_name(rows, 1), "nothing");
    assert_string_equal(txn_rows_value(rows, 0, 0), "remote");
    assert_null(txn_rows_value(rows, 0, 1));
    assert_null(txn_rows_value(rows, 1, 0));
    assert_null(txn_rows_value(rows, 0, 2));
    txn_rows_free(rows);
    commit(t, TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "remote"), 2);
    txn_free(t);
    kit_assert_sound(&kit);
}

TEST(test_rows_affected_and_null_parameters)
{
    const char *values[2] = {NULL, "3"};
    struct tx_error e;
    txn_rows *rows;
    txn *t = kit_begin(client);

    rows = exec_rows(t, "bank_a", "UPDATE accounts SET balance = balance WHERE id <= $1", "10");
    assert_int_equal(txn_rows_affected(rows), 10);
    assert_int_equal(txn_rows_count(rows), 0);
    txn_rows_free(rows);
    assert_int_equal(txn_exec(t, "bank_a", "SELECT $1::text IS NULL, $2::int + 1", 2, values, &rows, &e),
                     TX_OK);
    assert_string_equal(txn_rows_value(rows, 0, 0), "t");
    assert_string_equal(txn_rows_value(rows, 0, 1), "4");
    txn_rows_free(rows);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    txn_free(t);
}

TEST(test_rolls_remote_branches_back)
{
    txn *t = kit_begin(client);

    move_remote(t, "bank_a", "remote undone", -5);
    move_remote(t, "bank_b", "remote undone", 5);
    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    txn_free(t);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "remote undone"), 0);
}

TEST(test_commits_mixed_branches)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn[0]);
    kit_move(conn[0], "mixed", -5);
    move_remote(t, "bank_b", "mixed", 5);
    commit(t, TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "mixed"), 2);
    kit_assert_usable(conn[0]);
    txn_free(t);
    kit_assert_sound(&kit);
}

TEST(test_single_remote_writer_commits_in_one_phase)
{
    txn *t = kit_begin(client);

    txn_rows_free(exec_rows(t, "bank_a", "UPDATE accounts SET balance = balance WHERE id = 9", NULL));
    commit(t, TXN_COMPLETED);
    assert_string_equal(txn_id(t), "");
    txn_free(t);
}

TEST(test_a_refused_statement_leaves_only_rollback)
{
    struct tx_error e;
    txn *t = kit_begin(client);

    move_remote(t, "bank_a", "refused", -5);
    assert_int_equal(txn_exec(t, "bank_b", "SELECT 1 / 0", 0, NULL, NULL, &e), TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "22012"));
    assert_non_null(strstr(e.msg, "division by zero"));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

/* The statement is refused, so the work is neither committed nor prepared under the application's name. */
TEST(test_a_statement_cannot_end_the_transaction)
{
    static const char *const sql[] = {"COMMIT", "/* /* */ */ COMMIT AND CHAIN", "-- x\rCOMMIT",
                                      "/* /* */ */ PREPARE TRANSACTION 'foo'"};

    for (size_t i = 0; i < sizeof sql / sizeof *sql; i++) {
        struct tx_error e;
        txn *t = kit_begin(client);

        move_remote(t, "bank_a", "ended", -5);
        assert_int_equal(txn_exec(t, "bank_a", sql[i], 0, NULL, NULL, &e), TX_EREFUSED);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
        txn_free(t);
    }
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "ended"), 0);
}

TEST(test_unknown_resource)
{
    struct tx_error e;
    txn *t = kit_begin(client);

    assert_int_equal(txn_exec(t, "bank_z", "SELECT 1", 0, NULL, NULL, &e), TX_ENOTFOUND);
    assert_non_null(strstr(e.msg, "bank_z"));
    txn_free(t);
}

/* Outcomes */

TEST(test_outcomes)
{
    char id[KIT_ID_SIZE];
    txn *t = begin_direct();

    snprintf(id, sizeof id, "%s", txn_id(t));
    assert_outcome(id, TX_OUTCOME_PENDING);
    kit_move(conn[0], "looked up", -5);
    kit_move(conn[1], "looked up", 5);
    assert_outcome(id, TX_OUTCOME_PENDING);
    commit(t, TXN_COMPLETED);
    assert_outcome(id, TX_OUTCOME_COMMITTED);
    txn_free(t);
}

/* The ledger drops the record once the client has acknowledged it. A lookup must not answer "aborted" then. */
TEST(test_outcome_of_what_is_finished_and_acknowledged)
{
    char id[KIT_ID_SIZE];
    txn *t = begin_direct();

    snprintf(id, sizeof id, "%s", txn_id(t));
    kit_move(conn[0], "acknowledged", -5);
    kit_move(conn[1], "acknowledged", 5);
    commit(t, TXN_COMPLETED);
    txn_free(t);
    tx_client_close(client);
    client = kit_client(&kit);
    assert_outcome(id, TX_OUTCOME_FORGOTTEN);
}

/* A transaction without a record stops being pending when its last call returns, although the coordinators
 * learn of its end only later. */
TEST(test_outcome_of_what_left_no_record)
{
    char id[3][KIT_ID_SIZE];
    txn *t = begin_direct();

    snprintf(id[0], KIT_ID_SIZE, "%s", txn_id(t));
    kit_move(conn[0], "never", -5);
    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    assert_outcome(id[0], TX_OUTCOME_FORGOTTEN);
    txn_free(t);
    t = kit_begin(client);
    snprintf(id[1], KIT_ID_SIZE, "%s", txn_id(t));
    commit(t, TXN_COMPLETED);
    assert_outcome(id[1], TX_OUTCOME_FORGOTTEN);
    txn_free(t);
    t = begin_direct();
    snprintf(id[2], KIT_ID_SIZE, "%s", txn_id(t));
    kit_exec(conn[0], "SELECT 1");
    commit(t, TXN_COMPLETED);
    for (int i = 0; i < 3; i++)
        assert_outcome(id[i], TX_OUTCOME_FORGOTTEN);
    txn_free(t);
}

TEST(test_outcome_of_what_never_was)
{
    enum tx_outcome outcome;
    struct tx_error e;
    txn *t = kit_begin(client);
    char id[KIT_ID_SIZE];

    assert_int_equal(tx_client_outcome(client, "no id", &outcome, &e), TX_EINVAL);
    snprintf(id, sizeof id, "%s", txn_id(t));
    id[0] = id[0] == 'a' ? 'b' : 'a'; /* an id of another group */
    assert_int_equal(tx_client_outcome(client, id, &outcome, &e), TX_ENOTFOUND);
    snprintf(id, sizeof id, "%s", txn_id(t));
    id[strlen(id) - 1] = id[strlen(id) - 1] == 'a' ? 'b' : 'a'; /* a wrong nonce */
    assert_int_equal(tx_client_outcome(client, id, &outcome, &e), TX_ENOTFOUND);
    txn_free(t);
}

TEST(test_single_writer_whose_id_was_asked_for_is_logged)
{
    txn *t = kit_begin(client);
    char id[KIT_ID_SIZE];

    snprintf(id, sizeof id, "%s", txn_id(t));
    kit_enlist(t, "bank_a", conn[0]);
    kit_exec(conn[0], "UPDATE accounts SET balance = balance WHERE id = 9");
    commit(t, TXN_COMPLETED);
    assert_outcome(id, TX_OUTCOME_COMMITTED);
    txn_free(t);
}
