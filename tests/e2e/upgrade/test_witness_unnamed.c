/* test_witness_unnamed: a leader of 0.11.0 accepts a position whose database is zeros. It stops that resource's
 * count, but takes the stored one for no old image. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

#define COUNT "SELECT COALESCE(SUM(count), 0) FROM assent.witness"

FIXTURE(open_group)
{
    versions_open(&kit, "witness_unnamed", &(struct kit_options){.nodes = 1, .mariadb = true});
}

SUITE(.open = open_group);

static void await_higher_count(int bank)
{
    long long count = world_sql_number(kit.bank[bank], COUNT);

    UNTIL (world_sql_number(kit.bank[bank], COUNT) > count, KIT_SETTLE_MS)
        (void)kit_load_progress(&kit, KIT_LOAD_PROGRESS);
}

/* The agents stay on the release throughout. */
static void change_leader(enum version v)
{
    assert_false(world_process_logged(kit.node[1], "event=old_image"));
    versions_change(&kit, kit.node[1], v);
    kit_await_agents(&kit);
    for (int i = 0; i < 3; i++)
        await_higher_count(0);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "0 errors");
}

TEST(test_down_and_up_again)
{
    (void)kit_drop_dbname(&kit);
    kit_load_begin(&kit, KIT_DIRECT);
    await_higher_count(0);
    assert_int_equal(world_sql_number(kit.bank[1], COUNT), 0);
    change_leader(CURRENT);
    await_higher_count(1);
    change_leader(RELEASED);
    change_leader(RELEASED);
    change_leader(CURRENT);
    await_higher_count(1);
    assert_false(world_process_logged(kit.node[1], "event=old_image"));
    kit_load_end_mixed(&kit);
}
