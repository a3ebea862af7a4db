/* test_five_nodes: a group grows from one coordinator to five and shrinks back to one, under load. Five nodes
 * survive the loss of two at once, a sixth is refused, and txadmin warns about an even number. */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { FIVE = 5, SIXTH = 6 };

static const char even[] = "an even number of nodes survives no more failures than one node less";

/* `node list` and `doctor` must warn if, and only if, the number of nodes is even. */
static void assert_size_reported(void)
{
    struct world_output list = world_admin(kit.world, WORLD_ARGS("node", "list"));
    struct world_output doctor = world_admin(kit.world, WORLD_ARGS("doctor"));
    bool warns = kit.n_nodes % 2 == 0;

    assert_int_equal(list.code, 0);
    if ((strstr(list.text, even) != NULL) != warns || (strstr(doctor.text, even) != NULL) != warns)
        fail_msg("%u nodes: %s\n%s", kit.n_nodes, list.text, doctor.text);
    world_output_release(&list);
    world_output_release(&doctor);
}

static void grow_to(unsigned n)
{
    while (kit.n_nodes < n) {
        kit_new_node(&kit, kit.n_nodes + 1, true);
        kit_add_node(&kit, kit.n_nodes + 1);
        kit.n_nodes++;
        (void)kit_await_group(&kit);
        assert_size_reported();
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
}

static void shrink_to(unsigned n)
{
    kit_make_leader(&kit, 1);
    while (kit.n_nodes > n) {
        kit_remove_node(&kit, kit.n_nodes--);
        (void)kit_await_group(&kit);
        assert_size_reported();
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
}

static void assert_sixth_is_refused(void)
{
    kit_new_node(&kit, SIXTH, false);
    world_process_start(kit.node[SIXTH], NULL);
    world_process_await(kit.node[SIXTH], "event=waiting", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("node", "add", "6", world_node_peer(kit.world, SIXTH)), 1,
                     "a group has 5 nodes at most: more make every commit slower and no safer");
    (void)kit_await_group(&kit);
    assert_int_equal(world_process_stop(kit.node[SIXTH]), 0);
}

/* Returns the id that comes `steps` after `id`, wrapping from 5 to 1. */
static unsigned behind(unsigned id, unsigned steps)
{
    return (id + steps - 1) % FIVE + 1;
}

static void lose_two(unsigned a, unsigned b)
{
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_process_kill(kit.node[a]);
    world_process_kill(kit.node[b]);
    kit_load_drain(&kit);
    kit_load_progress(&kit, 2 * KIT_LOAD_PROGRESS);
    world_process_start_ready(kit.node[a], NULL);
    world_process_start_ready(kit.node[b], NULL);
    (void)kit_await_group(&kit);
}

static void assert_warns_of_the_last_majority(unsigned a, unsigned b)
{
    world_process_kill(kit.node[a]);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "4 of 5 nodes are up");
    world_process_kill(kit.node[b]);
    kit_await_admin(&kit, WORLD_ARGS("node", "list"), 0, "one more failure stops the group");
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", "1"), 1, "txadmin node transfer");
    world_process_start_ready(kit.node[a], NULL);
    world_process_start_ready(kit.node[b], NULL);
    (void)kit_await_group(&kit);
}

KIT(.nodes = 1, .coordinator_flags = WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "64k"),
    .no_reset = true);

TEST(test_one_to_five_and_back)
{
    unsigned leader;

    kit_load_begin(&kit, KIT_MIXED);
    grow_to(FIVE);
    assert_sixth_is_refused();
    leader = kit_await_group(&kit);
    lose_two(leader, behind(leader, 1));
    leader = kit_await_group(&kit);
    lose_two(behind(leader, 1), behind(leader, 3));
    kit_make_leader(&kit, 1);
    assert_warns_of_the_last_majority(2, 5);
    shrink_to(1);
    kit_load_end(&kit);
}
