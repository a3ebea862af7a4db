/* test_handover: a firewall stands between some nodes and the programs or agents, while the nodes reach each
 * other. The simulator plays more such firewalls. */
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/world_internal.h"
#include "tests/lib/world/world_net.h"

enum { NODES = 3, FIRST = 1, SECOND = 2, WATCH_MS = 7000 /* longer than a leader needs to yield */ };

static struct world_host *edge; /* the program's host */

FIXTURE(open_edge)
{
    edge = world_host_new(kit.world);
}

/* Restarts the nodes that have handed over, because they remember that. */
FIXTURE(set_up)
{
    world_heal(kit.world);
    for (unsigned id = 1; id <= NODES; id++) {
        if (world_process_logged(kit.node[id], "event=unreachable"))
            world_process_kill(kit.node[id]);
    }
    kit_settle(&kit);
    if (kit_await_group(&kit) != FIRST)
        kit_make_leader(&kit, FIRST);
    kit_await_agents(&kit);
    world_clients_at(kit.world, edge);
}

KIT(.nodes = NODES, .network = true, .no_reset = true);
SUITE(.open = open_edge, .set_up = set_up);

static void confine(struct world_host *h, unsigned node)
{
    for (unsigned id = 1; id <= NODES; id++) {
        if (id != node)
            world_host_cut(h, world_process_host(kit.node[id]));
    }
}

static void confine_agents(unsigned node)
{
    for (size_t i = 0; i < 2; i++)
        confine(world_process_host(kit.agent[i]), node);
}

static void commit_for_a_while(void)
{
    for (uint64_t end_ms = world_now_ms() + WATCH_MS; world_now_ms() < end_ms;)
        kit_load_progress(&kit, 1);
}

static unsigned count_handovers(unsigned node)
{
    char *log = world_process_output(kit.node[node]);
    unsigned n = 0;

    for (const char *at = log; (at = strstr(at, "event=unreachable")) != NULL; at++)
        n++;
    free(log);
    return n;
}

TEST(test_one_program_beside_a_working_one_moves_nothing)
{
    struct world_process *stranded;

    confine(edge, SECOND);
    stranded = kit_start_transfers(&kit, KIT_DIRECT, 1, "KIT_ANSWER_MS=600000");
    world_clients_at(kit.world, NULL);
    kit_load_begin(&kit, KIT_DIRECT);
    commit_for_a_while();
    assert_true(world_process_running(stranded));
    world_process_kill(stranded);
    assert_int_equal(count_handovers(FIRST), 0);
    kit_load_end(&kit);
}

static void restart_with(unsigned node, const char *flag)
{
    char **last = kit.node[node]->argv;

    while (*last != NULL && strncmp(*last, "--handover=", strlen("--handover=")) != 0)
        last++;
    free(*last);
    *last = strdup(flag);
    world_process_kill(kit.node[node]);
    world_process_start_ready(kit.node[node], NULL);
}

static const struct switched_off {
    const char *name;
    unsigned node;
} switched_off[] = {{"a leader with handover off keeps the lead", FIRST},
                    {"a follower with handover off asks for none", SECOND}};

static void check_switched_off(void **state)
{
    unsigned node = ((const struct switched_off *)*state)->node;
    struct world_process *stranded;

    restart_with(node, "--handover=off");
    set_up(state);
    if (node == FIRST)
        kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "off in this node, so it keeps the lead");
    confine(edge, SECOND);
    stranded = kit_start_transfers(&kit, KIT_DIRECT, 1, "KIT_ANSWER_MS=600000");
    world_sleep_ms(2 * WATCH_MS);
    world_process_kill(stranded);
    assert_int_equal(count_handovers(FIRST), 0);
    restart_with(node, "--handover=on");
}

TEST_ROWS(switched_off, check_switched_off);

TEST(test_the_lead_follows_programs_and_agents)
{
    kit_load_begin(&kit, KIT_MIXED);
    confine(edge, SECOND);
    confine_agents(SECOND);
    world_process_await(kit.node[FIRST], "hands the lead to a node that they reach; check the firewall",
                        KIT_SETTLE_MS);
    kit_load_drain(&kit);
    kit_load_end_mixed(&kit);
    assert_int_equal(kit.load.account.results[kit_load_results(&kit) - 1].rc, TX_OK);
    assert_int_equal(kit_await_group(&kit), SECOND);
}

TEST(test_the_lead_returns_to_a_committing_program_and_stays)
{
    kit_load_begin(&kit, KIT_DIRECT);
    confine(edge, FIRST);
    confine_agents(SECOND);
    UNTIL (world_process_logged(kit.node[SECOND], "returns the lead"), KIT_SETTLE_MS)
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    commit_for_a_while();
    assert_int_equal(count_handovers(FIRST), 1);
    world_heal(kit.world);
    kit_load_end_mixed(&kit);
}

/* The leader yields to a misconfigured program, because the working one runs only now and then. */
TEST(test_the_lead_returns_to_the_agents_of_a_later_program)
{
    struct world_process *stranded;

    confine(edge, SECOND);
    confine_agents(FIRST);
    stranded = kit_start_transfers(&kit, KIT_DIRECT, 1, "KIT_ANSWER_MS=600000");
    world_process_await(kit.node[FIRST], "hands the lead", KIT_SETTLE_MS);
    world_clients_at(kit.world, NULL);
    UNTIL (world_process_logged(kit.node[SECOND], "returns the lead"), KIT_SETTLE_MS)
        tx_client_close(kit_client(&kit));
    world_process_kill(stranded);
    kit_await_agents(&kit);
    assert_int_equal(kit_await_group(&kit), FIRST);
}
