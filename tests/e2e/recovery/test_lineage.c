/* test_lineage: a resource's server is replaced by one that lacks commits whose records are dropped. Recovery
 * must not roll back their branches. Each test has its own world. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define LACKS "its server lacks commits"

static char id[KIT_ID_SIZE];

static void open_with(const struct kit_options *options)
{
    kit_open(&kit, "lineage", options);
    kit_await_agents(&kit);
}

/* A short retention time makes the ledger forget the commits of a client that has died. */
static const char *const forgetful[] = {"--retention", "1s", NULL};

FIXTURE(set_up)
{
    open_with(&(struct kit_options){.coordinator_flags = forgetful});
}

FIXTURE(set_up_mariadb)
{
    open_with(&(struct kit_options){.coordinator_flags = forgetful, .mariadb = true});
}

static void transfer(const char *env)
{
    static struct kit_account account;
    struct world_process *client = kit_start_transfers(&kit, KIT_DIRECT, 1, env);

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    world_process_wait(client, KIT_SETTLE_MS);
    assert_int_equal(account.n, 1);
    snprintf(id, sizeof id, "%s", account.results[0].id);
}

/* Leaves a committed transaction whose branch in bank_b is still prepared. That bank's agent stays down. */
static void leave_prepared(void)
{
    world_process_kill(kit.agent[1]);
    transfer("ASSENT_CRASH=client.decided=kill");
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
}

/* Lets the agent commit that branch, and waits until the record is dropped. */
static void finish_and_forget(void)
{
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_forgotten(&kit, id);
    assert_int_equal(kit_receipts(&kit, id), 2);
}

static void replace_server(struct world_server *heir)
{
    world_server_kill(kit.bank[1]);
    world_server_take_over(heir, kit.bank[1]);
    kit.bank[1] = heir;
}

static void restart_coordinator(void)
{
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
}

/* kit_assert_sound() would also count the money on servers that were replaced. */
static void assert_whole(void)
{
    char *receipts[2];

    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    for (int i = 0; i < 2; i++)
        receipts[i] = kit_all_receipts(&kit, i);
    assert_string_equal(receipts[0], receipts[1]);
    free(receipts[0]);
    free(receipts[1]);
}

static void assert_held(const char *why)
{
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, why);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "waits for an operator");
    kit_assert_admin(&kit, WORLD_ARGS("transactions"), 0, "in doubt");
    kit_await_admin(&kit, WORLD_ARGS("status"), 0, "In doubt      1 prepared and not finished");
    kit_assert_admin(&kit, WORLD_ARGS("resources"), 0, LACKS);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 1, id);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
}

static void accept_server(void)
{
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "accepted");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
    transfer(NULL);
    assert_whole();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

/* The commit gives the server what the position asks for. That must not end the alarm. */
static void commit_and_accept(void)
{
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 0, "Decided: commit");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, id), 2);
    restart_coordinator();
    kit_await_agents(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, LACKS);
    accept_server();
}

/* Commits a branch on the promoted standby, and then brings the old primary back. Returns the standby. */
static struct world_server *return_to_old_primary(void)
{
    struct world_server *old = kit.bank[1], *standby = world_standby_new(kit.world, "standby", old, false);

    leave_prepared();
    world_standby_await(standby, old);
    world_standby_promote(standby);
    replace_server(standby);
    finish_and_forget();
    restart_coordinator();
    replace_server(old);
    return standby;
}

/* Otherwise a restart looks like a failover, after which a forgotten branch waits for an operator. */
static bool shows_wal(void)
{
    return world_hosting() != WORLD_HIDDEN_WAL;
}

SUITE(.set_up = set_up, .tear_down = close_kit);

#define WITH_MARIADB(f) TEST_AS(#f "_mariadb", f, .set_up = set_up_mariadb)

TEST(test_the_old_primary_comes_back)
{
    (void)return_to_old_primary();
    assert_held(shows_wal() ? "it is on timeline 1, and branches were committed on timeline 2" : LACKS);
    kit_await_admin(&kit, WORLD_ARGS("resolve", "--all", "--yes"), 0,
                    "the history shows that it was committed");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, id), 2);
    /* The leader's list of prepared branches may be out of date, so accepting takes a new one. */
    world_process_signal(kit.agent[1], SIGSTOP);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 1, "cannot be listed");
    world_process_signal(kit.agent[1], SIGCONT);
    accept_server();
}

TEST(test_the_right_server_ends_the_alarm)
{
    struct world_server *standby = return_to_old_primary();

    assert_held(LACKS);
    replace_server(standby);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
    assert_whole();
}

/* After an operator's choice on the wrong server, neither is complete. */
TEST(test_work_on_both_servers_keeps_the_alarm)
{
    struct world_server *standby = return_to_old_primary();

    assert_held(LACKS);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "abort", "--yes"), 0, "Decided: abort");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    restart_coordinator();
    replace_server(standby);
    kit_await_agents(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, LACKS);
}

