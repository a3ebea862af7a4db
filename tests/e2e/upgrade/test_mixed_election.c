/* test_mixed_election: a group replaces a killed leader if one follower starts its pre-vote early, and the
 * other is of a release that may wait for its timeout. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

static void kill_leader(unsigned id)
{
    kit_make_leader(&kit, id);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_process_kill(kit.node[id]);
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_process_start_ready(kit.node[id], NULL);
    (void)kit_await_group(&kit);
}

TEST(test_either_version_has_the_first_turn)
{
    versions_open(&kit, "mixed_election", &(struct kit_options){.nodes = 3});
    versions_change(&kit, kit.node[2], CURRENT);
    (void)kit_await_group(&kit);
    kit_load_begin(&kit, KIT_DIRECT);
    kill_leader(1);
    kill_leader(3);
    kit_load_end(&kit);
}
