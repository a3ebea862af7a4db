/* test_one_phase: a transaction whose only writer is a remote branch commits in one phase, without a logged
 * decision. If the agent dies, the client still learns the true outcome. If the server crashes too, the result
 * is at worst "in doubt". */
#include <signal.h>

#include "tests/lib/kits/one_phase_kit.h"

/* Helpers */

/* Runs one statement in bank_a, and copies its first value to `out` unless that is NULL. */
static void exec(txn *t, const char *sql, char *out, size_t size)
{
    struct tx_error e;
    txn_rows *rows;

    if (txn_exec(t, "bank_a", sql, 0, NULL, &rows, &e) != TX_OK)
        fail_msg("%s: %s", sql, e.msg);
    if (out != NULL)
        snprintf(out, size, "%s", txn_rows_value(rows, 0, 0));
    txn_rows_free(rows);
}

/* Does not call txn_id(), because asking for the id would force a logged, two-phase commit. */
static txn *begin(const char *receipt)
{
    txn *t = kit_begin(client);
    char sql[96];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    exec(t, sql, NULL, 0);
    return t;
}

static void arm_agent(const char *env)
{
    world_process_kill(kit.agent[0]);
    world_process_start_ready(kit.agent[0], env);
    kit_await_agents(&kit);
}

/* The agent dies */

static void crash_agent(struct commit_fsm *c, const char *env, const char *receipt, bool crash_server)
{
    arm_agent(env);
    start_commit(c, begin(receipt));
    assert_int_equal(world_process_wait(kit.agent[0], KIT_SETTLE_MS), -SIGKILL);
    if (crash_server)
        restart_server();
    world_process_start_ready(kit.agent[0], NULL);
    end_commit(c);
}

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_agent_dies_before_commit)
{
    struct commit_fsm c;

    crash_agent(&c, "ASSENT_CRASH=agent.before_commit=kill", "before", false);
    assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "before"), 0);
}

TEST(test_agent_dies_when_committed)
{
    struct commit_fsm c;

    crash_agent(&c, "ASSENT_CRASH=agent.committed=kill", "after", false);
    assert_reported(&c, TX_OK);
    assert_int_equal(kit_receipts(&kit, "after"), 1);
}

/* The agent has not sent evidence yet, so it cannot have committed. */
TEST(test_agent_dies_before_it_is_asked)
{
    txn *t = begin("unasked");
    struct commit_fsm c;

    world_process_signal(kit.agent[0], SIGSTOP);
    kit_await_stop(kit.agent[0]);
    start_commit(&c, t);
    world_sleep_ms(100);
    world_process_kill(kit.agent[0]);
    world_process_start_ready(kit.agent[0], NULL);
    end_commit(&c);
    assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "unasked"), 0);
}

TEST(test_agent_never_comes_back)
{
    struct commit_fsm c;
    txn *t;

    tx_client_close(client);
    client = open_client(4000, 1000);
    t = begin("alone");
    world_process_kill(kit.agent[0]);
    start_commit(&c, t);
    assert_int_equal(end_commit(&c), TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "alone"), 0);
}

TEST(test_agent_dies_in_a_branch_that_read)
{
    struct commit_fsm c;
    struct tx_error e;
    txn *t;

    arm_agent("ASSENT_CRASH=agent.before_commit=kill");
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    exec(t, "SELECT count(*) FROM accounts", NULL, 0);
    start_commit(&c, t);
    assert_int_equal(world_process_wait(kit.agent[0], KIT_SETTLE_MS), -SIGKILL);
    world_process_start_ready(kit.agent[0], NULL);
    end_commit(&c);
    assert_reported(&c, TX_EROLLBACK);
}

/* The server crashes together with the agent */

TEST(test_both_die_before_commit)
{
    struct commit_fsm c;

    crash_agent(&c, "ASSENT_CRASH=agent.before_commit=kill", "both before", true);
    if (c.rc != TX_EINDOUBT)
        assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "both before"), 0);
}

TEST(test_both_die_when_committed)
{
    struct commit_fsm c;

    crash_agent(&c, "ASSENT_CRASH=agent.committed=kill", "both after", true);
    if (c.rc != TX_OK)
        assert_reported(&c, TX_EINDOUBT);
    assert_int_equal(kit_receipts(&kit, "both after"), 1);
}

/* Crashes the server while the agent is stopped before COMMIT. Returns whether another transaction got the same
 * xid. */
static bool crash_and_reuse(struct commit_fsm *c, bool kill_agent)
{
    char xid[BACKEND_SIZE];
    bool reused;
    txn *t;

    arm_agent("ASSENT_CRASH=agent.before_commit=stop");
    t = begin("reused");
    exec(t, "SELECT pg_current_xact_id()", xid, sizeof xid);
    start_commit(c, t);
    kit_await_stop(kit.agent[0]);
    restart_server();
    reused = reuse_xid(xid);
    if (kill_agent) {
        world_process_kill(kit.agent[0]);
        world_process_start_ready(kit.agent[0], NULL);
    } else {
        world_process_signal(kit.agent[0], SIGCONT);
    }
    end_commit(c);
    assert_int_not_equal(c->rc, TX_OK);
    assert_int_equal(kit_receipts(&kit, "reused"), 0);
    return reused;
}

