/* test_mysql_replicas: bank_b is a MySQL source with one replica, which takes over its address. Assent must
 * finish the branches that arrived, report those that did not, and leave a replica's branches alone. MySQL
 * would let it finish those even with super_read_only, and replication would then stop with error 1397.
 *
 * Each test has its own world. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/commit_kit.h"
#include "tests/lib/kits/missing_kit.h"
#include "tests/lib/kits/step_kit.h"

#define REPLICA "the server is a replica"
#define LACKS "its server lacks commits"
#define SETTINGS(id)                                                                                \
    WORLD_ARGS("server-id=" #id, "log-bin=binlog", "relay-log=relay", "gtid-mode=ON",               \
               "enforce-gtid-consistency=ON", "plugin-load=semisync_source.so;semisync_replica.so", \
               "rpl-semi-sync-replica-enabled=ON")

enum { FOREVER_MS = 2000000000, TIMEOUT_S = 4, FAILOVER_MS = 8000 };

static struct world_server *source, *replica;

/* Replication */

static void follow(struct world_server *s, const struct world_server *leader)
{
    world_sql(s,
              "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = %u, SOURCE_USER = 'root',"
              " SOURCE_SSL = 0, SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA",
              world_server_port(leader));
}

static void catch_up(struct world_server *s, struct world_server *leader)
{
    char *all = world_sql_text(leader, "SELECT @@gtid_executed");

    assert_int_equal(
        world_sql_number(s, "SELECT WAIT_FOR_EXECUTED_GTID_SET('%s', %d)", all, KIT_SETTLE_MS / 1000), 0);
    free(all);
}

static void wait_for_replica(const char *point, unsigned timeout_ms)
{
    world_sql(source,
              "SET GLOBAL rpl_semi_sync_source_wait_point = %s, GLOBAL rpl_semi_sync_source_timeout = %u,"
              " GLOBAL rpl_semi_sync_source_enabled = ON",
              point, timeout_ms);
}

/* From now on, nothing reaches the replica. */
static void cut_replica(void)
{
    catch_up(replica, source);
    world_sql(replica, "STOP REPLICA");
}

static void promote(struct world_server *s)
{
    world_sql(s, "STOP REPLICA; RESET REPLICA ALL");
}

/* Kills bank_b's server, and restarts `heir` at its address. */
static void replace_server(struct world_server *heir)
{
    world_server_kill(heir);
    world_server_kill(kit.bank[1]);
    world_server_take_over(heir, kit.bank[1]);
    kit.bank[1] = heir;
}

static void fail_over(void)
{
    promote(replica);
    replace_server(replica);
}

static void open_replicated(const char *const *flags)
{
    kit_open(&kit, "mysql-replicas",
             &(struct kit_options){.mariadb = true, .settings = SETTINGS(1), .coordinator_flags = flags});
    source = kit.bank[1];
    replica = world_server_new(kit.world, "replica",
                               &(struct world_server_options){.mariadb = true, .settings = SETTINGS(2)});
    follow(replica, source);
    catch_up(replica, source);
    kit_await_agents(&kit);
}

FIXTURE(set_up_remembering)
{
    open_replicated(NULL);
}

/* A short retention time makes the ledger forget the commits of a client that has died. After a failover, such
 * a client's undecided branch would wait for an operator too. */
FIXTURE(set_up_forgetful)
{
    static const char *const flags[] = {"--retention", "1s", NULL};

    open_replicated(flags);
}

/* Transactions */

static tx_client *open_client(unsigned commit_timeout_ms)
{
    return kit_open_client(kit.world, (struct tx_client_options){.connect_timeout_ms = KIT_SETTLE_MS,
                                                                 .transaction_timeout_ms = 1000 * TIMEOUT_S,
                                                                 .commit_timeout_ms = commit_timeout_ms});
}

/* Makes a transfer in an account of its own. The client dies at `point`, unless that is NULL. */
static struct kit_commit_result transfer(const char *point)
{
    static struct kit_account account;
    static unsigned row;
    struct world_process *client;
    char text[64];

    snprintf(text, sizeof text, "%u", ++row);
    setenv("KIT_ROW", text, 1);
    snprintf(text, sizeof text, "ASSENT_CRASH=%s=kill", point != NULL ? point : "");
    client = kit_start_transfers(&kit, KIT_DIRECT, 1, point != NULL ? text : NULL);
    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), point != NULL ? -SIGKILL : 0);
    assert_int_equal(account.n, 1);
    return account.results[0];
}

