/*
 * test_restored: a running application with the released libtx keeps working after a group of this version is
 * restored from a backup.
 */
#include <stdio.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

FIXTURE(open_group)
{
    const struct kit_options options = {.nodes = 1};

    versions_open(&kit, "restored", &options);
    versions_change_all(&kit, CURRENT);
}

SUITE(.open = open_group);

TEST(test_released_application)
{
    char backup[WORLD_PATH_SIZE + 16];

    versions_use(&kit, RELEASED);
    kit_load_begin(&kit, KIT_CROWD);
    versions_use(&kit, CURRENT);
    snprintf(backup, sizeof backup, "%s/backup", world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("backup", backup), 0, "log index");
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_process_kill(kit.node[1]);
    world_node_restore(kit.world, kit.node[1], 1, backup);
    kit_await_agents(&kit);
    kit_resolve_all(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_load_end_mixed(&kit);
}
