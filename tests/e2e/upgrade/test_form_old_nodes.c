/* test_form_old_nodes: txadmin node form works with a released group, and explains why it cannot add a released
 * node. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

TEST(test_old_members_and_an_old_newcomer)
{
    versions_open(&kit, "form_old", &(struct kit_options){.nodes = 1, .no_agents = true});
    kit_new_node(&kit, 2, true);
    world_process_start(kit.node[2], NULL);
    versions_use(&kit, CURRENT);
    kit_assert_admin(&kit, WORLD_ARGS("node", "form", world_node_address(kit.world, 1)), 0, "All listed nodes");
    kit_assert_admin(&kit, WORLD_ARGS("node", "form", "--create", world_node_address(kit.world, 2)), 1,
                     "is too old");
    kit_assert_admin(&kit, WORLD_ARGS("node", "form", world_coordinators(kit.world)), 1, "is too old");
    world_process_kill(kit.node[2]);
    versions_set(&kit, kit.node[2], CURRENT);
    world_process_start(kit.node[2], NULL);
    kit_assert_admin(&kit, WORLD_ARGS("node", "form", world_coordinators(kit.world)), 0, "adding node 2");
}
