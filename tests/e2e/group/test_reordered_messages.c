/* test_reordered_messages: proxies delay the messages between three coordinators by up to 100 ms, and
 * duplicate, reorder and drop them. Meanwhile leaders are killed and frozen under load. The group is insecure,
 * because TLS would hide this disorder from Raft by ending the connection. */
#include <signal.h>
#include <stdio.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/message_proxy.h"

enum {
    NODES = 3,
    FAILOVERS = 3,
    FREEZES = 2,
};

KIT(.nodes = NODES, .insecure = true, .disorder = true,
    .coordinator_flags = WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "256k"));

TEST(test_no_node_fails)
{
    kit_load_begin(&kit, KIT_CROWD);
    kit_load_progress(&kit, 10 * KIT_LOAD_PROGRESS);
    kit_load_end(&kit);
    for (unsigned id = 1; id <= NODES; id++)
        assert_true(message_proxy_disturbed(world_proxy(kit.world, id, true)) > 0);
}

TEST(test_leader_killed)
{
    kit_load_begin(&kit, KIT_MIXED);
    for (int i = 0; i < FAILOVERS; i++) {
        unsigned leader = kit_await_group(&kit);

        world_process_kill(kit.node[leader]);
        kit_load_drain(&kit);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        world_process_start_ready(kit.node[leader], NULL);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_load_end(&kit);
}

TEST(test_leader_frozen)
{
    kit_load_begin(&kit, KIT_DIRECT);
    for (int i = 0; i < FREEZES; i++) {
        unsigned leader = kit_await_group(&kit);

        world_process_signal(kit.node[leader], SIGSTOP);
        kit_load_drain(&kit);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        world_process_signal(kit.node[leader], SIGCONT);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_load_end(&kit);
}
