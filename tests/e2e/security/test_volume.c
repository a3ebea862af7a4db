/* test_volume: a coordinator runs on a volume as Kubernetes mounts it with fsGroup. */
#include <stdio.h>

#include "tests/lib/kits/kit.h"

static struct world *world;

/* The kubelet changes the modes at every mount. lost+found stays closed, as on a volume without fsGroup. */
static void mount_volume(const char *path)
{
    struct world_output o = world_run(
        world, WORLD_ARGS("/bin/sh", "-ec",
                          "mkdir -p \"$0/lost+found\"; cd \"$0\"; chmod 700 lost+found; chmod -R ug+rw .;"
                          "find . -type d -exec chmod g+xs {} +; chmod 0 lost+found",
                          path));

    assert_int_equal(o.code, 0);
    world_output_release(&o);
}

TEST(test_a_new_and_a_remounted_volume)
{
    char path[2 * WORLD_PATH_SIZE];
    struct world_process *node;

    world = world_new(&(struct world_options){.name = "volume", .fail = kit_fail});
    snprintf(path, sizeof path, "%s/volume", world_dir(world));
    node = world_coordinator_new(world, "coordinator", WORLD_ARGS("--data_dir", path));
    for (int i = 0; i < 2; i++) {
        struct world_output o;

        mount_volume(path);
        world_process_start_ready(node, NULL);
        o = world_admin(world, i == 0 ? WORLD_ARGS("resource", "add", "kept", "postgresql", "dbname=bank")
                                      : WORLD_ARGS("resource", "alter", "kept", "dbname=other"));
        assert_int_equal(o.code, 0);
        world_output_release(&o);
        assert_int_equal(world_process_stop(node), 0);
    }
    snprintf(path, sizeof path, "%s/volume/lost+found", world_dir(world));
    assert_int_equal(remove(path), 0);
}
