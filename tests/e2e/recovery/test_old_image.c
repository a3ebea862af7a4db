/* test_old_image: a whole group starts from an old copy of its data directories. The databases must notice
 * that, and nothing else may look like it. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/protocol/txid.h"
#include "tests/lib/kits/banks_kit.h"

enum { DONE, FINDINGS = 3 };

#define ALARM "event=old_image"

static const char *const banks[2] = {"bank_a", "bank_b"};

/* Images */

/* Runs the command in the shell, with the node's data directory as $0. */
static void run_on_data(unsigned id, const char *command)
{
    char data[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", command, world_node_data(kit.world, id, data)));

    if (o.code != 0)
        fail_msg("%s: %s", command, o.error);
    world_output_release(&o);
}

static void take_image(void)
{
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        world_process_signal(kit.node[id], SIGSTOP);
    for (unsigned id = 1; id <= kit.n_nodes; id++) {
        kit_await_stop(kit.node[id]);
        run_on_data(id, "rm -rf \"$0.image\" && cp -a \"$0\" \"$0.image\"");
    }
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        world_process_signal(kit.node[id], SIGCONT);
}

/* Kills the nodes, and lets their data directories and their images change places. */
static void swap_with_image(void)
{
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        world_process_kill(kit.node[id]);
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        run_on_data(id, "mv \"$0\" \"$0.was\" && mv \"$0.image\" \"$0\" && mv \"$0.was\" \"$0.image\"");
}

static void start_nodes(void)
{
    for (unsigned id = 1; id <= kit.n_nodes; id++)
        world_process_start(kit.node[id], NULL);
    (void)kit_await_group(&kit);
}

static void restart_node(void)
{
    world_process_kill(kit.node[1]);
    start_nodes();
}

/* Transfers and counts */

static txn *work(tx_client *client, char id[KIT_ID_SIZE])
{
    txn *t = kit_begin(client);
    char sql[KIT_ID_SIZE + 64];
    const struct txn_statement statements[] = {{.resource = banks[0], .text = sql},
                                               {.resource = banks[1], .text = sql}};
    struct tx_error e;

    snprintf(id, KIT_ID_SIZE, "%s", txn_id(t));
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", id);
    if (txn_exec_all(t, statements, 2, false, &e) != TX_OK)
        fail_msg("txn_exec_all: %s", e.msg);
    return t;
}

static void transfer(tx_client *client)
{
    char id[KIT_ID_SIZE];

    kit_commit(work(client, id), TXN_COMPLETED);
}

static void transfer_with_new_client(void)
{
    tx_client *client = kit_client(&kit);

    transfer(client);
    tx_client_close(client);
}

/* Returns a number that changes when any log's count does. */
static long long counts_in(int bank)
{
    return world_sql_number(kit.bank[bank], "SELECT COALESCE(SUM(count), 0) FROM assent.witness");
}

/* Commits until both databases have a higher count. The agents have then also compared the earlier one. */
static void raise_counts(tx_client *client)
{
    const long long before[2] = {counts_in(0), counts_in(1)};

    UNTIL (counts_in(0) > before[0] && counts_in(1) > before[1], KIT_SETTLE_MS) {
        transfer(client);
        world_sleep_ms(50);
    }
}

/* The first rise may come from a count that the ledger already has. */
static void outdate_image(tx_client *client)
{
    raise_counts(client);
    raise_counts(client);
}

/* Leaves a transaction committed in the other bank and prepared in this one, and both agents dead. Closes the
 * client. */
static void commit_half(tx_client *client, int bank, char id[KIT_ID_SIZE])
{
    assert_int_equal(world_process_stop(kit.agent[bank]), 0);
    world_process_start_ready(kit.agent[bank], "ASSENT_CRASH=agent.before_commit=kill");
    kit_await_agents(&kit);
    kit_commit(work(client, id), TXN_DECISION_LOGGED);
    kit_await_crash(kit.agent[bank], "agent.before_commit");
    UNTIL (kit_receipts(&kit, id) == 1, KIT_SETTLE_MS)
        world_sleep_ms(10);
    world_process_kill(kit.agent[!bank]);
    tx_client_close(client);
}

static void await_left_to_operator(const char *id)
{
    kit_await_admin(&kit, WORLD_ARGS("show", id), DONE, "waits for an operator");
}

/* Follows the manual, and expects the transaction in both banks. */
static void finish_restore(const char *id)
{
    kit_await_agents(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "has started from an old image");
    transfer_with_new_client();
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), DONE, "the original group is gone");
    kit_resolve_all(&kit);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
    kit_await_admin(&kit, WORLD_ARGS("forget", "--all", "--yes"), DONE, "");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "0 errors");
}

static void assert_no_alarm(void)
{
    tx_client *client;

    kit_await_agents(&kit);
    client = kit_default_client(&kit);
    raise_counts(client);
    tx_client_close(client);
    assert_false(world_process_logged(kit.node[1], ALARM));
}

