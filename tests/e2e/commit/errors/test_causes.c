/* test_causes: a timeout's message names the slow step and the setting that ended the wait, rather than libtx's
 * reaction to the timeout. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static PGconn *conn[2];

FIXTURE(set_up)
{
    kit_connect_both(&kit, conn);
}

FIXTURE(tear_down)
{
    kit_disconnect_both(conn);
}

static tx_client *open_client(unsigned transaction_ms, unsigned commit_ms)
{
    return kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = transaction_ms,
                                                                 .commit_timeout_ms = commit_ms});
}

/* Commits, and expects the code `want` and all `words` in the error. Frees `t` and closes the client. */
static void assert_reported(tx_client *client, txn *t, int want, const char *const *words)
{
    struct tx_error e = {.msg = ""};
    int rc = txn_commit(t, TXN_COMPLETED, &e);

    if (rc != want)
        fail_msg("told %d %s", rc, e.msg);
    for (; *words != NULL; words++) {
        if (strstr(e.msg, *words) == NULL)
            fail_msg("\"%s\" does not say \"%s\"", e.msg, *words);
    }
    txn_free(t);
    tx_client_close(client);
}

static txn *begin_direct(tx_client *client)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], "slow", -5);
    kit_move(conn[1], "slow", 5);
    return t;
}

KIT();
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_server_that_does_not_prepare)
{
    tx_client *client = open_client(1500, 5000);
    txn *t = begin_direct(client);
    pid_t backend = PQbackendPID(conn[1]);

    assert_int_equal(kill(backend, SIGSTOP), 0);
    assert_reported(client, t, TX_EROLLBACK,
                    WORLD_ARGS("bank_b: prepare: no answer within 1500 ms", "the transaction timeout"));
    kill(backend, SIGCONT);
    kit_assert_sound(&kit);
}

TEST(test_agent_that_does_not_prepare)
{
    tx_client *client = open_client(60000, 2000);
    txn *t = kit_begin(client);
    struct tx_error e;

    kit_enlist(t, "bank_a", conn[0]);
    kit_move(conn[0], "slow", -5);
    if (txn_exec(t, "bank_b", "INSERT INTO receipts VALUES ('slow')", 0, NULL, NULL, &e) != TX_OK)
        fail_msg("txn_exec: %s", e.msg);
    world_process_signal(kit.agent[1], SIGSTOP);
    assert_reported(client, t, TX_EINDOUBT, WORLD_ARGS("the agent of bank_b", "2000 ms", "the commit timeout"));
    world_process_signal(kit.agent[1], SIGCONT);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}
