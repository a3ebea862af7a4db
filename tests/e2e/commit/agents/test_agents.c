/* test_agents: several agents serve the same resources. Clients spread their branches by weight, and avoid an
 * agent that stops, dies, freezes or loses its database. Each agent has its own role in bank_a, so a statement
 * can show which agent has executed it. */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/client/requests/servers_internal.h"
#include "libtx/txn/remote/remote.h"
#include "tests/lib/kits/banks_kit.h"

enum { AGENTS = 4, SERVING = 3, TOTAL_WEIGHT = 6, THREADS = 24, TRANSACTIONS = 600, WRITERS = 6 };

#define WHO "SELECT right(session_user, 1)"

static const int weights[AGENTS] = {1, 2, 3, 0};
static struct world_process *agents[AGENTS];
static tx_client *client;

/* Returns the number of the agent that has executed the statement, or an error code. */
static int exec_who(txn *t, const char *statement, struct tx_error *e)
{
    txn_rows *rows;
    int rc = txn_exec(t, "bank_a", statement, 0, NULL, &rows, e);

    if (rc == TX_OK)
        rc = *txn_rows_value(rows, 0, 0) - '0';
    txn_rows_free(rows);
    return rc;
}

/* Like exec_who(), in a transaction of its own. */
static int commit_who(tx_client *c, const char *statement)
{
    txn *t;
    int who, rc = txn_begin(c, &t, NULL);

    if (rc != TX_OK)
        return rc;
    who = exec_who(t, statement, NULL);
    rc = txn_commit(t, TXN_COMPLETED, NULL);
    txn_free(t);
    return who < 0 || rc == TX_OK ? who : rc;
}

/* Keeps the branches at other agents open for a while, because this agent may have one already. */
static txn *begin_at(int agent)
{
    uint64_t deadline_ms = world_now_ms() + KIT_SETTLE_MS;
    txn *found = NULL;

    while (found == NULL && world_now_ms() < deadline_ms) {
        txn *others[TOTAL_WEIGHT];
        size_t n = 0;

        while (found == NULL && n < TOTAL_WEIGHT) {
            txn *t = kit_begin(client);

            if (exec_who(t, WHO, NULL) == agent)
                found = t;
            else
                others[n++] = t;
        }
        while (n > 0)
            txn_free(others[--n]);
    }
    assert_non_null(found);
    return found;
}

FIXTURE(set_up)
{
    for (int i = 0; i < AGENTS; i++) {
        world_sql(kit.bank[0], "ALTER ROLE agent_%d LOGIN", i);
        if (world_process_running(agents[i]))
            world_process_signal(agents[i], SIGCONT);
        else
            world_process_start_ready(agents[i], NULL);
    }
    for (int i = 0; i < AGENTS; i++)
        world_process_await(agents[i], "name=bank_b state=up", KIT_SETTLE_MS);
    client = kit_default_client(&kit);
    for (int i = 0; i < SERVING; i++)
        txn_free(begin_at(i));
}

FIXTURE(tear_down)
{
    tx_client_close(client);
}

/* spreading */

static atomic_int counts[AGENTS];

static void count(int who)
{
    if (who >= 0)
        counts[who]++;
}

/* Also resets the counts. */
static void assert_spread(int total)
{
    int got[AGENTS], sum = 0;

    for (int i = 0; i < AGENTS; i++) {
        got[i] = atomic_exchange(&counts[i], 0);
        sum += got[i];
    }
    assert_int_equal(sum, total);
    for (int i = 0; i < AGENTS; i++) {
        int share = total * weights[i] / TOTAL_WEIGHT;

        assert_in_range(got[i], share - share / 5, share + share / 5);
    }
}

static void *count_many(void *arg)
{
    for (int i = 0; i < TRANSACTIONS / THREADS; i++)
        count(commit_who(client, WHO ", pg_sleep(0.2)"));
    return arg;
}

static void define_agent(int i)
{
    char name[16], weight[16], conninfo[WORLD_PATH_SIZE], resource[2 * WORLD_PATH_SIZE];

    snprintf(name, sizeof name, "agent_%d", i);
    snprintf(weight, sizeof weight, "%d", weights[i]);
    snprintf(resource, sizeof resource, "--resource.bank_a=postgresql %s",
             world_server_conninfo(kit.bank[0], name, conninfo));
    world_sql(kit.bank[0], "CREATE ROLE %s SUPERUSER", name);
    agents[i] = world_agent_new(kit.world, name, &kit.bank[1], 1,
                                WORLD_ARGS(resource, "--weight", weight, "--connections", "24"));
}

FIXTURE(define_agents)
{
    for (int i = 0; i < AGENTS; i++)
        define_agent(i);
}

KIT(.no_agents = true, .mariadb = true, .no_reset = true);
SUITE(.open = define_agents, .set_up = set_up, .tear_down = tear_down);

TEST(threads_spread_by_weight)
{
    pthread_t threads[THREADS];

    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, count_many, NULL), 0);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    assert_spread(TRANSACTIONS);
}

