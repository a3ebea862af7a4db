/* test_mariadb_direct_lost: the connection, the server or the coordinator fails while a direct MariaDB branch
 * commits. The tests block the commit in the server to hit that moment. */
#include <signal.h>

#include "tests/lib/kits/mariadb_direct_kit.h"

/* Blocks all commits and prepares in the server until the returned connection is closed. MySQL has only a lock
 * that blocks the receipt before them. */
static MYSQL *block_commits(void)
{
    MYSQL *blocker = connect_root();

    if (world_is_mysql()) {
        query(blocker, "FLUSH TABLES WITH READ LOCK");
    } else {
        query(blocker, "BACKUP STAGE START");
        query(blocker, "BACKUP STAGE BLOCK_COMMIT");
    }
    return blocker;
}

static bool is_blocked(void *arg)
{
    unsigned long thread = *(unsigned long *)arg;

    return world_sql_number(kit.bank[1],
                            "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lu AND STATE IN "
                            "('Waiting for backup lock', 'Waiting for global read lock')",
                            thread) > 0;
}

/* Starts the commit and waits until it blocks in the server. Returns the blocking connection. */
static MYSQL *start_blocked_commit(struct commit_fsm *c, txn *t)
{
    MYSQL *blocker = block_commits();
    unsigned long thread = mysql_thread_id(my);

    start_commit(c, t);
    if (!world_wait(KIT_SETTLE_MS, is_blocked, &thread))
        fail_msg("the commit is not held up");
    return blocker;
}

KIT(.mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_killed_while_preparing)
{
    struct commit_fsm c;
    MYSQL *blocker = start_blocked_commit(&c, begin_both("killed"));
    int rc;

    world_sql(kit.bank[1], "KILL CONNECTION %lu", mysql_thread_id(my));
    rc = end_commit(&c);
    mysql_close(blocker);
    assert_int_equal(rc, TX_EROLLBACK);
    if (strstr(c.e.msg, "bank_b: prepare: connection lost") == NULL)
        fail_msg("%s", c.e.msg);
    assert_nothing_happened("killed");
}

static bool is_interrupted(void *thread)
{
    return !is_blocked(thread);
}

/* MySQL's lock also blocks the rollback, in another state. */
TEST(test_query_killed_while_preparing)
{
    struct commit_fsm c;
    unsigned long thread = mysql_thread_id(my);
    MYSQL *blocker = start_blocked_commit(&c, begin_both("killed"));

    world_sql(kit.bank[1], "KILL QUERY %lu", thread);
    assert_true(world_wait(KIT_SETTLE_MS, is_interrupted, &thread));
    mysql_close(blocker);
    assert_int_equal(end_commit(&c), TX_EROLLBACK);
    assert_usable();
    assert_nothing_happened("killed");
}

/* libtx learns the outcome from the receipt. */
TEST(test_killed_in_one_phase)
{
    struct commit_fsm c;
    MYSQL *blocker = start_blocked_commit(&c, begin_single());
    int rc;

    world_sql(kit.bank[1], "KILL CONNECTION %lu", mysql_thread_id(my));
    mysql_close(blocker);
    rc = end_commit(&c);
    assert_true(rc == TX_OK || rc == TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "alone"), rc == TX_OK);
}

TEST(test_query_killed_in_one_phase)
{
    struct commit_fsm c;
    MYSQL *blocker = start_blocked_commit(&c, begin_single());
    int rc;

    world_sql(kit.bank[1], "KILL QUERY %lu", mysql_thread_id(my));
    mysql_close(blocker);
    rc = end_commit(&c);
    assert_true(rc == TX_OK || rc == TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "alone"), rc == TX_OK);
}

TEST(test_server_dies_in_one_phase)
{
    struct commit_fsm c;
    MYSQL *blocker = start_blocked_commit(&c, begin_single());
    int rc;

    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    mysql_close(blocker);
    rc = end_commit(&c);
    assert_true(rc == TX_OK || rc == TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "alone"), rc == TX_OK);
}

TEST(test_server_dies_while_preparing)
{
    struct commit_fsm c;
    MYSQL *blocker = start_blocked_commit(&c, begin_both("dies"));

    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    mysql_close(blocker);
    assert_int_equal(end_commit(&c), TX_EROLLBACK);
    assert_nothing_happened("dies");
}

/* XA PREPARE hangs. At the transaction's deadline, libtx gives up and ends the MariaDB session. */
TEST(test_preparing_takes_too_long)
{
    struct commit_fsm c;
    MYSQL *blocker = start_blocked_commit(&c, begin_both("hangs"));
    int rc;

    rc = end_commit(&c);
    mysql_close(blocker);
    assert_int_equal(rc, TX_EROLLBACK);
    assert_non_null(strstr(c.e.msg, "bank_b: prepare: no answer within 4"));
    assert_non_null(strstr(c.e.msg, "the transaction timeout"));
    assert_int_not_equal(mysql_ping(my), 0);
    assert_nothing_happened("hangs");
}

/* No decision arrives in time. libtx ends a MariaDB session, so that the agent can finish the branch. A MySQL
 * session stays connected. */
TEST(test_in_doubt)
{
    struct tx_error e;
    long long receipts;
    txn *t;

    tx_client_close(client);
    client = kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 2000,
                                                                   .transaction_timeout_ms = 4000,
                                                                   .commit_timeout_ms = 1000});
    t = begin_both("in doubt");
    world_process_signal(kit.coordinator, SIGSTOP);
    assert_int_equal(commit(t, &e), TX_EINDOUBT);
    world_process_signal(kit.coordinator, SIGCONT);
    assert_int_equal(mysql_ping(my) == 0, world_dialect()->detaches);
    kit_assert_sound(&kit);
    receipts = kit_receipts(&kit, "in doubt");
    assert_true(receipts == 0 || receipts == 2);
}

/* A one-phase commit that times out is in doubt, because the server may still complete it. */
TEST(test_one_phase_takes_too_long)
{
    struct commit_fsm c;
    MYSQL *blocker;
    int rc;

    tx_client_close(client);
    client = kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 2000,
                                                                   .transaction_timeout_ms = 4000,
                                                                   .commit_timeout_ms = 1000});
    blocker = start_blocked_commit(&c, begin_single());
    rc = end_commit(&c);
    mysql_close(blocker);
    assert_int_equal(rc, TX_EINDOUBT);
    assert_non_null(strstr(c.e.msg, "bank_b: no answer in time to XA COMMIT"));
    assert_non_null(strstr(c.e.msg, "assent.receipt"));
}

/* A missing receipt proves nothing if receipts of that age may already have been deleted. */
TEST(test_killed_while_receipts_go)
{
    struct commit_fsm c;
    MYSQL *blocker;
    int rc;

    world_sql(kit.bank[1],
              "INSERT INTO assent.receipt VALUES ('', 0, NOW(3)) ON DUPLICATE KEY UPDATE at = NOW(3)");
    blocker = start_blocked_commit(&c, begin_single());
    world_sql(kit.bank[1], "KILL CONNECTION %lu", mysql_thread_id(my));
    mysql_close(blocker);
    rc = end_commit(&c);
    world_sql(kit.bank[1], "DELETE FROM assent.receipt WHERE gid = ''");
    assert_int_equal(rc, kit_receipts(&kit, "alone") == 1 ? TX_OK : TX_EINDOUBT);
}
