/* test_closed_descriptors: programs that start without standard input, output and error. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/kits/banks_kit.h"

#define CLOSED "/bin/sh", "-c", "exec \"$0\" \"$@\" <&- >&- 2>&-"

static struct world_process *start(const char *name, const char *const *argv)
{
    struct world_process *p = world_process_new(kit.world, name, argv);

    world_process_start(p, NULL);
    return p;
}

TEST(test_the_daemons_serve_and_stop)
{
    char program[WORLD_PATH_SIZE], address[64], listen[64];
    struct world_process *node, *agent;

    kit.world = world_new(&(struct world_options){.name = "closed", .insecure = true, .fail = kit_fail});
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(kit.world));
    snprintf(listen, sizeof listen, "tcp://127.0.0.1:%u", world_port(kit.world));
    node = start("node", WORLD_ARGS(CLOSED, world_program(kit.world, "txcoordd", program), "--insecure=true",
                                    "--data_dir=data", "--listen", address));
    agent = start("agent", WORLD_ARGS(CLOSED, world_program(kit.world, "txagentd", program), "--insecure=true",
                                      "--coordinators", address, "--listen", listen,
                                      "--resource.bank=postgresql host=/nonexistent dbname=bank"));
    kit_await_admin(&kit, WORLD_ARGS("--coordinators", address, "resources"), 0, "bank");
    assert_int_equal(world_process_stop(agent), 0);
    assert_int_equal(world_process_stop(node), 0);
}

TEST(test_they_do_so_with_tls_too)
{
    char program[WORLD_PATH_SIZE], address[64], identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    struct world_process *node;

    assert_true(world_free_all(false));
    kit.world = world_new(&(struct world_options){.name = "closed", .fail = kit_fail});
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(kit.world));
    node = start("node", WORLD_ARGS(CLOSED, world_program(kit.world, "txcoordd", program), "--identity",
                                    world_identity(kit.world, "node_0", identity), "--keys",
                                    world_keys(kit.world, keys), "--data_dir=data", "--listen", address));
    kit_await_admin(&kit, WORLD_ARGS("--coordinators", address, "status"), 0, "");
    assert_int_equal(world_process_stop(node), 0);
}
