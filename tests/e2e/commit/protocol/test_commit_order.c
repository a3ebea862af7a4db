/* test_commit_order: a row lock in one database lasts until the write in the other is visible. bank_a is
 * PostgreSQL, and bank_b MariaDB or MySQL. */
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

#define LOCK "SELECT id FROM accounts WHERE id = 1 FOR UPDATE"
#define WRITE "UPDATE accounts SET balance = balance + 1 WHERE id = 1"

/* The bits of a variant. */
enum { LOCK_IN_B = 1, LOCKS_LATER = 2, IS_LOGGED = 4, REMOTE_WRITER = 8, REMOTE_LOCKER = 16, VARIANTS = 32 };

static const char *const banks[] = {"bank_a", "bank_b"};
static struct step_conn conns[2];
static tx_client *client;
static struct tx_error e;

static void open_client(unsigned commit_timeout_ms)
{
    client = kit_open_client(kit.world, (struct tx_client_options){.commit_timeout_ms = commit_timeout_ms});
}

FIXTURE(set_up)
{
    open_client(0);
    step_open_pg(&conns[0], kit_connect(&kit, 0), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    step_open_mariadb(&conns[1], kit_connect_mariadb(world_server_port(kit.bank[1])), true);
}

FIXTURE(tear_down)
{
    step_close(&conns[0]);
    step_close(&conns[1]);
    tx_client_close(client);
}

static void run(txn *t, int bank, bool is_remote, const char *sql)
{
    struct step_reply r;

    if (is_remote) {
        assert_int_equal(txn_exec(t, banks[bank], sql, 0, NULL, NULL, &e), TX_OK);
        return;
    }
    assert_int_equal(txn_enlist(t, banks[bank], conns[bank].conn, 0, &e), TX_OK);
    assert_int_equal(step_run(t, &e), TX_OK);
    step_execute(&conns[bank], TX_SCRIPT, sql, &r);
    assert_int_equal(r.reply.kind, TX_REPLY_OK);
}

static bool is_locked(int bank)
{
    return world_sql_number(
               kit.bank[bank],
               "SELECT id FROM accounts WHERE id <= 2 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED") != 1;
}

static long long read_balance(int bank)
{
    return world_sql_number(kit.bank[bank], "SELECT balance FROM accounts WHERE id = 1");
}

/* Commits and frees the transaction. Fails if the lock ends before the write is visible. */
static void commit_in_order(txn *t, int variant)
{
    int locker = variant & LOCK_IN_B, writer = 1 - locker;
    long long before = read_balance(writer);
    struct tx_request r;

    if (variant & IS_LOGGED)
        (void)txn_id(t);
    assert_int_equal(txn_start_commit(t, variant & IS_LOGGED ? TXN_DECISION_LOGGED : TXN_COMPLETED, &e), TX_OK);
    while (txn_step(t, &r) != TX_DONE) {
        if (!is_locked(locker) && read_balance(writer) == before)
            fail_msg("variant %d: the lock has ended before the write is visible", variant);
        step_serve(t, &r);
    }
    if (r.result.code != TX_OK)
        fail_msg("variant %d: %s", variant, r.result.msg);
    txn_free(t);
    assert_false(is_locked(locker));
    assert_int_equal(read_balance(writer), before + 1);
}

/* Locks in one database and writes in the other. Marks the locking branch if `lock` is a write. */
static void assert_protects(const char *lock, int variant)
{
    int locker = variant & LOCK_IN_B, writer = 1 - locker;
    txn *t = kit_begin(client);

    if (variant & LOCKS_LATER)
        run(t, writer, variant & REMOTE_WRITER, WRITE);
    run(t, locker, variant & REMOTE_LOCKER, lock);
    if (!(variant & LOCKS_LATER))
        run(t, writer, variant & REMOTE_WRITER, WRITE);
    if (strcmp(lock, WRITE) == 0)
        assert_int_equal(txn_commit_last(t, banks[locker], &e), TX_OK);
    commit_in_order(t, variant);
}

KIT(.mariadb = true, .no_reset = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_row_lock)
{
    for (int variant = 0; variant < VARIANTS; variant++)
        assert_protects(LOCK, variant);
}

TEST(test_marked_writer)
{
    for (int variant = 0; variant < VARIANTS; variant++)
        assert_protects(WRITE, variant);
}

/* No statement's text shows the lock. Without the mark, the agent would end the branch at its vote. */
TEST(test_marked_remote_reader)
{
    const struct txn_statement last = {.resource = "bank_b", .text = "SELECT 1"};

    world_sql(kit.bank[1], "CREATE FUNCTION take_lock() RETURNS int DETERMINISTIC BEGIN DECLARE n int; "
                           "SELECT id INTO n FROM accounts WHERE id = 1 FOR UPDATE; RETURN n; END");
    for (int has_last = 0; has_last < 2; has_last++) {
        txn *t = kit_begin(client);

        run(t, 1, true, "SELECT take_lock() INTO @id"); /* This reports a row, but changes none. */
        run(t, 0, false, WRITE);
        assert_int_equal(txn_commit_last(t, "bank_b", &e), TX_OK);
        if (has_last)
            assert_int_equal(txn_exec_all(t, &last, 1, 1, &e), TX_OK);
        commit_in_order(t, LOCK_IN_B | REMOTE_LOCKER);
    }
    world_sql(kit.bank[1], "DROP FUNCTION take_lock");
}

/* Each reader in bank_b follows a writer there, so libtx tries to prepare it. A remote one is prepared, and
 * MariaDB then releases its shared locks. */
TEST(test_shared_lock)
{
    for (int variant = 0; variant < (world_is_mysql() ? VARIANTS : REMOTE_LOCKER); variant++)
        assert_protects(variant & LOCK_IN_B ? "SELECT id FROM accounts WHERE id = 1 LOCK IN SHARE MODE"
                                            : "SELECT id FROM accounts WHERE id = 1 FOR SHARE",
                        variant);
}

TEST(test_notify_beside_an_earlier_writer)
{
    for (int notifies = 0; notifies < 2; notifies++) {
        txn *t = kit_begin(client);

        kit_enlist(t, "bank_a", conns[0].pg);
        assert_int_equal(txn_commit_last(t, "bank_b", &e), TX_EINVAL);
        assert_int_equal(txn_enlist_mariadb(t, "bank_b", conns[1].mariadb, &e), TX_OK);
        kit_exec(conns[0].pg, notifies ? WRITE "; NOTIFY news" : WRITE);
        if (!notifies)
            assert_int_equal(mysql_query(conns[1].mariadb, WRITE), 0);
        kit_commit(t, TXN_COMPLETED);
    }
}

/* The writer loses its connection after the decision, while its agent is down. */
TEST(test_agents_keep_the_order)
{
    long long before = read_balance(0);
    struct tx_request r;
    txn *t;

    tx_client_close(client);
    open_client(4000);
    t = kit_begin(client);
    run(t, 0, false, WRITE);
    run(t, 1, false, WRITE);
    assert_int_equal(txn_commit_last(t, "bank_b", &e), TX_OK);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    while (txn_step(t, &r) != TX_SCRIPT || strstr(r.sql, "COMMIT PREPARED") == NULL) {
        assert_int_not_equal(r.action, TX_DONE);
        step_serve(t, &r);
    }
    step_close(&conns[0]);
    assert_int_equal(step_run(t, &e), TX_ETIMEOUT);
    txn_free(t);
    assert_true(is_locked(1));
    world_process_start_ready(kit.agent[0], NULL);
    assert_int_equal(world_sql_number(kit.bank[1], LOCK), 1);
    assert_int_equal(read_balance(0), before + 1);
}
