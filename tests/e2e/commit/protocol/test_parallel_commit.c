/* test_parallel_commit: the client, a database, the coordinator or an agent dies during a parallel commit or
 * its recovery. Afterwards both branches are committed or neither, the client's result matches what happened,
 * and nothing stays prepared. If the protocol allows only one outcome, the test expects it. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { A_FEW = 12, NODES = 3, ANY = -1, NONE = 0, BOTH = 2 };

static struct kit_account account;

FIXTURE(set_up)
{
    account.n = 0;
}

KIT();
SUITE(.set_up = set_up);

static const char *last_id(void)
{
    assert_true(account.n > 0);
    return account.results[account.n - 1].id;
}

static int rc_of(const char *id)
{
    size_t i = account.n;

    while (i > 0 && strcmp(account.results[i - 1].id, id) != 0)
        i--;
    assert_true(i > 0);
    return account.results[i - 1].rc;
}

/* A client dies */

struct death {
    const char *name, *point;
    int passage;
    int receipts; /* expected for the interrupted transfer, or ANY */
};

static const struct death deaths[] = {
    {"client dies when it has asked to stage, and has sent no PREPARE", "client.stage_sent", 3, NONE},
    {"client dies between the votes", "client.one_prepared", 4, ANY},
    {"client dies when all is staged and prepared", "client.staged", 3, BOTH},
    {"client dies when it has told of its commit", "client.parallel_told", 3, BOTH},
};

/* Only the client knew the votes of its last transfer. The agents either find the branches prepared, or ensure
 * that they never will be. */
static void test_client_dies(void **state)
{
    const struct death *d = *state;
    struct world_process *client;
    char env[96];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s:%d=kill", d->point, d->passage);
    client = kit_start_transfers(&kit, KIT_PARALLEL, A_FEW, env);
    kit_hear(client, &account, KIT_SETTLE_MS);
    kit_await_crash(client, d->point);
    kit_assert_results(&kit, &account);
    if (d->receipts != ANY)
        assert_int_equal(kit_receipts(&kit, last_id()), d->receipts);
}
TEST_ROWS(deaths, test_client_dies);

/* Before the first commit, libtx knows neither a connection's backend nor whether its branch will write. */
TEST(test_second_transaction_is_the_first_to_be_staged)
{
    struct world_process *client =
        kit_start_transfers(&kit, KIT_PARALLEL, A_FEW, "ASSENT_CRASH=client.stage_sent:1=kill");

    kit_hear(client, &account, KIT_SETTLE_MS);
    kit_await_crash(client, "client.stage_sent");
    assert_int_equal(account.n, 2);
    assert_int_equal(account.results[0].rc, TX_OK);
    kit_assert_results(&kit, &account);
}

/* A client is stopped until its session expires, while its backends stay alive */

static struct world_process *start_and_stop_at(const char *point)
{
    struct world_process *client;
    char env[96];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s:2=stop", point);
    client = kit_start_transfers(&kit, KIT_PARALLEL, 4, env);
    UNTIL (world_process_stopped(client), KIT_SETTLE_MS)
        kit_hear(client, &account, 5);
    kit_hear(client, &account, 100);
    return client;
}

struct question {
    tx_client *client;
    const char *id;
    enum tx_outcome outcome;
};

static bool is_decided(void *arg)
{
    struct question *q = arg;
    struct tx_error e;

    if (tx_client_outcome(q->client, q->id, &q->outcome, &e) != TX_OK)
        fail_msg("tx_client_outcome %s: %s", q->id, e.msg);
    return q->outcome != TX_OUTCOME_PENDING;
}

static enum tx_outcome await_outcome(const char *id)
{
    struct question q = {.client = kit_client(&kit), .id = id};

    if (!world_wait(KIT_SETTLE_MS, is_decided, &q))
        fail_msg("%s stays undecided", id);
    tx_client_close(q.client);
    return q.outcome;
}

