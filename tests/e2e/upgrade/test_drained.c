/* test_drained: a drain and its end survive an upgrade and a downgrade. They are log records of version 10. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

FIXTURE(open_group)
{
    versions_open(&kit, "drained", &(struct kit_options){.nodes = 1});
}

SUITE(.open = open_group);

static void drain_and_change_to(enum version v)
{
    tx_client *client;

    kit_await_admin(&kit, WORLD_ARGS("resource", "drain", "bank_a"), 0, "is drained");
    versions_use(&kit, v);
    versions_change(&kit, kit.node[1], v);
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, "drained");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "resume", "bank_a"), 0, "in service again");
    versions_change_all(&kit, v);
    kit_await_agents(&kit);
    client = kit_client(&kit);
    kit_transfer(&kit, client);
    tx_client_close(client);
    kit_assert_sound(&kit);
}

TEST(test_each_version_resumes_what_the_other_drained)
{
    drain_and_change_to(CURRENT);
    drain_and_change_to(RELEASED);
}