/* A group of one */

SUITE();
KIT(.nodes = 1, .mariadb = true);

static const struct lone_witness {
    const char *name;
    int bank;
} lone_witnesses[] = {{"test_postgresql_notices_an_image", 0}, {"test_mariadb_notices_an_image", 1}};

/* The image's session expires before the agent starts, so only the count keeps the branch from a rollback. */
static void notice_image(void **state)
{
    int bank = ((const struct lone_witness *)*state)->bank;
    tx_client *client = kit_client(&kit);
    char id[KIT_ID_SIZE];

    raise_counts(client);
    take_image();
    outdate_image(client);
    commit_half(client, bank, id);
    swap_with_image();
    start_nodes();
    kit_await_admin(&kit, WORLD_ARGS("show", id), 1, "its session has ended");
    world_process_start_ready(kit.agent[bank], NULL);
    await_left_to_operator(id);
    assert_true(world_process_logged(kit.node[1], ALARM) && world_process_logged(kit.node[1], banks[bank]));
    restart_node();
    world_process_start_ready(kit.agent[!bank], NULL);
    finish_restore(id);
    assert_false(world_process_logged(kit.node[1], ALARM));
}

TEST_ROWS(lone_witnesses, notice_image);

/* Only bank_a has a later count, and its agent comes back after the image's session has expired. */
TEST(test_a_branch_waits_for_the_count_of_another_database)
{
    tx_client *client = kit_client(&kit);
    char id[KIT_ID_SIZE];

    raise_counts(client);
    take_image();
    outdate_image(client);
    commit_half(client, 1, id);
    world_sql(kit.bank[1], "DELETE FROM assent.witness");
    swap_with_image();
    start_nodes();
    kit_await_admin(&kit, WORLD_ARGS("show", id), 1, "its session has ended");
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("show", id), DONE, "the witness count in bank_a shows");
    world_sleep_ms(1500); /* outlasts a new leader's wait for the databases that are up */
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    world_process_start_ready(kit.agent[0], NULL);
    await_left_to_operator(id);
    finish_restore(id);
}

TEST(test_a_rehearsal_with_an_image_leaves_the_original_alone)
{
    tx_client *client = kit_default_client(&kit);

    take_image();
    outdate_image(client);
    tx_client_close(client);
    swap_with_image();
    start_nodes();
    world_process_await(kit.node[1], ALARM, KIT_SETTLE_MS);
    kit_await_agents(&kit);
    client = kit_default_client(&kit);
    for (int i = 0; i < 300; i++) /* takes this log's index beyond the original's */
        transfer(client);
    outdate_image(client);
    tx_client_close(client);
    swap_with_image();
    start_nodes();
    assert_no_alarm();
}

TEST(test_a_resource_added_again_and_a_backup_raise_no_alarm)
{
    char backup[WORLD_PATH_SIZE];

    snprintf(backup, sizeof backup, "%.*s/backup", WORLD_PATH_SIZE - 8, world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("backup", backup), DONE, "log index");
    assert_no_alarm();
    world_process_kill(kit.agent[1]);
    restart_node();
    kit_await_admin(&kit, WORLD_ARGS("resource", "remove", "bank_b", "--yes"), DONE, "");
    world_process_start_ready(kit.agent[1], NULL);
    assert_no_alarm();
    world_process_kill(kit.node[1]);
    world_node_restore(kit.world, kit.node[1], 1, backup);
    assert_no_alarm();
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), DONE, "the original group is gone");
}

/* Statements that go through an agent have its role. */
TEST(test_a_forged_count_raises_no_alarm)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);
    struct tx_error e;

    for (int i = 0; i < 2; i++) {
        if (txn_exec(t, banks[i], "UPDATE assent.witness SET count = count + 1000000", 0, NULL, NULL, &e) !=
            TX_OK)
            fail_msg("%s", e.msg);
    }
    kit_commit(t, TXN_COMPLETED);
    tx_client_close(client);
    restart_node();
    kit_await_agents(&kit);
    transfer_with_new_client();
    world_sleep_ms(200);
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "DELETE FROM assent.witness");
    assert_no_alarm();
}

