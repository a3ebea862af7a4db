/* test_alarms: follows troubleshooting.md for stuck transactions, in a group of three with PostgreSQL and
 * MariaDB. txadmin must explain what is wrong and raise no false alarm, also after a change of the leader. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_lock.h"
#include "libtx/shared/util/json.h"
#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3 };

static struct kit_account heard;

FIXTURE(settle)
{
    heard.n = 0;
}

static void change_the_leader(void)
{
    kit_make_leader(&kit, kit_await_group(&kit) % NODES + 1);
    kit_await_agents(&kit);
}

static uint64_t ledger_count(const char *name)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), NULL);
    uint64_t n = json_number(json_member(json_member(status, "ledger"), name), UINT64_MAX);

    cJSON_Delete(status);
    return n;
}

/* An operator's decisions */

/* Leaves two prepared branches without a decision, and returns their transaction's id. */
static const char *leave_in_doubt(void)
{
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=kill");
    const char *id = heard.results[0].id;

    kit_hear(client, &heard, KIT_SETTLE_MS);
    kit_await_crash(client, "client.all_prepared");
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_a"), 0, id);
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_b"), 0, id);
    return id;
}

KIT(.nodes = NODES, .mariadb = true);
SUITE(.set_up = settle);

TEST(test_a_clean_abort_is_listed_without_an_alarm)
{
    const char *id = leave_in_doubt();

    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "abort", "--yes"), 0, "Decided: abort");
    kit_assert_sound(&kit);
    for (int leaders = 0; leaders < 2; leaders++) {
        kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "nothing to repair");
        kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "the databases agree");
        kit_assert_admin(&kit, WORLD_ARGS("transactions"), 0, id);
        assert_int_equal(ledger_count("heuristic"), 1);
        assert_int_equal(ledger_count("suspect"), 0);
        if (leaders == 0)
            change_the_leader();
    }
    kit_assert_admin(&kit, WORLD_ARGS("forget", "--all", "--yes"), 0, "Forgotten: 1 transaction");
}

TEST(test_a_follower_does_not_deny_branches_in_doubt)
{
    const char *follower = world_node_address(kit.world, kit_await_group(&kit) % NODES + 1);

    kit_assert_admin(&kit, WORLD_ARGS("--coordinators", follower, "status"), 0,
                     "In doubt      only the leader knows");
}

/* The transaction may have had a branch that was never prepared. */
TEST(test_a_forced_commit_raises_the_alarm)
{
    const char *id = leave_in_doubt();

    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 0, "Decided: commit");
    kit_assert_sound(&kit);
    change_the_leader();
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "check that no other branch is missing");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, "databases may disagree");
    kit_assert_admin(&kit, WORLD_ARGS("forget", id, "--yes"), 0, "Forgotten");
}

/* A frozen application */

/* Takes the lock that the clients' transactions take, and releases it. Returns the first call's result. */
static int try_the_lock(int wait_ms)
{
    tx_client *client = kit_client(&kit);
    tx_lock *lock = NULL;
    int rc = tx_lock_acquire(client, getenv("KIT_LOCK"), TX_LOCK_EXCLUSIVE, wait_ms, &lock, NULL);

    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    tx_client_close(client);
    return rc;
}

/* Only the frozen program's own session can finish its MariaDB branch. Until then the transaction keeps its row
 * locks, and its named locks if it is committed. The operator kills the thread that `show` names. */
static void explain_and_kill(const char *id, long long receipts)
{
    char logged[KIT_ID_SIZE + 32];
    const char *command;
    struct world_output o;

    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "is still connected");
    snprintf(logged, sizeof logged, "event=stuck transaction=%s", id);
    world_process_await(kit.agent[1], logged, KIT_SETTLE_MS);
    change_the_leader();
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "is still connected");
    if (receipts > 0) {
        assert_int_equal(try_the_lock(100), TX_ELOCKED);
        kit_assert_admin(&kit, WORLD_ARGS("locks"), 0, "finishing");
        kit_assert_admin(&kit, WORLD_ARGS("locks"), 0, id);
    }
    o = world_admin(kit.world, WORLD_ARGS("show", id));
    command = strstr(o.text, "KILL ");
    assert_non_null(command);
    world_sql(kit.bank[1], "%.*s", (int)strcspn(command, "\n"), command);
    world_output_release(&o);
}

/* In MySQL the branch is detached, so the agent finishes it without an operator. */
static void freeze(const char *crash, long long receipts)
{
    struct world_process *client;
    const char *id = heard.results[0].id;

    assert_int_equal(setenv("KIT_LOCK", "account 1", 1), 0);
    client = kit_start_transfers(&kit, KIT_DIRECT, 1, crash);
    UNTIL (heard.n > 0 && world_process_stopped(client), KIT_SETTLE_MS)
        kit_hear(client, &heard, 5);
    if (!world_dialect()->detaches)
        explain_and_kill(id, receipts);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), receipts);
    assert_int_equal(try_the_lock(KIT_SETTLE_MS), TX_OK);
    world_process_kill(client);
    assert_int_equal(unsetenv("KIT_LOCK"), 0);
}

TEST(test_frozen_after_the_decision)
{
    freeze("ASSENT_CRASH=client.decided=stop", 2);
}

TEST(test_frozen_before_the_decision)
{
    freeze("ASSENT_CRASH=client.all_prepared=stop", 0);
}
