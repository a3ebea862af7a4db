/* test_tls_leader: a leader whose certificate has expired hands over, if another node's certificate is good. */
#include "tests/lib/kits/authority_kit.h"
#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3 };

static struct certificate certificates[NODES + 1]; /* by node; the first is the clients' */
static struct monitored nodes[NODES + 1];

/* Node 1 leads. */
FIXTURE(open_group)
{
    kit = (struct kit){0};
    kit.world = world_new(&(struct world_options){.name = "tls-leader", .no_fsync = true, .fail = kit_fail});
    world_tls_authority(kit.world, "ca");
    for (unsigned id = 0; id <= NODES; id++)
        certificate_issue(kit.world, &certificates[id], (char[]){(char)('0' + id), '\0'}, LONG_LIFE_S);
    certificate_export(&certificates[0]);
    for (unsigned id = 1; id <= NODES; id++) {
        monitored_init(&nodes[id], kit.world);
        nodes[id].process = world_node_new(
            kit.world, id, true, WORLD_ARGS(MONITORED_FLAGS(&nodes[id]), CERTIFICATE_FLAGS(&certificates[id])));
    }
    world_node_begin(kit.world, nodes[1].process, 1);
    for (unsigned id = 2; id <= NODES; id++)
        world_node_add(kit.world, nodes[id].process, id);
}

SUITE(.set_up = open_group, .tear_down = close_kit);

static time_t shorten(unsigned id)
{
    return certificate_shorten(kit.world, &certificates[id], &nodes[id]);
}

static void renew(unsigned id)
{
    certificate_renew(kit.world, &certificates[id], LOOPBACK_NAME, LONG_LIFE_S);
}

static unsigned await_leader_other_than(unsigned former)
{
    unsigned leader;

    UNTIL ((leader = world_group_leader(kit.world, NODES)) != 0 && leader != former, KIT_SETTLE_MS)
        world_sleep_ms(50);
    return leader;
}

TEST(test_the_leader_hands_over_and_gets_no_lead_until_it_is_renewed)
{
    unsigned leader;

    shorten(1);
    world_process_await(nodes[1].process, "event=tls_handover", KIT_SETTLE_MS);
    leader = await_leader_other_than(1);
    tx_client_close(kit_default_client(&kit));
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "node 1: others would refuse");

    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer", "1"), 1, "node 1 cannot lead");
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer"), 0, "");
    assert_int_not_equal(await_leader_other_than(leader), 1);

    /* Without its former connections, the node cannot report its certificate. */
    world_process_kill(nodes[1].process);
    world_process_start(nodes[1].process, NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "cannot connect to node 1");

    renew(1);
    kit_await_admin(&kit, WORLD_ARGS("node", "transfer", "1"), 0, "");
}

TEST(test_the_leader_stays_until_another_certificate_is_good)
{
    tx_client *client = kit_default_client(&kit);
    time_t end;

    shorten(2);
    shorten(3);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "node 2: others would refuse");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "node 3: others would refuse");
    end = shorten(1);
    while (time(NULL) <= end + 1) /* gives the leader several rounds in which it could hand over */
        world_sleep_ms(50);
    assert_false(world_process_logged(nodes[1].process, "event=tls_handover"));
    assert_int_equal(monitored_value(&nodes[1], "assent_is_leader"), 1);
    tx_client_close(client);

    renew(3);
    assert_int_equal(await_leader_other_than(1), 3);
}
