/* test_connection_reuse: the application, its driver or its pool ends or reuses an enlisted connection before
 * the transaction is over. libtx must report the true outcome, and leave the other work on that connection
 * alone. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/client_kit.h"

enum { STATEMENTS = 6 };

/* A test case: statements that are sent on bank_b's connection after the transaction's own work. */
struct row {
    const char *name;
    const char *sent[STATEMENTS];
    int rc;      /* expected from txn_commit(); TX_OK if the statements are harmless */
    bool kept;   /* the statements commit bank_b's branch */
    bool failed; /* the statements leave another, failed transaction open */
};

#define NEXT "INSERT INTO receipts VALUES ('next')"
#define FAILS "INSERT INTO checked VALUES (1), (1)" /* fails only at COMMIT */

static const struct row rows[] = {
    {"nothing", {NULL}, TX_OK, false, false},
    {"a second BEGIN", {"BEGIN"}, TX_OK, false, false},
    {"RESET ALL", {"RESET ALL"}, TX_OK, false, false},
    {"ROLLBACK to a savepoint",
     {"SAVEPOINT s", "INSERT INTO receipts VALUES ('undone')", "ROLLBACK TO s"},
     TX_OK,
     false,
     false},
    {"ROLLBACK to a savepoint, and BEGIN", {"SAVEPOINT s", "ROLLBACK TO s", "BEGIN"}, TX_OK, false, false},
    {"ROLLBACK to a savepoint behind an error",
     {"SAVEPOINT s", "SELECT 1 / 0", "ROLLBACK TO s"},
     TX_OK,
     false,
     false},
    {"RESET ALL and ROLLBACK to a savepoint",
     {"RESET ALL", "SAVEPOINT s", "RESET ALL", "ROLLBACK TO s"},
     TX_OK,
     false,
     false},

    {"ROLLBACK", {"ROLLBACK"}, TX_EROLLBACK, false, false},
    {"ROLLBACK, and other work", {"ROLLBACK", "BEGIN", NEXT}, TX_EROLLBACK, false, false},
    {"the same in one string", {"ROLLBACK; BEGIN; " NEXT}, TX_EROLLBACK, false, false},
    {"ROLLBACK AND CHAIN", {"ROLLBACK AND CHAIN", NEXT}, TX_EROLLBACK, false, false},
    {"ROLLBACK, and work that failed", {"ROLLBACK", "BEGIN", "SELECT 1 / 0"}, TX_EROLLBACK, false, true},
    {"ROLLBACK in spite of a savepoint", {"SAVEPOINT s", "ROLLBACK"}, TX_EROLLBACK, false, false},
    {"the same, and other work", {"SAVEPOINT s", "ROLLBACK", "BEGIN", NEXT}, TX_EROLLBACK, false, false},
    {"the same, and work that failed",
     {"SAVEPOINT s", "ROLLBACK", "BEGIN", "SELECT 1 / 0"},
     TX_EROLLBACK,
     false,
     true},
    {"ROLLBACK AND CHAIN in spite of a savepoint",
     {"SAVEPOINT s", "ROLLBACK AND CHAIN", NEXT},
     TX_EROLLBACK,
     false,
     false},
    {"a COMMIT that fails", {FAILS, "COMMIT"}, TX_EROLLBACK, false, false},
    {"the same, and other work", {FAILS, "COMMIT", "BEGIN", NEXT}, TX_EROLLBACK, false, false},

    {"COMMIT", {"COMMIT"}, TX_EHEURISTIC, true, false},
    {"COMMIT, and other work", {"COMMIT", "BEGIN", NEXT}, TX_EHEURISTIC, true, false},
    {"COMMIT AND CHAIN", {"COMMIT AND CHAIN", NEXT}, TX_EHEURISTIC, true, false},
    {"COMMIT, and work that failed", {"COMMIT", "BEGIN", "SELECT 1 / 0"}, TX_EHEURISTIC, true, true},
    {"COMMIT, and ROLLBACK of other work", {"COMMIT", "BEGIN", NEXT, "ROLLBACK"}, TX_EHEURISTIC, true, false},
    {"COMMIT after a nested block",
     {"SAVEPOINT s; ROLLBACK TO s; RELEASE s", "COMMIT"},
     TX_EHEURISTIC,
     true,
     false},
    {"a nested block in other work",
     {"SAVEPOINT s; ROLLBACK; BEGIN; SAVEPOINT s; RELEASE s", NEXT},
     TX_EROLLBACK,
     false,
     false},
    {"COMMIT behind a ROLLBACK to a savepoint",
     {"SAVEPOINT s", "ROLLBACK TO s", "COMMIT"},
     TX_EHAZARD,
     true,
     false},
};

/* How the transaction is begun, and ended. */
enum manner {
    COMPLETED,
    LOGGED,   /* with parallel commit */
    SINGLE,   /* without bank_a */
    IN_BLOCK, /* enlisted after the application's own BEGIN */
    ROLLED_BACK,
    FREED,
    MANNERS
};

static const char *const manner_names[] = {"completed",  "logged",      "single",
                                           "in a block", "rolled back", "freed"};

static PGconn *conn[2], *observer[2];

FIXTURE(open_group)
{
    kit_connect_both(&kit, observer);
}

FIXTURE(close_group)
{
    kit_disconnect_both(observer);
}

FIXTURE(set_up)
{
    client = kit_open_client(kit.world, (struct tx_client_options){.parallel_commit = 1});
    kit_connect_both(&kit, conn);
}

static long long receipts(int bank, const char *name)
{
    PGresult *r = PQexecParams(observer[bank], "SELECT count(*) FROM receipts WHERE name = $1", 1, NULL, &name,
                               NULL, NULL, 0);
    long long n = atoll(PQgetvalue(r, 0, 0));

    PQclear(r);
    return n;
}

