/* test_refusals: what PostgreSQL cannot prepare, and what applications do wrong: each gives an error that names
 * the cause and the remedy, everything is rolled back, and the connections can be used again. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/client_kit.h"

static struct world_server *bank_0; /* max_prepared_transactions = 0 */
static struct world_server *bank_1; /* max_prepared_transactions = 1 */

FIXTURE(open_group)
{
    struct world_server_options none = {.no_prepared_transactions = true},
                                one = {.max_prepared_transactions = 1};

    bank_0 = world_server_new(kit.world, "bank_0", &none);
    bank_1 = world_server_new(kit.world, "bank_1", &one);
    world_accounts(bank_0, 1, 0);
    world_accounts(bank_1, 1, 0);
}

static txn *begin_both(void)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], "refused", -5);
    kit_move(conn[1], "refused", 5);
    return t;
}

/* Asserts that the message contains each of `words`, ignoring case. The words are separated by "|". */
static void assert_says(const struct tx_error *e, const char *words)
{
    char copy[256], *rest = copy, *word;

    snprintf(copy, sizeof copy, "%s", words);
    while ((word = strsep(&rest, "|")) != NULL) {
        if (strcasestr(e->msg, word) == NULL)
            fail_msg("\"%s\" does not say \"%s\"", e->msg, word);
    }
}

/* Asserts that the commit fails with these words and leaves nothing behind. */
static void assert_refused(txn *t, const char *words)
{
    struct tx_error e;

    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_int_equal(e.code, TX_EROLLBACK);
    assert_says(&e, words);
    txn_free(t);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

/* What PostgreSQL cannot prepare */

static void refuse_after(const char *sql, const char *words)
{
    txn *t = begin_both();

    kit_exec(conn[1], sql);
    assert_refused(t, words);
}

KIT();
SUITE(.open = open_group, .set_up = set_up_connections, .tear_down = tear_down_connections);

TEST(test_temporary_table)
{
    refuse_after("CREATE TEMP TABLE scratch (x int)", "bank_b|temporary");
}

TEST(test_notify)
{
    refuse_after("NOTIFY news", "bank_b|NOTIFY|Procrastinate, River, Graphile Worker|jobs.md");
}

TEST(test_listen)
{
    refuse_after("LISTEN news", "bank_b|LISTEN");
}

TEST(test_cursor_with_hold)
{
    refuse_after("DECLARE c CURSOR WITH HOLD FOR SELECT 1", "bank_b|WITH HOLD");
}

TEST(test_exported_snapshot)
{
    refuse_after("SELECT pg_export_snapshot()", "bank_b|snapshot");
}

TEST(test_advisory_locks)
{
    refuse_after("SELECT pg_advisory_lock(1), pg_advisory_xact_lock(1)", "bank_b|the session's advisory locks");
}

TEST(test_deferred_constraint)
{
    refuse_after("INSERT INTO checked VALUES (1), (1)", "bank_b|23505");
}

TEST(test_serialization_failure)
{
    txn *t;

    kit_exec(conn[1], "BEGIN ISOLATION LEVEL SERIALIZABLE");
    t = begin_both();
    /* The other transaction read what this one wrote, and this one reads what the other writes. */
    kit_exec(conn[1], "SELECT * FROM checked");
    world_sql(kit.bank[1], "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM accounts;"
                           "INSERT INTO checked VALUES (77); COMMIT");
    assert_refused(t, "bank_b|40001");
}

TEST(test_failed_transaction)
{
    txn *t = begin_both();

    PQclear(PQexec(conn[1], "SELECT 1 / 0"));
    assert_refused(t, "bank_b|failed");
}

/* Slots */

/* A transaction over bank_a and one of the special servers. */
static txn *begin_with(PGconn *special, const char *name)
{
    txn *t = kit_begin(client);

    assert_non_null(special);
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, name, special);
    kit_move(conn[0], "refused", -5);
    kit_exec(special, "UPDATE accounts SET balance = balance + 5");
    return t;
}

TEST(test_prepared_transactions_switched_off)
{
    PGconn *special = world_server_connect(bank_0, "app");

    assert_refused(
        begin_with(special, "bank_0"),
        "bank_0|ALTER SYSTEM SET max_prepared_transactions = 200;|patronictl edit-config|restart the server");
    kit_assert_usable(special);
    PQfinish(special);
}

TEST(test_slots_full)
{
    PGconn *special = world_server_connect(bank_1, "app"), *other = world_server_connect(bank_1, "app");
    struct tx_error e;
    txn *t = begin_with(special, "bank_1");

    kit_exec(other, "BEGIN");
    kit_exec(other, "CREATE TABLE occupied ()");
    kit_exec(other, "PREPARE TRANSACTION 'somebody else''s'");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_says(
        &e, "bank_1|ALTER SYSTEM SET max_prepared_transactions = 2;|patronictl edit-config|restart the server");
    txn_free(t);
    kit_assert_usable(special);
    /* Assent must leave a prepared transaction alone if it is not one of its own. */
    world_sleep_ms(1000);
    assert_int_equal(world_prepared_count(bank_1), 1);
    kit_exec(other, "ROLLBACK PREPARED 'somebody else''s'");
    PQfinish(other);
    PQfinish(special);
    kit_assert_sound(&kit);
}

