/* test_mariadb_direct_binlog: direct branches in a MariaDB server with a binary log. The server dies during a
 * commit or right after it. test_mariadb_direct_lost covers servers without a binary log. */
#include "tests/lib/kits/mariadb_direct_kit.h"

enum { ROUNDS = 4 };

static void assert_nothing_prepared(void)
{
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

static void restart_bank(void)
{
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    mysql_close(my);
    connect_mariadb();
}

KIT(.mariadb = true,
    .settings = WORLD_ARGS("log-bin=binlog", "sync-binlog=1", "loose-enforce-gtid-consistency=ON"));
SUITE(.set_up = set_up, .tear_down = tear_down);

/* A commit that txn_commit() has reported survives a crash. */
TEST(test_dies_after_the_answer)
{
    for (int i = 0; i < ROUNDS; i++) {
        char receipt[32];
        txn *t = kit_begin(client);

        snprintf(receipt, sizeof receipt, "one %d", i);
        enlist(t, "bank_b", my);
        move(my, receipt, 0);
        assert_committed(t);
        restart_bank();
        assert_int_equal(kit_receipts(&kit, receipt), 1);
        snprintf(receipt, sizeof receipt, "both %d", i);
        assert_committed(begin_both(receipt));
        restart_bank();
        assert_int_equal(kit_receipts(&kit, receipt), 2);
    }
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM receipts"), 2 * ROUNDS);
    assert_nothing_prepared();
}

/* MySQL would refuse this write after one to InnoDB, such as the receipt. Later rounds know the session. */
TEST(test_first_write_to_another_engine)
{
    world_sql(kit.bank[1], "CREATE TABLE visits (n int) ENGINE = MyISAM");
    for (int i = 0; i < ROUNDS; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_enlist_mariadb_with(t, "bank_b", my, TXN_CHECKS_ERRORS | TXN_WRITES, NULL), TX_OK);
        query(my, "INSERT INTO visits VALUES (1)");
        assert_committed(t);
    }
}

/* Returns a transaction that has written to bank_b in one of three ways. */
static txn *begin_writer(int way, struct step_conn *c)
{
    static const char sql[] = "INSERT INTO receipts VALUES ('alone')";
    struct step_reply reply;
    txn *t;

    if (way == 0)
        return begin_single();
    if (way == 1) {
        t = begin_steps(c);
        step_work(c, sql, &reply);
        return t;
    }
    t = kit_begin(client);
    assert_int_equal(txn_exec(t, "bank_b", sql, 0, NULL, NULL, NULL), TX_OK);
    return t;
}

static int commit_writer(int way, txn *t, struct tx_error *e)
{
    int rc;

    if (way != 1)
        return commit(t, e);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, NULL), TX_OK);
    rc = step_run(t, e);
    txn_free(t);
    return rc;
}

/* The check must not depend on a strict sql_mode. */
TEST(test_a_setting_that_changes_in_the_branch_stops_the_commit)
{
    static const char *const settings[] = {"innodb_flush_log_at_trx_commit", "sync_binlog"};
    struct step_conn conn;

    step_open_mariadb(&conn, kit_connect_mariadb(world_server_port(kit.bank[1])), false);
    query(my, "SET sql_mode = ''");
    for (int i = 0; i < 3 * 2 * 2; i++) {
        txn *t = begin_writer(i / 4, &conn);
        struct tx_error e;
        int rc;

        if (i / 2 % 2 == 0)
            (void)txn_id(t); /* forces two phases */
        world_sql(kit.bank[1], "SET GLOBAL %s = 0", settings[i % 2]);
        rc = commit_writer(i / 4, t, &e);
        world_sql(kit.bank[1], "SET GLOBAL %s = 1", settings[i % 2]);
        if (rc != TX_EROLLBACK || strstr(e.msg, "set innodb_flush_log_at_trx_commit and sync_binlog") == NULL)
            fail_msg("round %d: %s", i, rc == TX_OK ? "committed" : e.msg);
        kit_await_agents(&kit);
    }
    assert_nothing_happened("alone");
    assert_committed(begin_single());
    step_close(&conn);
}

