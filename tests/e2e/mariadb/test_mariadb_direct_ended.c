/* test_mariadb_direct_ended: the application, its driver or its pool ends the branch on an enlisted MariaDB
 * connection, and may keep working on it. libtx must report any work that this commits. ROLLBACK TO a savepoint
 * is allowed. */
#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/mariadb_direct_kit.h"

#define WORK "INSERT INTO receipts VALUES ('afterwards')"

static void reset(void)
{
    assert_int_equal(mysql_reset_connection(my), 0);
}

static void change_user(void)
{
    assert_int_equal(mysql_change_user(my, "app", "", "bank"), 0);
}

static void reconnect(void)
{
    my_bool yes = 1, no = 0;

    mysql_options(my, MYSQL_OPT_RECONNECT, &yes);
    world_sql(kit.bank[1], "KILL CONNECTION %lu", mysql_thread_id(my));
    while (mysql_ping(my) != 0)
        ;
    mysql_options(my, MYSQL_OPT_RECONNECT, &no);
}

static const struct {
    const char *name;
    const char *sql[3]; /* runs after the branch has ended */
    int code;           /* the expected result of txn_commit() */
    int committed;      /* the expected number of committed rows */
} works[] = {
    {"nothing", {NULL}, TX_EROLLBACK, 0},
    {"a query", {"SELECT * FROM accounts"}, TX_EROLLBACK, 0},
    {"a statement", {WORK}, TX_EHEURISTIC, 1},
    {"a transaction", {"BEGIN", WORK, "COMMIT"}, TX_EHEURISTIC, 1},
    {"an open transaction", {"BEGIN", WORK}, TX_EHAZARD, 0},
    {"a transaction that is rolled back", {"BEGIN", WORK, "ROLLBACK"}, TX_EHAZARD, 0},
    {"a branch of somebody else's", {"XA START 'other'", WORK}, TX_EHAZARD, 0},
};

static void end_and_work(void (*end)(void), size_t i, bool commits)
{
    txn *t = commits ? begin_both("before") : begin_single();
    struct tx_error e = {0};
    int rc, expected = works[i].code == TX_EHEURISTIC ? result_of_own_commit() : works[i].code;

    end();
    for (size_t k = 0; k < 3 && works[i].sql[k] != NULL; k++)
        query(my, works[i].sql[k]);
    rc = commits ? txn_commit(t, TXN_COMPLETED, &e) : txn_rollback(t, &e);
    txn_free(t);
    if (rc != (commits || expected != TX_EROLLBACK ? expected : TX_OK))
        fail_msg("%s, %s: %d %s", works[i].name, commits ? "commit" : "rollback", rc, e.msg);
    assert_true(rc == TX_OK || strstr(e.msg, "bank_b") != NULL);
    query(my, "DO 1"); /* libtx has left the connection open */
    mysql_close(my);
    connect_mariadb();
    assert_int_equal(kit_receipts(&kit, "afterwards"), works[i].committed);
    world_sql(kit.bank[1], "DELETE FROM receipts WHERE name = 'afterwards'");
    assert_nothing_happened(commits ? "before" : "alone");
}

