/*
 * test_restored: a running application with the released libtx keeps working after a group of this version is
 * restored from a backup.
 */
#include <stdio.h>

#include "tests/lib/versions.h"

static struct kit kit;

static void test_released_application(void **state)
{
    char backup[WORLD_PATH_SIZE + 16];

    (void)state;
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

static int open_group(void **state)
{
    const struct kit_options options = {.nodes = 1};

    (void)state;
    versions_open(&kit, "restored", &options);
    versions_change_all(&kit, CURRENT);
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_released_application)};

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_group, NULL));
}
