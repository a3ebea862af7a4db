/* test_waiting: txadmin waits for whatever passes by itself: another change, an election, and agents that are
 * on their way to a new leader. It does not wait if the refusal is final. */
#include "tests/lib/kits/points_kit.h"
#include "tests/lib/test.h"

enum {
    NODES = 3,
    LATE_MS = 300, /* how long an agent or a node stays frozen after txadmin has started */
};

#define LONG "--timeout=1min"

static void assert_ends(struct world_process *txadmin, int code, const char *part)
{
    int got = world_process_wait(txadmin, KIT_SETTLE_MS);
    char *text = world_process_output(txadmin);
    bool has_part = strstr(text, part) != NULL || world_process_logged(txadmin, part);

    if (got != code || !has_part)
        print_error("%s", text);
    free(text);
    assert_int_equal(got, code);
    assert_true(has_part);
}

static struct world_process *start_key_add(const char *name)
{
    char key[KEY_TEXT_SIZE];

    world_identity_make(kit.world, name, key);
    return txadmin_start(WORLD_ARGS("key", "add", name, "client", key, LONG));
}

static void signal_followers(unsigned leader, int number)
{
    for (unsigned id = 1; id <= NODES; id++) {
        if (id != leader)
            world_process_signal(kit.node[id], number);
    }
}

FIXTURE(set_up)
{
    setenv("ASSENT_COORDINATORS", world_coordinators(kit.world), 1);
    kit_settle(&kit);
}

FIXTURE(open_group)
{
    static const char *const calm[] = {"--election", "1s", NULL};

    points_open("waiting", &(struct kit_options){.nodes = NODES, .coordinator_flags = calm});
    gate_install();
}

SUITE(.open = open_group, .set_up = set_up);

TEST(test_changes_of_keys_take_turns)
{
    unsigned leader = kit_await_group(&kit);
    struct world_process *first, *second;

    setenv("ASSENT_COORDINATORS", world_node_address(kit.world, leader), 1);
    signal_followers(leader, SIGSTOP);
    first = start_key_add("first");
    second = start_key_add("second");
    world_sleep_ms(LATE_MS);
    signal_followers(leader, SIGCONT);
    assert_ends(first, 0, "now has the role");
    assert_ends(second, 0, "now has the role");
}

TEST(test_a_change_outlasts_its_leader)
{
    unsigned leader = kit_await_group(&kit);
    struct world_process *txadmin;

    setenv("ASSENT_COORDINATORS", world_node_address(kit.world, leader), 1);
    signal_followers(leader, SIGSTOP);
    txadmin = start_key_add("unsure");
    kit_await_admin(&kit, WORLD_ARGS("key", "list", "--timeout=500ms"), 4, "no majority");
    signal_followers(leader, SIGCONT);
    assert_ends(txadmin, 0, "now has the role");
    kit_assert_admin(&kit, WORLD_ARGS("key", "list"), 0, "unsure");
}

/* The transfer lasts as long as its target is frozen. */
TEST(test_changes_wait_for_a_transfer)
{
    unsigned target = kit_await_group(&kit) % NODES + 1;
    struct world_process *transfer, *add, *remove;
    char number[16];

    snprintf(number, sizeof number, "%u", target);
    setenv("ASSENT_COORDINATORS", world_node_address(kit.world, kit_await_group(&kit)), 1);
    world_process_signal(kit.node[target], SIGSTOP);
    transfer = txadmin_start(WORLD_ARGS("node", "transfer", number));
    world_sleep_ms(LATE_MS);
    add = txadmin_start(WORLD_ARGS("resource", "add", "spare", "postgresql", "dbname=spare", LONG));
    world_sleep_ms(LATE_MS);
    world_process_signal(kit.node[target], SIGCONT);
    (void)world_process_wait(transfer, KIT_SETTLE_MS);
    assert_ends(add, 0, "spare");
    remove = txadmin_start(WORLD_ARGS("resource", "remove", "spare", LONG));
    assert_ends(remove, 0, "spare");
}

TEST(test_leadership_moves_during_a_restore_point)
{
    PGconn *gate = gate_shut();
    struct world_process *txadmin = txadmin_start(WORLD_ARGS("restore-point", "moved", PATIENT));

    gate_await_agent();
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer"), 0, "transferred");
    PQfinish(gate);
    assert_ends(txadmin, 0, "bank_b: PostgreSQL");
}

TEST(test_an_agent_is_late_at_the_new_leader)
{
    struct world_process *point, *snapshot, *test, *doctor, *remove;

    world_process_signal(kit.agent[0], SIGSTOP);
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer"), 0, "transferred");
    point = txadmin_start(WORLD_ARGS("restore-point", "late", PATIENT));
    snapshot = txadmin_start(WORLD_ARGS("snapshot", PATIENT, "--", "echo", "dumped", "{snapshot}"));
    test = txadmin_start(WORLD_ARGS("resource", "test", "bank_a"));
    doctor = txadmin_start(WORLD_ARGS("doctor"));
    remove = txadmin_start(WORLD_ARGS("resource", "remove", "bank_a"));
    world_sleep_ms(LATE_MS);
    world_process_signal(kit.agent[0], SIGCONT);
    assert_ends(point, 0, "bank_a: PostgreSQL");
    assert_ends(snapshot, 0, "dumped");
    assert_ends(test, 0, "prepare and roll back");
    assert_ends(doctor, 0, "bank_a");
    assert_ends(remove, 1, "serves bank_a by its own configuration");
}

/* With this timeout, a txadmin that waited would outlast the test. */
TEST(test_final_refusals_do_not_wait)
{
    char key[KEY_TEXT_SIZE];

    world_identity_make(kit.world, "twice", key);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "twice", "client", key), 0, "now has the role");
    setenv("ASSENT_COORDINATORS", world_node_address(kit.world, kit_await_group(&kit) % NODES + 1), 1);
    assert_ends(txadmin_start(WORLD_ARGS("key", "add", "twice", "client", key, LONG)), 1, "already exists");
    assert_ends(txadmin_start(WORLD_ARGS("node", "remove", "9", LONG)), 1, "not a member");
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer"), 0, "transferred");
    assert_ends(txadmin_start(WORLD_ARGS("restore-point", "none", LONG)), 1, "bank_a: no running agent");
}
