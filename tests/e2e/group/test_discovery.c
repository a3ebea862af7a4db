/* test_discovery: applications, agents and operators find coordinators that were added while they ran, and find
 * the remaining ones when the first configured addresses are dead. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/net/keys.h"
#include "libtx/txn/remote/remote.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { NODES = 3, STRANGER_MS = 500 /* enough for the agent to start while its coordinator is stopped */ };

FIXTURE(open_node)
{
    kit_await_agents(&kit);
}

/* The long timeouts keep the client from sending heartbeats during the test. */
static tx_client *open_client(const char *coordinators)
{
    return kit_open_client(kit.world, (struct tx_client_options){.coordinators = coordinators,
                                                                 .application_name = "quiet",
                                                                 .commit_timeout_ms = 60000,
                                                                 .session_timeout_ms = 60000,
                                                                 .transaction_timeout_ms = 60000});
}

/* Rotating an agent's key */

struct work {
    txn *txn;
    int rc;
    struct tx_error error;
};

static void *execute(void *arg)
{
    struct work *w = arg;

    w->rc = txn_exec(w->txn, "bank_a", "UPDATE accounts SET balance = balance WHERE id = 1", 0, NULL, NULL,
                     &w->error);
    return NULL;
}

static void rotate_agent(void)
{
    char text[KEY_TEXT_SIZE], old[WORLD_PATH_SIZE], aside[WORLD_PATH_SIZE];

    world_identity(kit.world, "agent", old);
    world_identity(kit.world, "old_agent", aside);
    assert_int_equal(rename(old, aside), 0);
    world_identity_make(kit.world, "agent", text);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "agent", "agent", text, "*"), 0, "agent");
}

KIT(.nodes = 1, .no_reset = true);
SUITE(.open = open_node);

/* The application knows only the agent's old key. When it asks for the new one, the coordinator still has the
 * old one too. */
TEST(test_an_agent_has_a_new_key)
{
    tx_client *client = open_client(world_node_address(kit.world, 1));
    struct work w = {kit_begin(client), TX_OK, {0}};
    pthread_t thread;

    execute(&w);
    assert_int_equal(w.rc, TX_OK);
    kit_commit(w.txn, TXN_COMPLETED);
    rotate_agent();
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    w.txn = kit_begin(client);
    world_process_signal(kit.node[1], SIGSTOP);
    world_process_start(kit.agent[0], NULL);
    assert_int_equal(pthread_create(&thread, NULL, execute, &w), 0);
    world_sleep_ms(STRANGER_MS);
    world_process_signal(kit.node[1], SIGCONT);
    assert_int_equal(pthread_join(thread, NULL), 0);
    if (w.rc != TX_OK)
        fail_msg("txn_exec: %s", w.error.msg);
    kit_commit(w.txn, TXN_COMPLETED);
    tx_client_close(client);
}

static void step_once(txn *t)
{
    struct tx_request r;

    if (txn_step(t, &r) != TX_WAIT)
        fail_msg("the operation is over: %d %s", r.result.code, r.result.msg);
    step_serve(t, &r);
}

/* Starts a one-phase commit whose agent commits, crashes, and comes back with another key. Returns while the
 * client waits for that key, because the coordinator is stopped. */
static txn *commit_until_key_is_asked(tx_client *client)
{
    struct work w = {NULL, TX_OK, {0}};

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(kit.agent[0], "ASSENT_CRASH=agent.committed=kill");
    kit_await_agents(&kit);
    rotate_agent();
    w.txn = kit_begin(client);
    execute(&w);
    assert_int_equal(w.rc, TX_OK);
    assert_int_equal(txn_start_commit(w.txn, TXN_COMPLETED, NULL), TX_OK);
    while (world_process_running(kit.agent[0]))
        step_once(w.txn);
    world_process_start_ready(kit.agent[0], NULL);
    kit_await_agents(&kit);
    world_process_signal(kit.node[1], SIGSTOP);
    kit_await_stop(kit.node[1]);
    while (!rpc_is_open(&remote_link_of(w.txn->branches[0])->question.rpc))
        step_once(w.txn);
    return w.txn;
}

TEST(test_a_commit_needs_the_new_key)
{
    tx_client *client = open_client(world_node_address(kit.world, 1));
    txn *t = commit_until_key_is_asked(client);
    struct tx_error e;

    world_process_signal(kit.node[1], SIGCONT);
    if (step_run(t, &e) != TX_OK)
        fail_msg("commit: %s", e.msg);
    txn_free(t);
    tx_client_close(client);
}

/* The answer arrives after the transaction is gone. */
TEST(test_a_commit_is_freed_while_it_asks_for_the_key)
{
    tx_client *client = open_client(world_node_address(kit.world, 1));

    txn_free(commit_until_key_is_asked(client));
    world_process_signal(kit.node[1], SIGCONT);
    kit_transfer(&kit, client);
    tx_client_close(client);
}

/* An application that is configured with one node learns of the others from that node. */
TEST(test_a_group_that_grows)
{
    tx_client *client = open_client(world_node_address(kit.world, 1));

    for (unsigned id = 2; id <= NODES; id++) {
        kit_new_node(&kit, id, true);
        kit_add_node(&kit, id);
    }
    kit.n_nodes = NODES;
    kit_await_group(&kit);
    kit_await_admin(&kit, WORLD_ARGS("node", "list"), 0, world_node_address(kit.world, NODES));
    world_process_kill(kit.node[1]);
    kit_transfer(&kit, client);
    tx_client_close(client);
}

/* If the first addresses are dead, txadmin tries the next. */
TEST(test_dead_addresses)
{
    char coordinators[512];

    if (!world_process_running(kit.node[1]))
        world_process_start_ready(kit.node[1], NULL);
    snprintf(coordinators, sizeof coordinators, "tcp://127.0.0.1:%u,tcp://127.0.0.1:%u,%s",
             world_port(kit.world), world_port(kit.world), world_node_address(kit.world, 2));
    kit_await_group(&kit);
    kit_assert_admin(&kit,
                     WORLD_ARGS("--coordinators", coordinators, "node", "list", "--wait", "--timeout", "3s"), 0,
                     "leader");
}

static bool leads_without_node_2(void *world)
{
    unsigned leader = world_group_leader(world, NODES - 1);

    return leader != 0 && leader != 2;
}

/* Unused coordinator keys do not count when txadmin checks whether a node's key may be revoked. A leader that
 * revokes its own key is cut off, so the others elect a new one. */
TEST(test_spare_keys)
{
    static const char *const names[] = {"spare_1", "spare_2"};
    char text[KEY_TEXT_SIZE];

    for (int i = 0; i < 2; i++) {
        world_identity_make(kit.world, names[i], text);
        kit_assert_admin(&kit, WORLD_ARGS("key", "add", names[i], "coordinator", text), 0, names[i]);
    }
    kit_make_leader(&kit, 2);
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", "node_2", "--yes"), 1, "node 2 uses this key");
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", "node_2", "--yes", "--force"), 0, "Revoked");
    assert_true(world_wait(KIT_SETTLE_MS, leads_without_node_2, kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", "node_3", "--yes", "--force"), 1, "no majority");
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", "spare_2", "--yes", "--force"), 0, "Revoked");
}