/* Resumes the client, waits for its exit, and checks its results. */
static void go_on(struct world_process *client)
{
    world_process_signal(client, SIGCONT);
    kit_hear(client, &account, 2 * KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    kit_assert_results(&kit, &account);
}

/* The client's backends could still prepare, so the agents end them before reporting "not prepared". */
TEST(test_backends_of_a_client_that_stands_still_are_ended)
{
    struct world_process *client = start_and_stop_at("client.stage_sent");
    char id[KIT_ID_SIZE];

    snprintf(id, sizeof id, "%s", last_id());
    assert_int_equal(await_outcome(id), TX_OUTCOME_ABORTED);
    for (int i = 0; i < 2; i++)
        assert_int_equal(world_sql_number(kit.bank[i], "SELECT count(*) FROM pg_stat_activity WHERE usename = "
                                                       "'app' AND state = 'idle in transaction'"),
                         0);
    go_on(client);
    assert_int_equal(rc_of(id), TX_EROLLBACK);
}

/* A transaction that is staged and prepared commits even if its session expires. */
TEST(test_commit_of_a_client_that_stands_still_stands)
{
    struct world_process *client = start_and_stop_at("client.staged");
    char id[KIT_ID_SIZE];

    snprintf(id, sizeof id, "%s", last_id());
    assert_int_equal(await_outcome(id), TX_OUTCOME_COMMITTED);
    go_on(client);
    assert_int_equal(rc_of(id), TX_OK);
    assert_int_equal(kit_receipts(&kit, id), BOTH);
}

/* A database dies meanwhile */

static void test_server_dies(void **state)
{
    const char *point = *state;
    struct world_process *client = start_and_stop_at(point);

    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    go_on(client);
    assert_true(account.n >= 4);
}

#define SERVER_DIES_AT(point) \
    TEST_AS("server dies while the client is at " point, test_server_dies, .state = (point))
SERVER_DIES_AT("client.stage_sent");
SERVER_DIES_AT("client.one_prepared");
SERVER_DIES_AT("client.staged");
SERVER_DIES_AT("client.parallel_told");

/* A coordinator or an agent dies */

struct fall {
    const char *name, *point;
    bool coordinator;
    bool lost; /* the point is reached only if a client is lost before it prepares */
};

static const struct fall falls[] = {
    {"coordinator dies when it has staged, and answers nobody", "coord.staged", true, false},
    {"coordinator dies when it has a branch looked at", "coord.inspecting", true, true},
    {"agent dies when it is to settle a branch", "agent.settling", false, true},
};

/* A lost client is only stopped at first. Killing it at once would reset its connection, and the coordinator
 * could then drop the request to stage before reading it. */
static void test_daemon_dies(void **state)
{
    const struct fall *f = *state;
    struct world_process *daemon = f->coordinator ? kit.coordinator : kit.agent[1], *client;
    char env[96];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s:%d=kill", f->point, f->lost ? 1 : 3);
    world_process_kill(daemon);
    world_process_start_ready(daemon, env);
    client =
        f->lost ? start_and_stop_at("client.stage_sent") : kit_start_transfers(&kit, KIT_PARALLEL, A_FEW, NULL);
    if (!f->coordinator) /* the other agent's "no" could come first and decide the outcome */
        world_process_signal(kit.agent[0], SIGSTOP);
    for (uint64_t end = world_now_ms() + KIT_SETTLE_MS; world_process_running(daemon);) {
        if (world_now_ms() > end)
            fail_msg("%s never came to %s", world_process_name(daemon), f->point);
        kit_hear(client, &account, 20);
        world_sleep_ms(5);
    }
    kit_await_crash(daemon, f->point);
    if (f->lost)
        world_process_kill(client);
    world_process_signal(kit.agent[0], SIGCONT);
    world_process_start_ready(daemon, NULL);
    kit_hear(client, &account, 2 * KIT_SETTLE_MS);
    if (!f->lost)
        assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    kit_assert_results(&kit, &account);
    if (f->lost)
        assert_int_equal(kit_receipts(&kit, last_id()), NONE);
}
TEST_ROWS(falls, test_daemon_dies);

/* Clients in the test's own process */

static tx_client *open_client(void)
{
    return kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 2000,
                                                                 .transaction_timeout_ms = 4000,
                                                                 .parallel_commit = 1});
}

static txn *begin_move(tx_client *client, PGconn *conn[2], const char *receipt)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], receipt, -1);
    kit_move(conn[1], receipt, 1);
    return t;
}

/* Opens a client and commits once, so that its next commit is parallel. */
static tx_client *open_practised_client(PGconn *conn[2])
{
    tx_client *client = open_client();

    kit_connect_both(&kit, conn);
    kit_commit(begin_move(client, conn, "before"), TXN_DECISION_LOGGED);
    return client;
}

static void close_client(tx_client *client, PGconn *conn[2])
{
    tx_client_close(client);
    kit_disconnect_both(conn);
    kit_assert_sound(&kit);
}

