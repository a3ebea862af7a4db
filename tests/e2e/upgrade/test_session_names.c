/* test_session_names: released coordinators accept only plain application names in a message, but read any name
 * from their log and snapshots. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

static tx_client *open_named(const char *name)
{
    tx_client *client = NULL;

    client = kit_open_client(
        kit.world, (struct tx_client_options){.application_name = name, .session_timeout_ms = 600000});
    return client;
}

FIXTURE(open_group)
{
    static const char *const flags[] = {"--snapshot_size", "64k", NULL};

    versions_open(&kit, "session_names", &(struct kit_options){.coordinator_flags = flags});
}

SUITE(.open = open_group);

TEST(test_a_released_coordinator_gets_underscores)
{
    tx_client *client = open_named("My café");

    kit_assert_admin(&kit, WORLD_ARGS("sessions"), 0, "My_caf__");
    kit_transfer(&kit, client);
    tx_client_close(client);
}

TEST(test_names_survive_a_downgrade)
{
    tx_client *in_snapshot, *in_log;

    versions_change(&kit, kit.coordinator, CURRENT);
    in_snapshot = open_named("My Shop");
    while (!world_process_logged(kit.coordinator, "event=snapshot"))
        tx_client_close(open_named("a name that fills the log until the node takes a snapshot"));
    in_log = open_named("café");
    versions_change(&kit, kit.coordinator, RELEASED);
    kit_await_admin(&kit, WORLD_ARGS("sessions"), 0, "My Shop");
    kit_assert_admin(&kit, WORLD_ARGS("sessions"), 0, "café");
    kit_transfer(&kit, in_snapshot);
    kit_transfer(&kit, in_log);
    tx_client_close(in_snapshot);
    tx_client_close(in_log);
}