static void await_forgotten(const char *id)
{
    kit_await_forgotten(&kit, id);
    assert_int_equal(kit_receipts(&kit, id), 2);
}

static bool has_nothing_prepared(void *arg)
{
    (void)arg;
    return world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]) == 0;
}

/* kit_assert_sound() would also count the money on the other server. */
static void assert_whole(void)
{
    static const char sum[] = "SELECT SUM(balance) FROM accounts";
    char *receipts[2];

    assert_true(world_wait(KIT_SETTLE_MS, has_nothing_prepared, NULL));
    assert_int_equal(world_sql_number(kit.bank[0], sum) + world_sql_number(kit.bank[1], sum),
                     2 * KIT_ACCOUNTS * KIT_BALANCE);
    for (int i = 0; i < 2; i++)
        receipts[i] = kit_all_receipts(&kit, i);
    assert_string_equal(receipts[0], receipts[1]);
    free(receipts[0]);
    free(receipts[1]);
}

static void assert_held(const char *id)
{
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, LACKS);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "waits for an operator");
    assert_true(world_prepared_count(kit.bank[1]) > 0);
}

SUITE(.set_up = set_up_forgetful, .tear_down = close_kit);

/* The tests */

/* The replica crashes, restarts at the source's address, and is promoted only then. */
TEST(test_semi_synchronous_failover, .set_up = set_up_remembering)
{
    struct kit_commit_result decided, undecided;

    wait_for_replica("AFTER_SYNC", FOREVER_MS);
    assert_int_equal(transfer(NULL).rc, TX_OK);
    world_process_kill(kit.agent[1]);
    decided = transfer("client.decided");
    undecided = transfer("client.all_prepared");
    catch_up(replica, source);
    replace_server(replica);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, REPLICA);
    assert_int_equal(world_prepared_count(replica), 2);

    promote(replica);
    assert_whole();
    assert_int_equal(kit_receipts(&kit, decided.id), 2);
    assert_int_equal(kit_receipts(&kit, undecided.id), 0);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

/* The committed branch is still prepared on the old source. */
TEST(test_old_source_returns)
{
    struct kit_commit_result decided;

    world_process_kill(kit.agent[1]);
    decided = transfer("client.decided");
    catch_up(replica, source);
    fail_over();
    world_process_start_ready(kit.agent[1], NULL);
    await_forgotten(decided.id);

    /* The message names the server only if the position has a commit that the old source lacks. The leader
     * renews the position once a second. */
    assert_int_equal(transfer(NULL).rc, TX_OK);
    world_sleep_ms(2500);
    replace_server(source);
    assert_held(decided.id);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "server_uuid");
}

/* After its timeout the source answers without the replica, and without a warning. */
TEST(test_a_branch_that_never_arrived_is_a_hazard)
{
    struct kit_commit_result t;

    wait_for_replica("AFTER_SYNC", 1);
    cut_replica();
    world_process_kill(kit.agent[1]);
    t = transfer("client.decided");
    fail_over();
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("show", t.id), 0, "hazard");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, "whose databases may disagree");
    assert_true(world_wait(KIT_SETTLE_MS, has_nothing_prepared, NULL));
    assert_int_equal(kit_receipts(&kit, t.id), 1);
}

/* Replication is asynchronous. The ledger has forgotten the transaction, so recovery would roll it back. */
TEST(test_only_the_prepare_arrived)
{
    struct kit_commit_result t;

    world_process_kill(kit.agent[1]);
    t = transfer("client.decided");
    cut_replica();
    world_process_start_ready(kit.agent[1], NULL);
    await_forgotten(t.id);
    fail_over();
    assert_held(t.id);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", t.id, "commit", "--yes"), 0, "Decided: commit");
    assert_whole();
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "accepted");
    assert_int_equal(transfer(NULL).rc, TX_OK);
}