/* With innodb_flush_log_at_trx_commit = 3, a single branch commits in one phase. */
TEST(test_flushes_at_commit_only_mariadb)
{
    txn *t;

    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 3");
    t = begin_single();
    assert_committed(t);
    restart_bank();
    assert_int_equal(kit_receipts(&kit, "alone"), 1);
    assert_nothing_prepared();
}

struct waiting {
    const char *state, *statement; /* prefixes of STATE and INFO in the process list */
};

static bool is_waiting(void *arg)
{
    const struct waiting *w = arg;

    return world_sql_number(kit.bank[1],
                            "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%s%%'"
                            " AND INFO LIKE '%s%%'",
                            w->state, w->statement) > 0;
}

static void await(const char *state, const char *statement)
{
    struct waiting w = {state, statement};

    if (!world_wait(KIT_SETTLE_MS, is_waiting, &w))
        fail_msg("%s: nobody is \"%s\"", statement, state);
}

/* Makes commits and prepares wait at `point` for a semi-synchronous replica that does not exist. */
static void wait_for_replica(const char *point)
{
    if (world_is_mysql())
        world_sql(kit.bank[1], "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'");
    world_sql(kit.bank[1],
              world_is_mysql()
                  ? "SET GLOBAL rpl_semi_sync_source_timeout = 60000, rpl_semi_sync_source_wait_point = %s, "
                    "rpl_semi_sync_source_enabled = 1"
                  : "SET GLOBAL rpl_semi_sync_master_timeout = 60000, rpl_semi_sync_master_wait_no_slave = 1,"
                    " rpl_semi_sync_master_wait_point = %s, rpl_semi_sync_master_enabled = 1",
              point);
}

static void *run_block(void *arg)
{
    query(arg, "BACKUP STAGE BLOCK_COMMIT");
    return NULL;
}

/* Returns when the branch is prepared and its XA COMMIT waits for a backup lock. Closing the returned
 * connection releases the lock. */
static MYSQL *start_held_commit(struct commit_fsm *c)
{
    MYSQL *backup = connect_root();
    pthread_t thread;

    wait_for_replica("AFTER_SYNC");
    start_commit(c, begin_single());
    await("Waiting for semi-sync ACK", "XA PREPARE");
    query(backup, "BACKUP STAGE START");
    assert_int_equal(pthread_create(&thread, NULL, run_block, backup), 0);
    await("Waiting for backup lock", "BACKUP STAGE");
    world_sql(kit.bank[1], "SET GLOBAL rpl_semi_sync_master_enabled = 0");
    pthread_join(thread, NULL);
    await("Waiting for backup lock", "XA COMMIT");
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    return backup;
}

/* No decision was logged, so the agent rolls the branch back, and txn_commit() reports that. */
TEST(test_dies_between_prepare_and_commit_only_mariadb)
{
    struct commit_fsm c;
    MYSQL *backup = start_held_commit(&c);

    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    mysql_close(backup);
    assert_int_equal(end_commit(&c), TX_EROLLBACK);
    assert_nothing_happened("alone");
}

/* The answer to XA COMMIT is lost, but the receipt proves the commit. */
TEST(test_dies_before_the_answer)
{
    struct commit_fsm c;

    wait_for_replica("AFTER_COMMIT");
    start_commit(&c, begin_single());
    await("Waiting for semi-sync ACK", "XA COMMIT");
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    assert_int_equal(end_commit(&c), TX_OK);
    assert_int_equal(kit_receipts(&kit, "alone"), 1);
}

/* KILL returns before its victim wakes up. If the backup ends first, the victim gets its lock and commits. */
static bool commit_is_interrupted(void *arg)
{
    (void)arg;
    return !is_waiting(&(struct waiting){"Waiting for backup lock", "XA COMMIT"});
}

TEST(test_killed_between_prepare_and_commit_only_mariadb)
{
    static const char *const kills[] = {"KILL CONNECTION %lu", "KILL QUERY %lu"};

    for (int i = 0; i < 2; i++) {
        struct commit_fsm c;
        MYSQL *backup = start_held_commit(&c);

        world_sql(kit.bank[1], kills[i], mysql_thread_id(my));
        assert_true(world_wait(KIT_SETTLE_MS, commit_is_interrupted, NULL));
        mysql_close(backup);
        assert_int_equal(end_commit(&c), TX_EROLLBACK);
        assert_nothing_happened("alone");
        mysql_close(my);
        connect_mariadb();
    }
}
