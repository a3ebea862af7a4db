/* test_stalled_disks: txadmin names the nodes whose disks hang, although they still answer. */
#include <limits.h>
#include <stdio.h>

#include "coordinator/group/group.h"
#include "tests/lib/kits/banks_kit.h"

enum {
    NODES = 3,
    SYNC_MS = 4, /* with a faster disk the event loop writes by itself, and a hang silences the node */
    SLOW_SYNC_MS = 400,
};

static unsigned leader, first, second; /* the followers are in the order of their ids */

FIXTURE(watch_nodes)
{
    for (unsigned id = 1; id <= NODES; id++) {
        world_process_kill(kit.node[id]);
        world_process_watch(kit.node[id]);
        world_process_delay_syncs(kit.node[id], SYNC_MS);
        world_process_start_ready(kit.node[id], NULL);
        (void)kit_await_group(&kit);
    }
}

FIXTURE(begin_load)
{
    kit_settle(&kit);
    kit_load_begin(&kit, KIT_DIRECT);
    leader = kit_await_group(&kit);
    first = leader == 1 ? 2 : 1;
    second = leader == 3 ? 2 : 3;
}

FIXTURE(mend_disks)
{
    for (unsigned id = 1; id <= NODES; id++)
        world_process_delay_syncs(kit.node[id], SYNC_MS);
}

KIT(.nodes = NODES, .no_reset = true);
SUITE(.open = watch_nodes, .set_up = begin_load, .tear_down = mend_disks);

#define AT_NODE(id, ...) WORLD_ARGS("--coordinators", world_node_address(kit.world, id), __VA_ARGS__)

static void await_stall_everywhere(const char *text, int doctor_code)
{
    for (unsigned id = 1; id <= NODES; id++) {
        kit_await_admin(&kit, AT_NODE(id, "node", "list"), 0, text);
        kit_assert_admin(&kit, AT_NODE(id, "node", "list"), 0, " stalled ");
        kit_assert_admin(&kit, AT_NODE(id, "doctor"), doctor_code, text);
    }
}

TEST(test_a_slow_disk_under_load_is_not_stalled)
{
    world_process_delay_syncs(kit.node[first], SLOW_SYNC_MS);
    for (uint64_t end = world_now_ms() + GROUP_STALL_MS + 1000; world_now_ms() < end;) {
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        for (unsigned id = 1; id <= NODES; id++)
            kit_assert_admin(&kit, AT_NODE(id, "doctor"), 0, "all of them up");
    }
    kit_load_end(&kit);
}

TEST(test_every_node_names_the_hanging_disks)
{
    char text[WORLD_LINE_SIZE];

    world_process_delay_syncs(kit.node[first], UINT_MAX);
    kit_load_drain(&kit);
    snprintf(text, sizeof text, "node %u has stored no new log entry", first);
    await_stall_everywhere(text, 0);
    kit_assert_admin(&kit, AT_NODE(first, "node", "list", "--wait", "--timeout=600ms"), 1, "not all nodes");

    world_process_delay_syncs(kit.node[second], UINT_MAX);
    kit_load_drain(&kit);
    snprintf(text, sizeof text, "nodes %u, %u have stored no new log entry for 5 s or more, so nothing", first,
             second);
    await_stall_everywhere(text, 3);

    world_process_delay_syncs(kit.node[first], SYNC_MS);
    world_process_delay_syncs(kit.node[second], SYNC_MS);
    for (unsigned id = 1; id <= NODES; id++)
        kit_await_admin(&kit, AT_NODE(id, "doctor"), 0, "all of them up");
    kit_load_end_mixed(&kit);
}