TEST(test_missing_lists_what_a_promoted_replica_lacks)
{
    struct kit_commit_result t;

    diary_pay(20);
    world_process_kill(kit.agent[1]);
    t = diary.results[diary.n++] = transfer("client.decided");
    cut_replica();
    world_process_start_ready(kit.agent[1], NULL);
    await_forgotten(t.id);
    diary_pay(77);
    fail_over();
    assert_held(t.id);
    diary_assert_losses((struct losses){.missing = 77, .prepared = 1});
    kit_assert_admin(&kit, WORLD_ARGS("resolve", "--all", "--yes"), 0, "the history shows");
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "accepted");
    diary_pay(3);
    diary_assert_losses((struct losses){.missing = 77});
}

/* The source becomes a replica while the agent keeps its connections. */
TEST(test_switchover, .set_up = set_up_remembering)
{
    struct kit_commit_result t;

    assert_int_equal(transfer(NULL).rc, TX_OK);
    world_process_signal(kit.agent[1], SIGSTOP);
    t = transfer("client.decided");
    catch_up(replica, source);
    promote(replica);
    follow(source, replica);
    kit_await_admin(&kit, WORLD_ARGS("sessions"), 0, "expired");
    world_process_signal(kit.agent[1], SIGCONT);
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, REPLICA);
    assert_int_equal(world_prepared_count(source), 1);
    replace_server(replica);
    assert_whole();
    assert_int_equal(kit_receipts(&kit, t.id), 2);
}

static void clone_source(void)
{
    char program[WORLD_PATH_SIZE], port[32], sql[128];
    struct world_output o;

    world_sql(source, "INSTALL PLUGIN clone SONAME 'mysql_clone.so'");
    world_sql(
        replica,
        "INSTALL PLUGIN clone SONAME 'mysql_clone.so'; SET GLOBAL clone_valid_donor_list = '127.0.0.1:%u'",
        world_server_port(source));
    snprintf(port, sizeof port, "--port=%u", world_server_port(replica));
    snprintf(sql, sizeof sql, "CLONE INSTANCE FROM 'root'@'127.0.0.1':%u IDENTIFIED BY ''",
             world_server_port(source));
    o = world_run(kit.world, WORLD_ARGS(world_server_program(replica, "mysql", program), "--no-defaults",
                                        "--host=127.0.0.1", port, "--user=root", "-e", sql));
    if (strstr(o.error, "3707") == NULL) /* the clone is complete, and no supervisor restarts the server */
        fail_msg("%s", o.error);
    world_output_release(&o);
    world_server_kill(replica);
    world_server_start(replica);
}

/* One branch stays prepared during the whole clone, and others come and go. */
TEST(test_a_clone_under_load_seeds_a_replica)
{
    static const char sum[] = "SELECT SUM(balance) FROM accounts";

    promote(replica);
    world_process_kill(kit.agent[1]);
    (void)transfer("client.decided");
    setenv("KIT_ROW", "20", 1);
    kit_load_begin(&kit, KIT_DIRECT);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    clone_source();
    assert_true(world_prepared_count(replica) > 0);
    follow(replica, source);
    world_process_kill(kit.load.client);
    world_process_start_ready(kit.agent[1], NULL);
    assert_whole();
    catch_up(replica, source);
    /* Wait, because XA RECOVER can list a branch for a moment after its commit's GTID counts as executed. */
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(world_sql_number(replica, sum), world_sql_number(source, sum));
}

/* Returns the session that waits for the replica, or 0. */
static long long find_unacknowledged(void)
{
    return world_sql_number(source, "SELECT COALESCE(MAX(ID), 0) FROM information_schema.PROCESSLIST"
                                    " WHERE STATE LIKE 'Waiting for semi-sync ACK%%'");
}

static bool is_unacknowledged(void *arg)
{
    (void)arg;
    return find_unacknowledged() != 0;
}

/* The source has committed and the replica has not, so neither answer would be true. */
TEST(test_an_unacknowledged_commit_in_one_phase_is_in_doubt)
{
    tx_client *client = open_client(FAILOVER_MS);
    txn *t = kit_begin(client);
    struct commit_fsm c;

    cut_replica();
    wait_for_replica("AFTER_COMMIT", FOREVER_MS);
    assert_int_equal(txn_exec(t, "bank_b", "INSERT INTO receipts VALUES ('alone')", 0, NULL, NULL, NULL),
                     TX_OK);
    start_commit(&c, t);
    assert_true(world_wait(KIT_SETTLE_MS, is_unacknowledged, NULL));
    fail_over();
    assert_int_equal(end_commit(&c), TX_EINDOUBT);
    assert_int_equal(kit_receipts(&kit, "alone"), 0);
    tx_client_close(client);
}