TEST(test_a_standby_lacks_only_the_commit)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);

    leave_prepared();
    world_standby_await(standby, kit.bank[1]);
    world_standby_cut(standby);
    finish_and_forget();
    world_standby_promote(standby);
    replace_server(standby);
    assert_held("it lacks the commit of xid");
    commit_and_accept();
}

TEST(test_a_restored_copy)
{
    struct world_server *copy;

    leave_prepared();
    copy = world_server_copy(kit.world, "copy", kit.bank[1]);
    finish_and_forget();
    restart_coordinator();
    replace_server(copy);
    assert_held(LACKS);
    commit_and_accept();
}
WITH_MARIADB(test_a_restored_copy);

/* The copy still has the money that a transfer has taken. */
TEST(test_a_restored_copy_takes_no_new_commit)
{
    struct world_server *copy = world_server_copy(kit.world, "copy", kit.bank[1]);
    char paid[KIT_ID_SIZE];

    leave_prepared();
    finish_and_forget();
    memcpy(paid, id, sizeof paid);
    replace_server(copy);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, LACKS);
    transfer(NULL);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, id), 0);
    world_sql(kit.bank[1], "INSERT INTO receipts VALUES ('%s')", paid);
    accept_server();
    assert_int_equal(kit_receipts(&kit, id), 2);
}
WITH_MARIADB(test_a_restored_copy_takes_no_new_commit);

/* An agent pauses between its attempts to reconnect, but tests a resource on a connection of its own. */
TEST(test_an_operator_tests_a_copy_before_the_agent_has_reconnected)
{
    struct world_server *copy = world_server_copy(kit.world, "copy", kit.bank[1]);

    leave_prepared();
    finish_and_forget();
    world_server_kill(kit.bank[1]);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "cannot reach");
    world_sleep_ms(3000); /* lets those pauses grow */
    world_server_take_over(copy, kit.bank[1]);
    kit.bank[1] = copy;
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 3, "commits");
    world_sql(kit.bank[1], "INSERT INTO receipts VALUES ('%s')", id);
    accept_server();
}

/* The server crashes with a branch that was never decided, and that the ledger has forgotten. */
TEST(test_a_crash_needs_no_operator, .only_if = shows_wal)
{
    leave_prepared();
    finish_and_forget();
    world_process_kill(kit.agent[1]);
    transfer("ASSENT_CRASH=client.all_prepared=kill");
    kit_await_admin(&kit, WORLD_ARGS("sessions"), 0, "There are no sessions");
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    world_process_start_ready(kit.agent[1], NULL);
    assert_whole();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 1, "nothing to accept");
}
WITH_MARIADB(test_a_crash_needs_no_operator);

/* The agent gets the order to roll back a forgotten branch, and then reaches a server that lacks commits. On
 * that server, the branch could be one of them. */
TEST(test_a_rollback_does_not_outlive_its_check, .only_if = shows_wal)
{
    struct world_server *copy;
    char forgotten[KIT_ID_SIZE];

    leave_prepared();
    finish_and_forget();
    world_process_kill(kit.agent[1]);
    setenv("KIT_ROW", "50", 1);
    transfer("ASSENT_CRASH=client.all_prepared=kill");
    unsetenv("KIT_ROW");
    strcpy(forgotten, id);
    copy = world_server_copy(kit.world, "copy", kit.bank[1]);
    transfer(NULL);
    kit_await_admin(&kit, WORLD_ARGS("sessions"), 0, "There are no sessions");
    kit_await_forgotten(&kit, forgotten);
    world_process_start(kit.agent[1], "ASSENT_CRASH=agent.before_rollback=stop");
    kit_await_stop(kit.agent[1]);
    replace_server(copy);
    world_process_signal(kit.agent[1], SIGCONT);
    strcpy(id, forgotten);
    assert_held(LACKS);
}
WITH_MARIADB(test_a_rollback_does_not_outlive_its_check);

TEST(test_a_complete_standby_needs_no_operator)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);

    leave_prepared();
    finish_and_forget();
    world_standby_await(standby, kit.bank[1]);
    world_standby_promote(standby);
    replace_server(standby);
    leave_prepared();
    finish_and_forget();
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

/* Applications on a copy */

static int commit_on(tx_client *client, PGconn *const conn[2], const char *receipt, struct tx_error *e)
{
    txn *t = kit_begin(client);
    int rc;

    for (int i = 0; i < 2; i++) {
        kit_enlist(t, i == 0 ? "bank_a" : "bank_b", conn[i]);
        kit_move(conn[i], receipt, 0);
    }
    rc = txn_commit(t, TXN_DECISION_LOGGED, e);
    txn_free(t);
    return rc;
}

/* The client has known the server since before the restart that the copy needs. A parallel commit is tried only
 * from a connection's second transaction on. */
