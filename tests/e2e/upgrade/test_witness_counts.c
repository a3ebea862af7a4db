/* test_witness_counts: a group that has turned witness counts on can go back to the release and return, and
 * never takes that for an old image. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

#define COUNT "SELECT COALESCE(SUM(count), 0) FROM assent.witness"

FIXTURE(open_group)
{
    versions_open(&kit, "witness_counts", &(struct kit_options){.nodes = 1});
}

SUITE(.open = open_group);

static void await_higher_count(void)
{
    long long count = world_sql_number(kit.bank[0], COUNT);

    UNTIL (world_sql_number(kit.bank[0], COUNT) > count, KIT_SETTLE_MS)
        (void)kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    assert_false(world_process_logged(kit.node[1], "event=old_image"));
}

TEST(test_down_and_up_again)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o;

    versions_use(&kit, CURRENT);
    o = world_psql(kit.world, world_server_conninfo(kit.bank[0], "postgres", conninfo),
                   "sql/setup-postgresql.sql", WORLD_ARGS("witness=on"));
    assert_int_equal(o.code, 0);
    world_output_release(&o);
    kit_load_begin(&kit, KIT_DIRECT);
    versions_change(&kit, kit.node[1], CURRENT);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "its agent is older than 0.11.0");
    versions_change_all(&kit, CURRENT);
    await_higher_count();
    versions_change(&kit, kit.node[1], RELEASED);
    kit_await_agents(&kit);
    kit_load_drain(&kit);
    (void)kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "0 errors");
    versions_change(&kit, kit.node[1], CURRENT);
    await_higher_count();
    kit_load_end_mixed(&kit);
}