TEST(one_thread_spreads_by_weight)
{
    for (int i = 0; i < TRANSACTIONS; i++)
        count(commit_who(client, WHO));
    assert_spread(TRANSACTIONS);
}

TEST(short_lived_clients_spread_by_weight)
{
    enum { CLIENTS = 120 };

    for (int i = 0; i < CLIENTS; i++) {
        tx_client *c = kit_default_client(&kit);

        count(commit_who(c, WHO));
        tx_client_close(c);
    }
    assert_spread(CLIENTS);
}

/* losing an agent */

/* Waits until many transactions in a row have committed at other agents. */
static void await_work_without(int agent)
{
    int in_a_row = 0;

    UNTIL (in_a_row == 50, KIT_SETTLE_MS) {
        int who = commit_who(client, WHO);

        in_a_row = who >= 0 && who != agent ? in_a_row + 1 : 0;
    }
}

static void assert_lost(int rc, int code, const struct tx_error *e, const char *cause)
{
    if (rc != code || strstr(e->msg, "its agent at tcp://") == NULL || strstr(e->msg, cause) == NULL)
        fail_msg("%d: %s", rc, e->msg);
}

static bool has_forgotten_an_agent(void *arg)
{
    size_t n_servers;

    assert_true(commit_who(client, WHO) >= 0);
    rpcs_lock(client->rpcs);
    n_servers = client->rpcs->n_servers;
    rpcs_unlock(client->rpcs);
    (void)arg;
    return n_servers == 1 + AGENTS - 1;
}

TEST(a_slow_statement_is_not_failed)
{
    txn *t = begin_at(0);

    assert_int_equal(exec_who(t, WHO ", pg_sleep(5)", NULL), 0);
    kit_commit(t, TXN_COMPLETED);
    assert_false(world_process_logged(agents[0], "event=refused"));
}

TEST(a_killed_agent_fails_only_its_own_transactions)
{
    txn *running = begin_at(2), *committing = begin_at(2);
    struct tx_error e;

    world_process_kill(agents[2]);
    for (int i = 0; i < 20; i++)
        assert_in_range(commit_who(client, WHO), 0, 1);
    assert_lost(exec_who(running, WHO, &e), TX_EUNREACHABLE, &e, "it has stopped");
    assert_lost(txn_commit(committing, TXN_COMPLETED, &e), TX_EROLLBACK, &e, "it has stopped");
    txn_free(running);
    txn_free(committing);
    assert_true(world_wait(KIT_SETTLE_MS, has_forgotten_an_agent, NULL));
}

TEST(a_frozen_agent_is_avoided_until_it_continues)
{
    txn *running = begin_at(2);
    struct tx_error e;

    world_process_signal(agents[2], SIGSTOP);
    kit_await_stop(agents[2]);
    assert_lost(exec_who(running, WHO, &e), TX_EUNREACHABLE, &e, "it is frozen");
    assert_int_equal(txn_commit(running, TXN_COMPLETED, NULL), TX_EROLLBACK);
    txn_free(running);
    await_work_without(2);
    world_process_signal(agents[2], SIGCONT);
    txn_free(begin_at(2));
}

TEST(another_agent_reports_the_outcome_of_a_lost_commit)
{
    txn *t;

    assert_int_equal(world_process_stop(agents[2]), 0);
    world_process_start_ready(agents[2], "ASSENT_CRASH=agent.committed=kill");
    t = begin_at(2);
    assert_int_equal(txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance", 0, NULL, NULL, NULL),
                     TX_OK);
    kit_commit(t, TXN_COMPLETED);
    kit_await_crash(agents[2], "agent.committed");
}

/* Sends the statement to the agent of `connection`. Returns the answer without the parts that it borrows. */
static struct wire_rows send_by_hand(const struct wire_message *m, struct rpc_server *connection)
{
    const struct wire_message *reply;
    struct wire_rows rows;
    struct rpc rpc;

    assert_int_equal(rpc_sync(&rpc, client->rpcs, m, connection, clock_now_ms() + KIT_SETTLE_MS, &reply, NULL),
                     TX_OK);
    rows = (struct wire_rows){.code = reply->rows.code,
                              .epoch = reply->rows.epoch,
                              .early_vote = reply->rows.early_vote != NULL ? "yes" : NULL,
                              .is_declined = reply->rows.is_declined};
    rpc_end(&rpc);
    return rows;
}

TEST(an_agent_without_its_database_declines_and_prepares_no_late_copy)
{
    txn *held = begin_at(2), *t = kit_begin(client);
    struct rpc_server *agent = remote_link_of(held->branches[0])->agent;
    struct wire_message m = {.type = WIRE_EXEC,
                             .exec = {.id = t->id,
                                      .branch = 1,
                                      .number = 1,
                                      .epoch = remote_link_of(held->branches[0])->epoch,
                                      .resource = "bank_a",
                                      .statement = "UPDATE accounts SET balance = balance + 1"}};
    struct wire_rows late;

    world_sql(kit.bank[0], "ALTER ROLE agent_2 NOLOGIN");
    world_server_end_sessions(kit.bank[0], "usename = 'agent_2'");
    world_process_await(agents[2], "name=bank_a state=down", KIT_SETTLE_MS);
    for (int i = 0; i < 20; i++)
        assert_in_range(commit_who(client, WHO), 0, 1);
    assert_true(send_by_hand(&m, agent).is_declined);

    world_sql(kit.bank[0], "ALTER ROLE agent_2 LOGIN");
    txn_free(begin_at(2));
    late = send_by_hand(&m, agent);
    assert_int_equal(late.code, TX_OK);
    assert_null(late.early_vote);
    txn_free(t);
    txn_free(held);
    kit_assert_sound(&kit);
}