/* Connections in the wrong state */

TEST(test_connection_in_copy)
{
    txn *t = begin_both();
    struct tx_error e;

    PQclear(PQexec(conn[1], "COPY checked FROM STDIN"));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_says(&e, "bank_b|COPY");
    txn_free(t);
    kit_assert_sound(&kit);
    kit_assert_usable(conn[0]);
}

TEST(test_connection_busy)
{
    txn *t = begin_both();
    struct tx_error e;

    assert_int_equal(PQsendQuery(conn[1], "SELECT pg_sleep(0.1)"), 1);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_says(&e, "bank_b");
    txn_free(t);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

TEST(test_connection_in_pipeline_mode)
{
    txn *t = begin_both();
    struct tx_error e;

    assert_int_equal(PQenterPipelineMode(conn[1]), 1);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_says(&e, "bank_b|pipeline");
    txn_free(t);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

TEST(test_connection_lost)
{
    txn *t = begin_both();
    struct tx_error e;

    kit_end_session(&kit, 1, conn[1]);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_says(&e, "bank_b");
    txn_free(t);
    kit_assert_usable(conn[0]);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

/* Each connection is enlisted under the other's name, so agents would look for the branches in the wrong
 * database. */
TEST(test_swapped_names)
{
    static const enum txn_return when[] = {TXN_COMPLETED, TXN_DECISION_LOGGED};

    for (int i = 0; i < 2; i++) {
        txn *t = kit_begin(client);
        struct tx_error e;

        kit_enlist(t, "bank_a", conn[1]);
        kit_enlist(t, "bank_b", conn[0]);
        kit_move(conn[0], "refused", -5);
        kit_move(conn[1], "refused", 5);
        assert_int_equal(txn_commit(t, when[i], &e), TX_EROLLBACK);
        assert_says(&e, "bank_a: its connection leads to|another server|agent serves|own resource's name");
        txn_free(t);
        kit_assert_sound(&kit);
        assert_int_equal(kit_receipts(&kit, "refused"), 0);
    }
}

/* Enlisting */

static void assert_not_enlisted(txn *t, const char *resource, PGconn *c, const char *words)
{
    struct tx_error e;

    assert_int_equal(txn_enlist_pg(t, resource, c, &e), TX_EINVAL);
    assert_says(&e, words);
}

TEST(test_enlisting_in_a_wrong_state)
{
    PGconn *closed = PQconnectdb("host=127.0.0.1 port=1");
    txn *t = kit_begin(client), *other;

    assert_not_enlisted(t, "bank_a", NULL, "");
    assert_not_enlisted(t, "bank a!", conn[0], "");
    assert_not_enlisted(t, "bank_a", closed, "bank_a");
    PQfinish(closed);
    kit_enlist(t, "bank_a", conn[0]);
    assert_not_enlisted(t, "bank_a", conn[1], "bank_a");
    assert_not_enlisted(t, "bank_b", conn[0], "enlisted already, for bank_a");
    other = kit_begin(client);
    assert_not_enlisted(other, "bank_a", conn[0], "another transaction");
    txn_free(other);
    assert_int_equal(PQenterPipelineMode(conn[1]), 1);
    assert_not_enlisted(t, "bank_b", conn[1], "pipeline");
    assert_int_equal(PQexitPipelineMode(conn[1]), 1);
    kit_exec(conn[1], "BEGIN");
    PQclear(PQexec(conn[1], "SELECT 1 / 0"));
    assert_not_enlisted(t, "bank_b", conn[1], "failed");
    kit_exec(conn[1], "ROLLBACK");
    PQclear(PQexec(conn[1], "COPY checked TO STDOUT"));
    assert_not_enlisted(t, "bank_b", conn[1], "COPY");
    txn_free(t);
    kit_assert_usable(conn[0]);
}

/* A commit with an invalid mode has no effect: the transaction stays open. */
TEST(test_committing_in_no_known_way)
{
    txn *t = begin_both(), *next = kit_begin(client);
    struct tx_error e;

    assert_int_equal(txn_commit(t, (enum txn_return)77, &e), TX_EINVAL);
    assert_says(&e, "TXN_COMPLETED");
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    kit_enlist(next, "bank_a", conn[0]); /* allowed, because `t` has ended even though it is not freed */
    txn_free(next);
    txn_free(t);
    kit_assert_sound(&kit);
}
