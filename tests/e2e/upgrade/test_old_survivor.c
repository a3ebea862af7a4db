/* test_old_survivor: a restarted node without a majority makes no backup if either it or txadmin is of this
 * version. Once it is upgraded, the log that the release wrote can be salvaged. */
#include <stdio.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

enum { NODES = 3, DONE = 0, REFUSED = 1, SILENCE = 4 };

static void restart_alone(enum version v)
{
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    versions_set(&kit, kit.node[1], v);
    versions_use(&kit, CURRENT);
    world_process_start(kit.node[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("status"), DONE, "");
}

TEST(test_old_survivor)
{
    char good[WORLD_PATH_SIZE + 16], next[WORLD_PATH_SIZE + 16];

    versions_open(&kit, "survivor", &(struct kit_options){.nodes = NODES, .no_agents = true});
    snprintf(good, sizeof good, "%s/good", world_dir(kit.world));
    snprintf(next, sizeof next, "%s/next", world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("backup", good), DONE, "log index");
    versions_use(&kit, CURRENT);
    kit_await_admin(&kit, WORLD_ARGS("backup", good), DONE, "log index");
    kit_make_leader(&kit, 1);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "stock", "service"), DONE, "");

    restart_alone(RELEASED);
    kit_assert_admin(&kit, WORLD_ARGS("backup", next), REFUSED, "upgrade this node");
    kit_assert_admin(&kit, WORLD_ARGS("backup", next, "--salvage"), REFUSED, "too old");
    restart_alone(CURRENT);
    versions_use(&kit, RELEASED);
    kit_assert_admin(&kit, WORLD_ARGS("--timeout", "1s", "backup", next), SILENCE, "");
    assert_int_equal(access(next, F_OK), -1);

    versions_use(&kit, CURRENT);
    kit_assert_admin(&kit, WORLD_ARGS("backup", next, "--salvage", "--previous", good), DONE, "log index");
    world_process_kill(kit.node[1]);
    versions_set(&kit, kit.node[1], RELEASED);
    world_node_restore(kit.world, kit.node[1], 1, next);
    kit_assert_admin(&kit, WORLD_ARGS("resources"), DONE, "stock");
}
