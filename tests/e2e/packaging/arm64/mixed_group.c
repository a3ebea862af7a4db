/* mixed_group: a group with nodes on x86-64 and on arm64 commits, and each processor's nodes take the lead from
 * a killed leader on the other. To tests/lib/world/versions.h, the build for arm64 is the release. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

#define ARM64 RELEASED
#define X86_64 CURRENT

/* Both followers are on the other processor, so the next leader is too. */
static void kill_the_only_node_on(enum version processor, enum version others)
{
    versions_change(&kit, kit.node[1], processor);
    for (unsigned id = 2; id <= kit.n_nodes; id++)
        versions_change(&kit, kit.node[id], others);
    (void)kit_await_group(&kit);
    kit_make_leader(&kit, 1);

    versions_use(&kit, processor);
    kit_load_begin(&kit, KIT_MIXED);
    world_process_kill(kit.node[1]);
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);

    world_process_start_ready(kit.node[1], NULL);
    (void)kit_await_group(&kit);
    kit_make_leader(&kit, 1);
    kit_load_end(&kit);
}

FIXTURE(open_group)
{
    versions_open(&kit, "mixed_group", &(struct kit_options){.nodes = 3});
    versions_change(&kit, kit.agent[0], X86_64);
}

SUITE(.open = open_group, .set_up = set_up_banks);

TEST(test_x86_64_takes_over_from_arm64)
{
    kill_the_only_node_on(ARM64, X86_64);
}

TEST(test_arm64_takes_over_from_x86_64)
{
    kill_the_only_node_on(X86_64, ARM64);
}