/* The agent loses its session while XA PREPARE waits for the replica, and looks for the branch. */
TEST(test_an_unacknowledged_prepare_is_no_vote)
{
    static const char sql[] = "INSERT INTO receipts VALUES ('both')";
    tx_client *client = kit_client(&kit);
    txn *t = kit_begin(client);
    struct commit_fsm c;

    cut_replica();
    wait_for_replica("AFTER_SYNC", FOREVER_MS);
    assert_int_equal(txn_exec(t, "bank_a", sql, 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(txn_exec(t, "bank_b", sql, 0, NULL, NULL, NULL), TX_OK);
    start_commit(&c, t);
    assert_true(world_wait(KIT_SETTLE_MS, is_unacknowledged, NULL));
    world_sql(source, "KILL %lld", find_unacknowledged());
    assert_int_equal(end_commit(&c), TX_EROLLBACK);
    fail_over();
    assert_whole();
    tx_client_close(client);
}

static bool is_overdue(void *arg)
{
    (void)arg;
    return world_sql_number(source,
                            "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lld AND TIME > %d",
                            find_unacknowledged(), TIMEOUT_S) > 0;
}

static bool is_rolling_back(void *arg)
{
    (void)arg;
    return world_sql_number(source, "SELECT COUNT(*) FROM information_schema.PROCESSLIST"
                                    " WHERE INFO LIKE 'XA ROLLBACK%%'") > 0;
}

/* XA RECOVER lists a branch during its XA COMMIT … ONE PHASE. After the transaction's timeout recovery would
 * abort it, find its receipt, and report a heuristic commit. The rollback of an abandoned branch shows when the
 * agent has read the list. */
TEST(test_a_slow_commit_in_one_phase_is_not_in_doubt)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(source));
    struct commit_fsm c;
    tx_client *client;
    txn *t;

    world_process_kill(kit.agent[1]);
    (void)transfer("client.all_prepared");
    cut_replica();
    wait_for_replica("AFTER_SYNC", FOREVER_MS);
    client = open_client(4 * KIT_SETTLE_MS);
    t = kit_begin(client);
    assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, NULL), TX_OK);
    assert_int_equal(mysql_query(my, "INSERT INTO accounts VALUES (0, 0)"), 0);
    start_commit(&c, t);
    assert_true(world_wait(KIT_SETTLE_MS, is_overdue, NULL));
    assert_int_equal(world_prepared_count(source), 2);
    world_process_start_ready(kit.agent[1], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, is_rolling_back, NULL));
    world_sql(replica, "START REPLICA");
    assert_int_equal(end_commit(&c), TX_OK);
    tx_client_close(client);
    mysql_close(my);
    assert_whole();
    kit_await_admin(&kit, WORLD_ARGS("sessions"), 0, "There are no sessions");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
    assert_false(world_process_logged(kit.agent[1], "event=heuristic"));
}

/* The replica evaluates the receipt's key again, in which a warm connection checks the source's settings. */
TEST(test_statements_reach_a_lax_replica)
{
    tx_client *client = open_client(KIT_SETTLE_MS);
    struct step_reply reply;
    struct step_conn conn;

    world_sql(replica, "SET GLOBAL sync_binlog = 0");
    world_sql(source, "SET GLOBAL binlog_format = STATEMENT");
    step_open_mariadb(&conn, kit_connect_mariadb(world_server_port(source)), false);
    step_renew_mariadb(&conn, TX_RAISES_ERRORS | TX_ANNOUNCES | TX_ONE_SESSION);
    for (int i = 0; i < 3; i++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_enlist(t, "bank_b", conn.conn, TXN_ANNOUNCED, NULL), TX_OK);
        assert_int_equal(step_run(t, NULL), TX_OK);
        step_work(&conn, "UPDATE accounts SET balance = balance + 1 WHERE id = 1", &reply);
        assert_int_equal(txn_start_commit(t, TXN_COMPLETED, NULL), TX_OK);
        assert_int_equal(step_run(t, NULL), TX_OK);
        txn_free(t);
    }
    catch_up(replica, source);
    assert_int_equal(world_sql_number(replica, "SELECT COUNT(*) FROM assent.receipt WHERE gid <> ''"), 3);
    step_close(&conn);
    tx_client_close(client);
}