static txn *begin(enum manner manner, const char *name)
{
    txn *t = kit_begin(client);
    char sql[96];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", name);
    if (manner == IN_BLOCK)
        kit_exec(conn[1], "BEGIN");
    if (manner != SINGLE) {
        kit_enlist(t, "bank_a", conn[0]);
        kit_exec(conn[0], sql);
    }
    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[1], sql);
    return t;
}

static int end(txn *t, enum manner manner, struct tx_error *e)
{
    int rc = manner == FREED         ? TX_OK
             : manner == ROLLED_BACK ? txn_rollback(t, e)
                                     : txn_commit(t, manner == LOGGED ? TXN_DECISION_LOGGED : TXN_COMPLETED, e);

    txn_free(t);
    return rc;
}

static int expected(const struct row *r, enum manner manner)
{
    if (manner == FREED)
        return TX_OK;
    return manner == ROLLED_BACK && r->rc == TX_EROLLBACK ? TX_OK : r->rc;
}

/* Asserts that libtx has not touched another transaction on bank_b's connection. */
static void check_next(const struct row *r)
{
    const char *last = NULL;

    for (int i = 0; i < STATEMENTS && r->sent[i] != NULL; i++)
        last = r->sent[i];
    if (r->failed) {
        assert_int_equal(PQtransactionStatus(conn[1]), PQTRANS_INERROR);
    } else if (r->rc != TX_OK && strstr(last, NEXT) != NULL) {
        assert_int_equal(PQtransactionStatus(conn[1]), PQTRANS_INTRANS);
        kit_exec(conn[1], "COMMIT");
        assert_int_equal(receipts(1, "next"), 1);
        kit_exec(conn[1], "DELETE FROM receipts WHERE name = 'next'");
    } else {
        assert_int_equal(PQtransactionStatus(conn[1]), PQTRANS_IDLE);
    }
    if (PQtransactionStatus(conn[1]) != PQTRANS_IDLE)
        kit_exec(conn[1], "ROLLBACK");
}

static void play(const struct row *r, enum manner manner)
{
    struct tx_error e = {.msg = ""};
    char name[32];
    bool commits = manner < ROLLED_BACK && r->rc == TX_OK;
    txn *t;
    int rc;

    snprintf(name, sizeof name, "taken %d", (int)manner);
    t = begin(manner, name);
    for (int i = 0; i < STATEMENTS && r->sent[i] != NULL; i++)
        PQclear(PQexec(conn[1], r->sent[i]));
    rc = end(t, manner, &e);
    if (rc != expected(r, manner))
        fail_msg("%s: told %d %s", manner_names[manner], rc, e.msg);
    if (rc != TX_OK)
        assert_non_null(strstr(e.msg, "bank_b"));
    check_next(r);
    if (manner == LOGGED)
        assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(receipts(0, name), commits && manner != SINGLE);
    assert_int_equal(receipts(1, name), commits || r->kept);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
}

static void plays_a_row(void **state)
{
    for (enum manner manner = 0; manner < MANNERS; manner++)
        play(*state, manner);
}
TEST_ROWS(rows, plays_a_row);

KIT();
SUITE(.open = open_group, .close = close_group, .set_up = set_up, .tear_down = tear_down_connections);

/* The application sends COMMIT on an enlisted connection, and does not read the result. */
TEST(test_commit_that_was_not_read)
{
    txn *t = begin(COMPLETED, "unread");
    struct tx_error e;

    assert_int_equal(PQsendQuery(conn[1], "COMMIT"), 1);
    world_sql(kit.bank[1], "SELECT pg_sleep(0.1)"); /* let the COMMIT finish before libtx can cancel it */
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EHEURISTIC);
    txn_free(t);
    assert_int_equal(receipts(0, "unread"), 0);
    assert_int_equal(receipts(1, "unread"), 1);
}

TEST(test_prepared_by_the_application)
{
    txn *t = begin(COMPLETED, "mine");
    struct tx_error e;

    kit_exec(conn[1], "PREPARE TRANSACTION 'mine'");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EHAZARD);
    assert_non_null(strstr(e.msg, "PREPARE TRANSACTION"));
    txn_free(t);
    kit_exec(conn[1], "COMMIT PREPARED 'mine'");
    assert_int_equal(receipts(0, "mine"), 0);
}

/* If an enlisted connection is reset or closed, the transaction rolls back. libtx must touch neither the new
 * session nor the freed connection. */
TEST(test_closed_and_made_anew)
{
    txn *t = begin(COMPLETED, "anew"), *closed;
    struct tx_error e;

    PQreset(conn[1]);
    kit_exec(conn[1], "BEGIN");
    kit_exec(conn[1], NEXT);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    assert_int_equal(PQtransactionStatus(conn[1]), PQTRANS_INTRANS);
    kit_exec(conn[1], "ROLLBACK");
    closed = begin(COMPLETED, "anew");
    PQfinish(conn[1]);
    assert_int_equal(txn_commit(closed, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "bank_b"));
    txn_free(closed);
    conn[1] = kit_connect(&kit, 1);
    assert_int_equal(kit_receipts(&kit, "anew"), 0);
}

/* A connection closed between the end of a transaction and txn_free(). */
TEST(test_closed_before_it_is_freed)
{
    txn *t = begin(COMPLETED, "later");
    struct tx_error e;

    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    PQfinish(conn[1]);
    txn_free(t);
    conn[1] = kit_connect(&kit, 1);
    assert_int_equal(kit_receipts(&kit, "later"), 2);
}
