/* test_agent_stop: an agent that is stopped lets its open branches finish, for a limited time. An agent that
 * loses its database says so. bank_a is PostgreSQL, and bank_b is MariaDB. */
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "tests/lib/kits/banks_kit.h"

enum { PATIENT_MS = 3600000 };

static const char *const banks[2] = {"bank_a", "bank_b"};
static tx_client *client;

static void exec(txn *t, int bank, const char *sql)
{
    struct tx_error e;

    if (txn_exec(t, banks[bank], sql, 0, NULL, NULL, &e) != TX_OK)
        fail_msg("%s: %s", banks[bank], e.msg);
}

/* Begins a transaction with an open remote branch in each bank. */
static txn *begin_in_both(void)
{
    txn *t = kit_begin(client);

    for (int i = 0; i < 2; i++)
        exec(t, i, "INSERT INTO receipts VALUES ('first')");
    return t;
}

static void begin_drain(struct world_process *agent)
{
    world_process_signal(agent, SIGTERM);
    world_process_await(agent, "event=draining state=waiting for=branches branches=1", KIT_SETTLE_MS);
}

static void assert_rolled_back(txn *t)
{
    assert_int_not_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    txn_free(t);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "first"), 0);
}

/* The agents' stop_timeout is longer than this wait. */
static void await_exit(struct world_process *agent)
{
    assert_int_equal(world_process_wait(agent, KIT_SETTLE_MS), 0);
    assert_false(world_process_logged(agent, "state=timeout"));
}

static void end_agent_sessions(void)
{
    char *kills = world_sql_text(kit.bank[1], "SELECT GROUP_CONCAT('KILL ', id SEPARATOR '; ') FROM "
                                              "information_schema.PROCESSLIST WHERE user = 'assent_agent'");

    world_sql(kit.bank[1], "%s", kills);
    free(kills);
    world_server_end_sessions(kit.bank[0], "usename = 'assent_agent'");
}

static bool transfer_commits(void *arg)
{
    txn *t = kit_begin(client);
    bool ok = true;

    (void)arg;
    for (int i = 0; i < 2; i++)
        ok = ok && txn_exec(t, banks[i], "INSERT INTO receipts VALUES ('first')", 0, NULL, NULL, NULL) == TX_OK;
    ok = ok && txn_commit(t, TXN_COMPLETED, NULL) == TX_OK;
    txn_free(t);
    return ok;
}

FIXTURE(set_up)
{
    client = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = PATIENT_MS});
}

FIXTURE(tear_down)
{
    tx_client_close(client);
}

KIT(.mariadb = true, .agent_flags = WORLD_ARGS("--stop_timeout", "60s", "--scan_interval", "10s"));
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_resource_is_down_only_if_it_refuses_connections)
{
    end_agent_sessions();
    assert_true(world_wait(KIT_SETTLE_MS, transfer_commits, NULL));
    for (int i = 0; i < 2; i++) {
        assert_false(world_process_logged(kit.agent[i], "state=down"));
        world_server_kill(kit.bank[i]);
        world_process_await(kit.agent[i], "state=down", KIT_SETTLE_MS);
        world_server_start(kit.bank[i]);
    }
    kit_await_agents(&kit);
}

static void *exec_in_vain(void *t)
{
    return txn_exec(t, "bank_a", "SELECT 1", 0, NULL, NULL, NULL) != TX_OK ? t : NULL;
}

static bool backend_is_gone(void *pid)
{
    return kill(*(pid_t *)pid, 0) != 0;
}

/* A backend that ends with a statement unread sends an error message, and then resets the connection. */
TEST(test_a_reset_after_the_last_message_is_noticed)
{
    txn *t = begin_in_both();
    pid_t backend = (pid_t)world_sql_number(
        kit.bank[0], "SELECT pid FROM pg_locks WHERE relation = 'receipts'::regclass AND pid IS NOT NULL");
    pthread_t thread;
    void *failed;

    assert_true(backend > 0);
    kill(backend, SIGSTOP);
    pthread_create(&thread, NULL, exec_in_vain, t);
    world_sleep_ms(500); /* if the statement comes later, it fails in the ordinary way */
    world_process_signal(kit.agent[0], SIGSTOP);
    kill(backend, SIGTERM);
    kill(backend, SIGCONT);
    assert_true(world_wait(KIT_SETTLE_MS, backend_is_gone, &backend));
    world_process_signal(kit.agent[0], SIGCONT);
    assert_int_equal(pthread_timedjoin_np(thread, &failed, &(struct timespec){time(NULL) + 60, 0}), 0);
    assert_non_null(failed);
    assert_rolled_back(t);
}

TEST(test_open_branches_commit_during_the_drain)
{
    txn *t = begin_in_both();

    for (int i = 0; i < 2; i++) {
        begin_drain(kit.agent[i]);
        exec(t, i, "INSERT INTO receipts VALUES ('second')");
    }
    kit_commit(t, TXN_COMPLETED);
    for (int i = 0; i < 2; i++)
        await_exit(kit.agent[i]);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "first") + kit_receipts(&kit, "second"), 4);

    kit_settle(&kit); /* the successors have the same names */
    kit_commit(begin_in_both(), TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "first"), 2);
}

TEST(test_a_second_signal_stops_at_once)
{
    txn *t = begin_in_both();

    begin_drain(kit.agent[1]);
    world_process_signal(kit.agent[1], SIGINT);
    await_exit(kit.agent[1]);
    world_process_start_ready(kit.agent[1], NULL);
    assert_rolled_back(t);
}

TEST(test_an_agent_stops_without_a_leader)
{
    world_process_signal(kit.coordinator, SIGSTOP);
    world_process_signal(kit.agent[0], SIGTERM);
    await_exit(kit.agent[0]);
    world_process_kill(kit.coordinator);
    world_process_signal(kit.agent[1], SIGTERM);
    await_exit(kit.agent[1]);
}

TEST(test_the_drain_has_a_limit)
{
    struct world_process *agent =
        world_agent_new(kit.world, "hasty", &kit.bank[0], 1, WORLD_ARGS("--stop_timeout", "200ms"));
    txn *t;

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(agent, NULL);
    world_process_await(agent, "state=up", KIT_SETTLE_MS);
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, "hasty");
    t = begin_in_both();
    assert_int_equal(world_process_stop(agent), 0);
    assert_true(world_process_logged(agent, "event=draining state=timeout branches=1"));
    txn_free(t);
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), 0);
}
