/* test_dead_leader: followers replace a dead leader early, and keep one that is frozen or has lost its
 * connections. The election timeout is longer than any wait here, so every election is an early one. */
#include <signal.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/message_proxy.h"

enum {
    OLD_CONNECTION_MS = 300, /* after this time, a lost connection is redialled without a pause */
    FREEZE_MS = 2500,        /* the followers replace their connections, and get no greeting on the new ones */
};

static void open_group(unsigned nodes, bool proxies)
{
    static const char *const flags[] = {"--election=35s", NULL};

    kit_open(&kit, "dead_leader",
             &(struct kit_options){.nodes = nodes, .proxies = proxies, .coordinator_flags = flags});
    assert_int_equal(kit_await_group(&kit), 1);
}

static unsigned count_others_that_logged(const char *text)
{
    unsigned n = 0;

    for (unsigned id = 2; id <= kit.n_nodes; id++)
        n += world_process_logged(kit.node[id], text);
    return n;
}

static void transfer(void)
{
    tx_client *client = kit_default_client(&kit);

    kit_transfer(&kit, client);
    tx_client_close(client);
}

static void replace_leader(void)
{
    transfer();
    world_process_kill(kit.node[1]);
    UNTIL (count_others_that_logged("state=leader") > 0, KIT_SETTLE_MS)
        world_sleep_ms(10);
    transfer();
    kit_assert_sound(&kit);
}

TEST(test_five_nodes_replace_a_killed_leader, .tear_down = close_kit)
{
    open_group(5, false);
    replace_leader();
}

TEST(test_behind_a_proxy_only_death_deposes_the_leader, .tear_down = close_kit)
{
    open_group(3, true);
    world_process_signal(kit.node[1], SIGSTOP);
    world_sleep_ms(FREEZE_MS);
    world_process_signal(kit.node[1], SIGCONT);
    transfer();
    world_sleep_ms(OLD_CONNECTION_MS);
    message_proxy_cut(world_proxy(kit.world, 1, true));
    transfer();
    assert_int_equal(kit_await_group(&kit), 1);
    assert_int_equal(count_others_that_logged("event=leader_down"), 0);
    replace_leader();
}