TEST(test_the_operator_ends_the_wait_for_a_locked_count)
{
    tx_client *client = kit_client(&kit);
    PGconn *locker = kit_connect(&kit, 0), *root = world_server_connect(kit.bank[0], "postgres");
    MYSQL *my = mysql_init(NULL);
    txn *t = kit_begin(client);
    char sql[KIT_ID_SIZE + 64];

    snprintf(sql, sizeof sql, "BEGIN; PREPARE TRANSACTION 'assent-%s-1'", txn_id(t));
    txn_free(t);
    raise_counts(client);
    tx_client_close(client);
    kit_exec(root, "BEGIN; LOCK assent.witness");
    assert_non_null(
        mysql_real_connect(my, "127.0.0.1", "root", NULL, NULL, world_server_port(kit.bank[1]), NULL, 0));
    assert_int_equal(mysql_query(my, "LOCK TABLES assent.witness WRITE"), 0);
    world_process_kill(kit.node[1]);
    kit_exec(locker, sql);
    start_nodes();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "not rolled back yet: 1");
    transfer_with_new_client();
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restart", "--yes"), DONE, "data is current");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "0 errors");
    mysql_close(my);
    PQfinish(root);
    PQfinish(locker);
    assert_no_alarm();
}

/* A group of three */

SUITE();
KIT(.nodes = 3);

TEST(test_three_images_are_noticed)
{
    tx_client *client = kit_client(&kit);
    char id[KIT_ID_SIZE];

    take_image();
    outdate_image(client);
    commit_half(client, 1, id);
    swap_with_image();
    start_nodes();
    for (int i = 0; i < 2; i++)
        world_process_start_ready(kit.agent[i], NULL);
    await_left_to_operator(id);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), DONE, "commit");
    finish_restore(id);
}

/* Restarts the nodes one at a time while bank_b's agent is down. */
TEST(test_a_rolling_restart_waits_for_no_count)
{
    tx_client *client = kit_client(&kit);
    PGconn *conn = kit_connect(&kit, 0);
    txn *t = kit_begin(client);
    char sql[KIT_ID_SIZE + 64];

    snprintf(sql, sizeof sql, "BEGIN; PREPARE TRANSACTION 'assent-%s-1'", txn_id(t));
    txn_free(t);
    raise_counts(client);
    tx_client_close(client);
    world_process_kill(kit.agent[1]);
    for (unsigned id = 1; id <= 3; id++) {
        assert_int_equal(world_process_stop(kit.node[id]), 0);
        world_process_start_ready(kit.node[id], NULL);
        (void)kit_await_group(&kit);
    }
    kit_exec(conn, sql);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    PQfinish(conn);
}

/* Its number's later owner must neither hide the branch, nor take it along when it closes. */
TEST(test_a_branch_of_an_unknown_session_is_left_to_the_operator)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);
    char id[TXID_TEXT_SIZE];
    struct txid unknown;

    assert_true(txid_parse(txn_id(t), &unknown));
    txn_free(t);
    tx_client_close(client);
    unknown.session++;
    txid_format(&unknown, id);
    kit_prepare(&kit, id);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), DONE, "bank_a, bank_b");
    transfer_with_new_client();
    kit_make_leader(&kit, kit_await_group(&kit) % 3 + 1);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), DONE, "bank_a, bank_b");
    kit_assert_admin(&kit, WORLD_ARGS("show", id), DONE, "never issued its session");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "sessions that this log never issued: 1");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), DONE, "commit");
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "0 errors");
}

TEST(test_the_operators_file_is_refused_beside_a_leader)
{
    unsigned id = kit_await_group(&kit) % 3 + 1;

    assert_int_equal(world_process_stop(kit.node[id]), 0);
    run_on_data(id, "touch \"$0/old-image\"");
    world_process_start(kit.node[id], NULL);
    assert_int_equal(world_process_wait(kit.node[id], KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(kit.node[id], "because the group has a leader"));
    run_on_data(id, "test ! -e \"$0/old-image\"");
    world_process_start_ready(kit.node[id], NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE, "0 errors");
}

TEST(test_the_operators_file_needs_no_witness_and_acts_once)
{
    tx_client *client = kit_client(&kit);
    char id[KIT_ID_SIZE];

    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "DROP TABLE assent.witness");
    take_image();
    commit_half(client, 1, id);
    swap_with_image();
    for (unsigned node = 1; node <= 3; node++)
        run_on_data(node, "touch \"$0/old-image\"");
    for (unsigned node = 1; node <= 2; node++)
        world_process_start(kit.node[node], NULL);
    world_process_await(kit.node[1], "event=ready", KIT_SETTLE_MS);
    world_sleep_ms(4000); /* the third machine is late, and the restore waits for it */
    for (unsigned node = 1; node <= 2; node++)
        run_on_data(node, "test -e \"$0/old-image\"");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "has newer data");
    world_process_start(kit.node[3], NULL);
    (void)kit_await_group(&kit);
    for (int i = 0; i < 2; i++)
        world_process_start_ready(kit.agent[i], NULL);
    await_left_to_operator(id);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), DONE, "commit");
    finish_restore(id);
    for (unsigned node = 1; node <= 3; node++) {
        run_on_data(node, "test ! -e \"$0/old-image\"");
        assert_int_equal(world_process_stop(kit.node[node]), 0);
    }
    start_nodes();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), DONE,
                    "missing in bank_a (the agent finds no table assent.witness) and 1");
}
