/* test_leaderless: a node without a majority counts as no node, unless it may have proposed the commit. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

KIT(.nodes = 3);

enum { COMMIT_MS = 2000, HOUR_MS = 3600000 };

static char id[KIT_ID_SIZE];
static struct tx_error error;

static tx_client *open_client(void)
{
    tx_client *client = kit_open_client(
        kit.world, (struct tx_client_options){.commit_timeout_ms = COMMIT_MS, .session_timeout_ms = HOUR_MS});

    kit_transfer(&kit, client);
    return client;
}

static void signal_others(unsigned survivor, int signal)
{
    for (unsigned n = 1; n <= 3; n++) {
        if (n == survivor)
            continue;
        if (signal == SIGKILL)
            world_process_kill(kit.node[n]);
        else
            world_process_signal(kit.node[n], signal);
        if (signal == SIGSTOP)
            kit_await_stop(kit.node[n]);
    }
}

/* Stops the other nodes just before the commit, unless `survivor` is 0. */
static int transfer(tx_client *client, unsigned survivor)
{
    txn *t = kit_begin(client);
    PGconn *conn[2];
    int rc;

    snprintf(id, sizeof id, "%s", txn_id(t));
    kit_connect_both(&kit, conn);
    for (int i = 0; i < 2; i++) {
        kit_enlist(t, i == 0 ? "bank_a" : "bank_b", conn[i]);
        kit_move(conn[i], id, i == 0 ? -1 : 1);
    }
    if (survivor != 0)
        signal_others(survivor, SIGSTOP);
    rc = txn_commit(t, TXN_COMPLETED, &error);
    txn_free(t);
    kit_disconnect_both(conn);
    return rc;
}

static const struct survivor {
    const char *name;
    bool has_led;
} survivors[] = {{"test_commits_beside_a_lone_follower_roll_back", false},
                 {"test_commits_beside_a_former_leader_roll_back", true}};

static void roll_back_beside(void **state)
{
    unsigned leader = kit_await_group(&kit);
    unsigned survivor = ((const struct survivor *)*state)->has_led ? leader : leader % 3 + 1;
    tx_client *client = open_client();

    signal_others(survivor, SIGKILL);
    kit_await_admin(&kit, WORLD_ARGS("--timeout=1s", "sessions"), 4, "");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(transfer(client, 0), TX_EROLLBACK);
        assert_non_null(strstr(error.msg, "no majority"));
        assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 0);
    }
    for (unsigned n = 1; n <= 3; n++) {
        if (n != survivor)
            world_process_start(kit.node[n], NULL);
    }
    (void)kit_await_group(&kit);
    kit_transfer(&kit, client);
    tx_client_close(client);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 0);
}

TEST_ROWS(survivors, roll_back_beside);

/* The leader appends the COMMIT, loses the lead, and then answers each later attempt with "not proposed". */
TEST(test_a_commit_that_a_cut_off_leader_has_taken_stays_in_doubt)
{
    unsigned leader = kit_await_group(&kit);
    tx_client *client = open_client();

    assert_int_equal(transfer(client, leader), TX_EINDOUBT);
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    signal_others(leader, SIGCONT);
    assert_int_equal(kit_await_outcome(client, id), TX_OUTCOME_COMMITTED);
    tx_client_close(client);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
}
