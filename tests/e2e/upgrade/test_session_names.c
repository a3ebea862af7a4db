/* test_session_names: released coordinators accept only plain application names in a message, but read any name
 * from their log and snapshots. */
#include "tests/lib/versions.h"

static struct kit kit;

static tx_client *open_named(const char *name)
{
    const struct tx_client_options options = {
        .coordinators = world_coordinators(kit.world), .application_name = name, .session_timeout_ms = 600000};
    tx_client *client = NULL;
    struct tx_error e;

    if (tx_client_open(&client, &options, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return client;
}

static void test_a_released_coordinator_gets_underscores(void **state)
{
    tx_client *client = open_named("My café");

    (void)state;
    kit_assert_admin(&kit, WORLD_ARGS("sessions"), 0, "My_caf__");
    kit_transfer(&kit, client);
    tx_client_close(client);
}

static void test_names_survive_a_downgrade(void **state)
{
    tx_client *in_snapshot, *in_log;

    (void)state;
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

static int open_group(void **state)
{
    static const char *const flags[] = {"--snapshot_size", "64k", NULL};

    (void)state;
    versions_open(&kit, "session_names", &(struct kit_options){.coordinator_flags = flags});
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_released_coordinator_gets_underscores),
                                       cmocka_unit_test(test_names_survive_a_downgrade)};

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_group, NULL));
}