/* The xid is not reused if its WAL happened to reach the disk, so this tries a few times. */
static void check_reuse(bool kill_agent)
{
    struct commit_fsm c;

    for (int i = 0; i < 4; i++) {
        if (crash_and_reuse(&c, kill_agent)) {
            assert_reported(&c, TX_EINDOUBT);
            assert_non_null(strstr(c.e.msg, "the server crashed or was replaced"));
            return;
        }
    }
    fail_msg("the server never gave an xid out again");
}

TEST(test_xid_is_given_out_again)
{
    check_reuse(false);
}

TEST(test_xid_is_given_out_again_and_agent_dies)
{
    check_reuse(true);
}

/* The server refuses, or is silent */

TEST(test_commit_is_refused)
{
    txn *t = begin("refused");
    struct tx_error e;

    exec(t, "INSERT INTO checked VALUES (1), (1)", NULL, 0);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "23505"));
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

/* Stops the branch's backend, so that FINISH_EVIDENCE hangs until SIGCONT. Returns the backend's pid. */
static pid_t stop_backend(txn *t)
{
    char pid[BACKEND_SIZE];

    exec(t, "SELECT pg_backend_pid()", pid, sizeof pid);
    assert_int_equal(kill((pid_t)atoi(pid), SIGSTOP), 0);
    return (pid_t)atoi(pid);
}

/* Returns whether a statement waits in the socket of a stopped backend. */
static bool has_unread_statement(pid_t backend)
{
    long long agent_port =
        world_sql_number(kit.bank[0], "SELECT client_port FROM pg_stat_activity WHERE pid = %d", (int)backend);
    FILE *sockets = fopen("/proc/net/tcp", "r");
    unsigned local_port, remote_port, unread_bytes;
    bool has_unread = false;
    char line[256];

    assert_non_null(sockets);
    while (!has_unread && fgets(line, sizeof line, sockets) != NULL) {
        if (sscanf(line, "%*u: %*x:%x %*x:%x %*x %*x:%x", &local_port, &remote_port, &unread_bytes) == 3)
            has_unread =
                local_port == world_server_port(kit.bank[0]) && remote_port == agent_port && unread_bytes > 0;
    }
    fclose(sockets);
    return has_unread;
}

/* Replaces the client first, because the test may have given it short timeouts. */
static void assert_agent_serves(void)
{
    tx_client_close(client);
    client = kit_default_client(&kit);
    kit_commit(begin("next"), TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "next"), 1);
    assert_true(world_process_running(kit.agent[0]));
}

static void rolls_back_while_proving(bool terminate)
{
    struct commit_fsm c;
    pid_t backend;
    txn *t;

    tx_client_close(client);
    client = open_client(KIT_SETTLE_MS, 500);
    t = begin("proving");
    backend = stop_backend(t);
    start_commit(&c, t);
    end_commit(&c); /* at the commit timeout, the client asks to roll back */
    if (terminate)
        world_sql(kit.bank[0], "SELECT pg_terminate_backend(%d)", (int)backend);
    kill(backend, SIGCONT);
    assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "proving"), 0);
    assert_agent_serves();
}

TEST(test_rolled_back_while_proving)
{
    rolls_back_while_proving(false);
}

TEST(test_connection_lost_while_rolled_back)
{
    rolls_back_while_proving(true);
}

TEST(test_connection_lost_while_proving)
{
    txn *t = begin("lost");
    pid_t backend = stop_backend(t);
    struct commit_fsm c;

    start_commit(&c, t);
    UNTIL (has_unread_statement(backend), KIT_SETTLE_MS)
        world_sleep_ms(10);
    world_sql(kit.bank[0], "SELECT pg_terminate_backend(%d)", (int)backend);
    kill(backend, SIGCONT);
    end_commit(&c);
    /* The backend may have answered, and even received COMMIT, before it exited. */
    if (c.rc != TX_OK)
        assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "lost"), c.rc == TX_OK);
    assert_agent_serves();
}

TEST(test_times_out_while_proving)
{
    struct commit_fsm c;
    pid_t backend;
    txn *t;

    tx_client_close(client);
    client = open_client(1000, COMMIT_MS);
    t = begin("silent");
    backend = stop_backend(t);
    start_commit(&c, t);
    end_commit(&c);
    kill(backend, SIGCONT);
    assert_reported(&c, TX_EROLLBACK);
    assert_int_equal(kit_receipts(&kit, "silent"), 0);
    assert_agent_serves();
}