KIT(.mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

/* Like txn_commit(), txn_rollback() must report work that was committed after the session ended. */
TEST(test_session_ended)
{
    long long before = evidence_texts();

    for (size_t i = 0; i < sizeof works / sizeof *works; i++) {
        end_and_work(reset, i, true);
        if (i % 2 == 0)
            end_and_work(change_user, i, false);
        else
            end_and_work(reconnect, i, true);
    }
    assert_int_equal(evidence_texts(), before); /* no receipt went into another transaction */
}

/* With a single branch, no coordinator is involved. */
TEST(test_single_branch_ended)
{
    struct tx_error e;
    txn *t = begin_single();

    reset();
    query(my, WORK);
    assert_int_equal(commit(t, &e), result_of_own_commit());
    world_sql(kit.bank[1], "DELETE FROM receipts WHERE name = 'afterwards'");
    assert_nothing_happened("alone");
}

/* Runs XA END and then XA `end` (unless NULL) behind libtx's back. Returns the result of txn_commit(). */
static int end_by_hand(const char *end, struct tx_error *e)
{
    txn *t = kit_begin(client);
    char xid[XA_XID_SQL_SIZE], sql[XA_XID_SQL_SIZE + 32];
    struct txid id;

    assert_true(txid_parse(txn_id(t), &id));
    xa_xid_format(&id, 1, xid);
    enlist(t, "bank_b", my);
    query(my, "INSERT INTO receipts VALUES ('by hand')");
    snprintf(sql, sizeof sql, "XA END %s", xid);
    query(my, sql);
    if (end == NULL)
        return commit(t, e);
    snprintf(sql, sizeof sql, "XA %s %s%s", end, xid, strcmp(end, "COMMIT") == 0 ? " ONE PHASE" : "");
    query(my, sql);
    return commit(t, e);
}

TEST(test_ended_by_hand)
{
    long long before = evidence_texts();
    struct tx_error e;

    assert_int_equal(end_by_hand(NULL, &e), TX_EROLLBACK);
    assert_usable();
    assert_int_equal(end_by_hand("PREPARE", &e), TX_EROLLBACK);
    assert_usable();
    assert_int_equal(end_by_hand("ROLLBACK", &e), TX_EHAZARD); /* libtx cannot know what ran next */
    assert_usable();
    assert_nothing_happened("by hand");
    assert_int_equal(end_by_hand("COMMIT", &e), result_of_own_commit());
    assert_usable();
    assert_int_equal(kit_receipts(&kit, "by hand"), 1);
    world_sql(kit.bank[1], "DELETE FROM receipts WHERE name = 'by hand'");
    assert_int_equal(evidence_texts(), before);
    kit_assert_sound(&kit);
}

/* The server refuses these statements inside a branch, and the branch stays usable. */
TEST(test_what_the_server_refuses)
{
    const char *const refused[] = {
        "COMMIT",
        "COMMIT RELEASE",
        "BEGIN",
        "XA START 'other'",
        world_is_mysql() ? "EXECUTE ends" : "EXECUTE IMMEDIATE 'COMMIT'",
        "CREATE TABLE d (id int)",
        "TRUNCATE receipts",
        "DROP TABLE IF EXISTS d",
        "LOCK TABLES accounts WRITE",
    };
    const char *const rollbacks[] = {"ROLLBACK", "ROLLBACK AND CHAIN", "CALL ends()"};
    txn *t;

    query(my, "PREPARE ends FROM 'COMMIT'");
    query(my, "CREATE PROCEDURE ends() ROLLBACK");
    t = begin_both("refused");
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        if (mysql_query(my, refused[i]) == 0 || mysql_errno(my) != 1399)
            fail_msg("%s: %u %s", refused[i], mysql_errno(my), mysql_error(my));
    }
    query(my, "DO 1"); /* a failed statement forbids the commit if it is the last */
    assert_committed(t);
    assert_int_equal(kit_receipts(&kit, "refused"), 2);
    for (size_t i = 0; i < sizeof rollbacks / sizeof *rollbacks; i++) {
        t = begin_both("declined");
        assert_int_not_equal(mysql_query(my, rollbacks[i]), 0);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_EROLLBACK);
        txn_free(t);
    }
    assert_int_equal(kit_receipts(&kit, "declined"), 0);
    kit_assert_sound(&kit);
}

TEST(test_savepoint)
{
    txn *t;

    for (int i = 0; i < 2; i++) { /* commits in one phase, then in two */
        t = i == 0 ? begin_single() : begin_both("kept");
        query(my, "SAVEPOINT s");
        query(my, WORK);
        query(my, "ROLLBACK TO s");
        assert_committed(t);
        assert_int_equal(kit_receipts(&kit, "afterwards"), 0);
    }
    assert_int_equal(kit_receipts(&kit, "alone"), 1);
    assert_int_equal(kit_receipts(&kit, "kept"), 2);
}
