/* test_doctor_notes: doctor's notes while one node with one agent grows into a group. The tests build on each
 * other. */
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { DONE };

#define DOCTOR WORLD_ARGS("doctor")
#define SUMMARY "0 errors, 1 warning." /* the world has only one operator key */

static bool doctor_omits(const char *part)
{
    struct world_output o = world_admin(kit.world, DOCTOR);
    bool omits = o.code == DONE && strstr(o.text, SUMMARY) != NULL && strstr(o.text, part) == NULL;

    world_output_release(&o);
    return omits;
}

static void await_omitted(const char *part)
{
    UNTIL (doctor_omits(part), KIT_SETTLE_MS)
        world_sleep_ms(50);
}

static void start_agent(const char *name)
{
    world_process_start_ready(world_agent_new(kit.world, name, kit.bank, 1, NULL), NULL);
}

FIXTURE(open_world)
{
    kit.world = world_new(&(struct world_options){.name = "notes", .no_fsync = true, .fail = kit_fail});
    kit.bank[0] = world_server_new(kit.world, "bank_a", NULL);
    for (unsigned id = 1; id <= 3; id++)
        kit.node[id] = world_node_new(kit.world, id, true, id < 3 ? NULL : WORLD_ARGS("--silence_timeout=0s"));
    world_node_begin(kit.world, kit.node[1], 1);
    start_agent("first");
}

SUITE(.open = open_world);

TEST(test_a_single_agent)
{
    kit_await_admin(&kit, DOCTOR, DONE, "only one healthy agent for bank_a:");
    kit_await_admin(&kit, DOCTOR, DONE, SUMMARY);
    start_agent("second");
    await_omitted("only one healthy agent");
}

TEST(test_a_connected_role_that_the_agent_cannot_become)
{
    static const char *const roles[] = {"app", "postgres", "boss", "brief", "Shop"};
    char conninfo[WORLD_PATH_SIZE];
    PGconn *conns[5];

    world_sql(kit.bank[0], "CREATE ROLE \"Shop\" LOGIN; CREATE ROLE boss LOGIN IN ROLE postgres");
    world_sql(kit.bank[0], "CREATE ROLE brief LOGIN IN ROLE app; ALTER ROLE brief SET role = app");
    for (size_t i = 0; i < 5; i++) {
        await_omitted("connected roles");
        conns[i] = PQconnectdb(world_server_conninfo(kit.bank[0], roles[i], conninfo));
        assert_int_equal(PQstatus(conns[i]), CONNECTION_OK);
    }
    kit_assert_admin(&kit, DOCTOR, DONE, "→ GRANT \"Shop\" TO assent_agent;");
    kit_await_admin(&kit, DOCTOR, DONE, SUMMARY);
    world_sql(kit.bank[0], "GRANT \"Shop\" TO assent_agent");
    await_omitted("connected roles");
    for (size_t i = 0; i < 5; i++)
        PQfinish(conns[i]);
}

TEST(test_voters_and_their_silence_timeout)
{
    struct world_output o;

    kit_assert_admin(&kit, DOCTOR, DONE, "one node: the loss of its machine");
    /* A restored group has one node too, and there this command would create another group. */
    assert_true(doctor_omits("setup --group"));
    kit_assert_admin(&kit, DOCTOR, DONE, "run txadmin restore on its other machines");
    world_node_add(kit.world, kit.node[2], 2);
    kit_await_admin(&kit, DOCTOR, DONE, "two nodes: the loss of either");
    o = world_admin(kit.world, DOCTOR);
    assert_null(strstr(o.text, "silence_timeout"));
    world_output_release(&o);
    world_node_add(kit.world, kit.node[3], 3);
    kit_await_admin(&kit, DOCTOR, DONE, "on at node 1, node 2, but off at node 3.");
    await_omitted("voters");
}