/* rolling restarts */

static atomic_bool is_over;
static atomic_int n_committed;

struct writer {
    pthread_t thread;
    int account;
    struct tx_error error; /* the first one */
};

/* Odd accounts let the agents prepare the branches together with their first statements. */
static int transfer(txn *t, int account, struct tx_error *e)
{
    char debit[96], credit[96];
    const struct txn_statement both[] = {{.resource = "bank_a", .text = debit},
                                         {.resource = "bank_b", .text = credit}};
    int rc;

    snprintf(debit, sizeof debit, "UPDATE accounts SET balance = balance - 1 WHERE id = %d", account);
    snprintf(credit, sizeof credit, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", account);
    rc = txn_exec_all(t, both, 2, account % 2, e);
    if (rc == TX_OK && account % 2 == 0)
        rc = txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, e);
    return rc == TX_OK ? txn_commit(t, TXN_COMPLETED, e) : rc;
}

static void *write_until_over(void *arg)
{
    struct writer *w = arg;
    txn *t;

    while (!is_over && w->error.code == TX_OK && txn_begin(client, &t, &w->error) == TX_OK) {
        n_committed += transfer(t, w->account, &w->error) == TX_OK;
        txn_free(t);
    }
    return NULL;
}

static bool has_committed(void *arg)
{
    return n_committed >= *(int *)arg;
}

static void restart_under_load(int first, int last)
{
    static const char sum[] = "SELECT SUM(balance) FROM accounts";
    long long before = world_sql_number(kit.bank[1], sum);
    static struct writer writers[WRITERS];

    is_over = false;
    n_committed = 0;
    for (int i = 0; i < WRITERS; i++) {
        writers[i] = (struct writer){.account = i + 1};
        assert_int_equal(pthread_create(&writers[i].thread, NULL, write_until_over, &writers[i]), 0);
    }
    for (int i = first; i <= last; i++) {
        (void)world_wait(KIT_SETTLE_MS, has_committed, &(int){n_committed + 50});
        assert_int_equal(world_process_stop(agents[i]), 0);
        world_process_start_ready(agents[i], NULL);
    }
    (void)world_wait(KIT_SETTLE_MS, has_committed, &(int){n_committed + 50});
    is_over = true;
    for (int i = 0; i < WRITERS; i++)
        pthread_join(writers[i].thread, NULL);
    for (int i = 0; i < WRITERS; i++)
        assert_string_equal(writers[i].error.msg, "");
    kit_assert_sound(&kit);
    assert_int_equal(world_sql_number(kit.bank[1], sum), before + n_committed);
}

TEST(a_rolling_restart_loses_no_transaction)
{
    restart_under_load(0, AGENTS - 1);
}

TEST(transactions_wait_for_the_successor_of_a_lone_agent)
{
    for (int i = 1; i < AGENTS; i++)
        assert_int_equal(world_process_stop(agents[i]), 0);
    restart_under_load(0, 0);
}

/* Otherwise the agent would wait for the first branch, and the second one for the agent's successor. */
TEST(a_lone_stopping_agent_takes_the_second_branch_of_an_open_transaction)
{
    txn *t;

    for (int i = 1; i < AGENTS; i++)
        assert_int_equal(world_process_stop(agents[i]), 0);
    t = begin_at(0);
    world_process_signal(agents[0], SIGTERM);
    world_process_await(agents[0], "state=waiting for=branches", KIT_SETTLE_MS);
    assert_int_equal(txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    txn_free(t);
    assert_int_equal(world_process_wait(agents[0], KIT_SETTLE_MS), 0);
}

/* Each transaction must get to the agent that has its first branch, because the other one declines. */
TEST(two_stopping_agents_take_the_second_branches_of_their_transactions)
{
    txn *t[2];

    for (int i = 2; i < AGENTS; i++)
        assert_int_equal(world_process_stop(agents[i]), 0);
    for (int i = 0; i < 2; i++)
        t[i] = begin_at(i);
    for (int i = 0; i < 2; i++) {
        world_process_signal(agents[i], SIGTERM);
        world_process_await(agents[i], "state=waiting for=branches", KIT_SETTLE_MS);
    }
    for (int i = 0; i < 2; i++)
        assert_int_equal(txn_exec(t[i], "bank_b", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(txn_commit(t[i], TXN_COMPLETED, NULL), TX_OK);
        txn_free(t[i]);
        assert_int_equal(world_process_wait(agents[i], KIT_SETTLE_MS), 0);
    }
}