TEST(test_a_refused_branch_rolls_back_all)
{
    PGconn *conn[2];
    tx_client *client = open_practised_client(conn);
    txn *t = begin_move(client, conn, "refused");
    struct tx_error e;

    kit_exec(conn[1], "INSERT INTO checked VALUES (1), (1)");
    assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "23505"));
    txn_free(t);
    kit_assert_usable(conn[0]);
    kit_assert_usable(conn[1]);
    close_client(client, conn);
    assert_int_equal(kit_receipts(&kit, "refused"), NONE);
}

static bool has_ended(void *process)
{
    return !world_process_running(process);
}

/* The client rolls back, but the coordinator dies right after staging and stays down beyond commit_timeout_ms.
 * The application keeps using the connections. Recovery of the staged transaction must not end them. */
TEST(test_a_lost_abort_ends_no_session)
{
    struct tx_error e;
    PGconn *conn[2];
    tx_client *client;
    txn *t;

    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, "ASSENT_CRASH=coord.staged:1=kill");
    kit_await_agents(&kit);
    client = kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 10000,
                                                                   .transaction_timeout_ms = 3000,
                                                                   .commit_timeout_ms = 500,
                                                                   .parallel_commit = 1});
    kit_connect_both(&kit, conn);
    kit_commit(begin_move(client, conn, "before"), TXN_DECISION_LOGGED);
    /* Repeat it, because an abort that arrives before the stage is logged skips the crash point. */
    UNTIL (world_wait(200, has_ended, kit.coordinator), KIT_SETTLE_MS) {
        t = begin_move(client, conn, "refused");
        kit_exec(conn[1], "INSERT INTO checked VALUES (1), (1)");
        assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_EROLLBACK);
        txn_free(t);
    }
    kit_await_crash(kit.coordinator, "coord.staged");
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_agents(&kit);
    for (int i = 0; i < 2; i++) {
        kit_exec(conn[i], "BEGIN");
        kit_exec(conn[i], "UPDATE accounts SET balance = balance WHERE id = 1");
    }
    world_sleep_ms(5000);
    for (int i = 0; i < 2; i++)
        kit_exec(conn[i], "COMMIT");
    close_client(client, conn);
    assert_int_equal(kit_receipts(&kit, "refused"), NONE);
}

TEST(test_a_lost_connection_rolls_back_all)
{
    PGconn *conn[2];
    tx_client *client = open_practised_client(conn);
    txn *t = begin_move(client, conn, "lost");
    struct tx_error e;

    kit_end_session(&kit, 1, conn[1]);
    assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_EROLLBACK);
    txn_free(t);
    close_client(client, conn);
    assert_int_equal(kit_receipts(&kit, "lost"), NONE);
}

/* A client that closes right after a commit still reports that commit to the coordinator. */
TEST(test_closing_at_once_loses_nothing)
{
    char receipt[24];

    for (int i = 0; i < 10; i++) {
        PGconn *conn[2];
        tx_client *client = open_practised_client(conn);
        txn *t;

        snprintf(receipt, sizeof receipt, "close %d", i);
        t = begin_move(client, conn, receipt);
        kit_commit(t, TXN_DECISION_LOGGED);
        close_client(client, conn);
        assert_int_equal(kit_receipts(&kit, receipt), BOTH);
        world_sql(kit.bank[0], "DELETE FROM receipts");
        world_sql(kit.bank[1], "DELETE FROM receipts");
    }
}

/* In a group, the leader dies after staging, and the next leader takes over */

SUITE(.set_up = set_up);
KIT(.nodes = NODES);

TEST(test_leader_dies_when_it_has_staged)
{
    for (int round = 0; round < 3; round++) {
        unsigned id = kit_await_group(&kit) % NODES + 1;

        world_process_kill(kit.node[id]);
        world_process_start_ready(kit.node[id], "ASSENT_CRASH=coord.staged:20=kill");
        kit_make_leader(&kit, id);
        kit_load_begin(&kit, KIT_PARALLEL);
        UNTIL (!world_process_running(kit.node[id]), KIT_SETTLE_MS)
            kit_hear(kit.load.client, &kit.load.account, 5);
        kit_await_crash(kit.node[id], "coord.staged");
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        world_process_start_ready(kit.node[id], NULL);
        kit_load_end_mixed(&kit);
    }
}
