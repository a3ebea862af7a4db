/* test_versions: programs use a protocol version that both sides know. If they have none in common, the error
 * says which one to upgrade. In these tests the newer messages differ only in their version number
 * (wire_version.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_version.h"
#include "tests/lib/kits/banks_kit.h"

enum { A_FEW = 5 };

/* Entries for the environment. Only the first has a version in common with this build. */
static char newer[32], too_new[32];

static void restart(struct world_process *daemon, const char *env)
{
    assert_int_equal(world_process_stop(daemon), 0);
    world_process_start_ready(daemon, env);
}

static void assert_transfers(enum kit_mode mode, const char *env)
{
    static struct kit_account account;

    account.n = 0;
    kit_hear(kit_start_transfers(&kit, mode, A_FEW, env), &account, KIT_SETTLE_MS);
    assert_true(account.n > 0);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
    kit_assert_results(&kit, &account);
}

FIXTURE(name_versions)
{
    snprintf(newer, sizeof newer, "ASSENT_WIRE=%d-%d", WIRE_VERSION, WIRE_VERSION + 1);
    snprintf(too_new, sizeof too_new, "ASSENT_WIRE=%d-%d", WIRE_VERSION + 1, WIRE_VERSION + 2);
}

KIT(.no_reset = true);
SUITE(.open = name_versions);

TEST(test_newer_applications)
{
    assert_transfers(KIT_DIRECT, newer);
    assert_transfers(KIT_MIXED, newer);
    assert_transfers(KIT_CROWD, newer);
    assert_transfers(KIT_PARALLEL, newer);
    assert_false(world_process_logged(kit.coordinator, "event=malformed"));
    assert_false(world_process_logged(kit.agent[1], "event=refused"));
}

TEST(test_newer_agents)
{
    for (int i = 0; i < 2; i++)
        restart(kit.agent[i], newer);
    kit_await_agents(&kit);
    assert_transfers(KIT_REMOTE, NULL);
    assert_transfers(KIT_REMOTE, newer);
    assert_false(world_process_logged(kit.coordinator, "event=malformed"));
}

/* The agents keep working when the coordinator is upgraded and then downgraded again. */
TEST(test_a_newer_coordinator_is_taken_back)
{
    restart(kit.coordinator, newer);
    kit_await_agents(&kit);
    assert_transfers(KIT_REMOTE, NULL);
    assert_transfers(KIT_REMOTE, newer);
    restart(kit.coordinator, NULL);
    kit_await_agents(&kit);
    assert_transfers(KIT_REMOTE, newer);
}

TEST(test_newer_txadmin)
{
    char refusal[80];

    putenv(newer);
    kit_assert_admin(&kit, WORLD_ARGS("status"), 0, "Leader");
    kit_assert_admin(&kit, WORLD_ARGS("node", "list"), 0, "leader");
    putenv(too_new);
    snprintf(refusal, sizeof refusal, "this program %d to %d: upgrade the program there first",
             WIRE_VERSION + 1, WIRE_VERSION + 2);
    kit_assert_admin(&kit, WORLD_ARGS("status"), 1, refusal);
    unsetenv("ASSENT_WIRE");
}

TEST(test_none_in_common)
{
    struct tx_client_options options = {.coordinators = world_coordinators(kit.world)};
    char refusal[80];
    tx_client *client;
    struct tx_error e;

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start(kit.agent[0], too_new);
    snprintf(refusal, sizeof refusal, "protocol version %d is too old: upgrade it first", WIRE_VERSION);
    world_process_await(kit.agent[0], refusal, KIT_SETTLE_MS);
    restart(kit.coordinator, too_new);
    kit_assert_admin(&kit, WORLD_ARGS("status"), 1, "upgrade the program that sent it first");
    assert_int_equal(tx_client_open(&client, &options, &e), TX_EPROTO);
    assert_non_null(strstr(e.msg, "upgrade the program that sent it first"));
    restart(kit.coordinator, NULL);
    restart(kit.agent[0], NULL);
}