TEST(test_a_branch_on_a_copy_is_refused)
{
    tx_client *client = kit_open_client(kit.world, (struct tx_client_options){.parallel_commit = 1});
    struct world_server *copy;
    struct tx_error e;
    PGconn *conn[2];

    kit_connect_both(&kit, conn);
    assert_int_equal(commit_on(client, conn, "first", &e), TX_OK);
    assert_whole();
    copy = world_server_copy(kit.world, "copy", kit.bank[1]);
    kit_await_agents(&kit);
    PQfinish(conn[1]);
    conn[1] = kit_connect(&kit, 1);
    assert_int_equal(commit_on(client, conn, "restarted", &e), TX_OK);
    assert_whole();
    PQfinish(conn[1]);
    conn[1] = world_server_connect(copy, "app");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(commit_on(client, conn, "copied", &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "a copy"));
    }
    assert_whole();
    assert_int_equal(kit_receipts(&kit, "copied"), 0);
    kit_disconnect_both(conn);
    tx_client_close(client);
}

/* Dumps and renames */

#define UNPROVEN "its server may lack commits"

/* Runs a shell command in which PostgreSQL's tools reach bank_b's server, in the world's directory. */
static void run_tools(const char *command)
{
    char script[4 * WORLD_PATH_SIZE];
    struct world_output o;

    snprintf(script, sizeof script, "cd '%s' && export PGHOST=127.0.0.1 PGPORT=%u PGUSER=postgres && %s",
             world_dir(kit.world), world_server_port(kit.bank[1]), command);
    o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", script));
    if (o.code != 0)
        fail_msg("%s: %s", command, o.error);
    world_output_release(&o);
}

static void commit_and_forget(void)
{
    leave_prepared();
    finish_and_forget();
}

/* Both agents stay connected, unless `restore` ends their sessions. */
static void restore_older_dump(const char *restore)
{
    run_tools("pg_dump -Fc -f dump bank");
    commit_and_forget();
    run_tools(restore);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, UNPROVEN);
    world_sql(kit.bank[1], "INSERT INTO receipts VALUES ('%s')", id);
    accept_server();
}

TEST(test_a_dump_is_restored_into_a_new_database)
{
    restore_older_dump("dropdb --force bank && pg_restore --create -d postgres dump");
}

TEST(test_a_dump_is_restored_over_the_database)
{
    restore_older_dump("pg_restore --clean -d bank dump");
}

/* Takes the tables back as a dump of the databases bank and assent does, without a restart. */
TEST(test_a_dump_is_restored_mariadb, .set_up = set_up_mariadb)
{
    world_sql(kit.bank[1], "CREATE TABLE saved LIKE assent.receipt");
    commit_and_forget();
    world_sql(kit.bank[1], "RENAME TABLE assent.receipt TO dropped, saved TO assent.receipt");
    world_sql(kit.bank[1], "DELETE FROM receipts");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 3, LACKS);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, LACKS);
    world_sql(kit.bank[1], "INSERT INTO receipts VALUES ('%s')", id);
    accept_server();
}

/* Like pg_upgrade, this keeps the data and changes the system identifier. */
TEST(test_a_new_cluster_is_not_said_to_lack_commits)
{
    struct world_server *heir = world_server_new(kit.world, "heir", NULL);
    struct world_output o;

    commit_and_forget();
    run_tools("pg_dump -Fc -f dump bank");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "drain", "bank_b"), 0, "is drained");
    replace_server(heir);
    run_tools("pg_restore --clean --if-exists -d bank dump");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "resume", "bank_b"), 0, "txadmin resource accept bank_b");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 3, UNPROVEN);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "nothing is missing: run txadmin resource accept bank_b");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, "needs txadmin resource drain first");
    kit_assert_admin(&kit, WORLD_ARGS("resources"), 0, UNPROVEN);
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    assert_null(strstr(o.text, "lacks commits"));
    world_output_release(&o);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "drain", "bank_b"), 0, "is drained");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, UNPROVEN);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "resume", "bank_b"), 0, "txadmin resource accept bank_b");
    accept_server();
}

TEST(test_a_renamed_database_needs_no_operator)
{
    char settings[WORLD_PATH_SIZE];
    struct world_process *agent;

    commit_and_forget();
    world_process_kill(kit.agent[1]);
    world_server_stop(kit.bank[1]);
    world_server_start(kit.bank[1]);
    run_tools("psql -c 'ALTER DATABASE bank RENAME TO renamed' postgres");
    snprintf(settings, sizeof settings,
             "--resource.bank_b=postgresql host=127.0.0.1 port=%u dbname=renamed user=assent_agent",
             world_server_port(kit.bank[1]));
    agent = world_agent_new(kit.world, "renamed", NULL, 0, WORLD_ARGS(settings));
    world_process_start_ready(agent, NULL);
    world_process_await(agent, "resource=bank_b standing=primary", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 1, "nothing to accept");
}
