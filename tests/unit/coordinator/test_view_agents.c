/* test_view_agents: how the leader shows operators the agents of a resource. */
#include "coordinator/leader/view/agents.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { RENEW_MS = 250, DEAD_MS = 10001 };

static const struct wire_resource reached = {.name = "bank_a", .kind = "postgresql", .up = 1};
static const struct wire_resource unreached = {.name = "bank_a", .kind = "postgresql", .error = "refused"};

static struct leader_kit *k;
static struct agent_view agents[VIEW_AGENT_LIMIT];

FIXTURE(open_leader)
{
    k = kit_bare(NULL);
}

FIXTURE(close_leader)
{
    kit_free(k);
}

static void report(const char *name, const struct wire_resource *r, uint16_t weight, bool stopping)
{
    const struct wire_message m = {.type = WIRE_PULL,
                                   .pull = {.instance = 1,
                                            .number = ++k->pulled,
                                            .name = name,
                                            .address = "tcp://127.0.0.1:7500",
                                            .n_resources = 1,
                                            .resources = r,
                                            .availability = {RENEW_MS, weight, stopping}}};

    kit_ask(k, &m);
    kit_turn(k);
}

/* Returns "name state weight percent" for each agent. */
static const char *listed(void)
{
    static char text[256];
    size_t n = view_agents(k->d, k->now, "bank_a", agents), len = 0;

    *text = '\0';
    for (const struct agent_view *a = agents; a < agents + n; a++)
        len += (size_t)snprintf(text + len, sizeof text - len, "%s %s %u %.0f;", a->name,
                                view_agent_state(a->state), a->weight, 100 * a->share);
    return text;
}

SUITE(.set_up = open_leader, .tear_down = close_leader);

TEST(test_states_weights_and_shares)
{
    assert_string_equal(listed(), "");
    report("e", &unreached, 5, false);
    report("d", &reached, 2, true);
    report("c", &reached, 0, false);
    report("b", &reached, 3, false);
    kit_pull_as(k, "a", 1, true, NULL, 0);
    assert_string_equal(listed(), "a serving 1 25;b serving 3 75;c spare 0 0;d stopping 2 0;e down 5 0;");
    assert_null(agents[0].error);
    assert_string_equal(agents[4].error, "refused");
}

TEST(test_a_dead_agent_stays_for_a_while_and_a_stopped_one_leaves)
{
    const uint64_t steps_ms[] = {4ULL * RENEW_MS, DEAD_MS};

    report("dead", &reached, 1, false);
    report("stopped", &reached, 1, true);
    report("live", &reached, 1, false);
    for (size_t i = 0; i < 2; i++) {
        kit_pass(k, steps_ms[i]);
        report("live", &reached, 1, false);
        assert_string_equal(listed(), "dead silent 1 0;live serving 1 100;");
    }
    k->now += VIEW_SILENT_MS;
    report("live", &reached, 1, false);
    assert_string_equal(listed(), "live serving 1 100;");
}

/* The pods of a Deployment come back under new names. */
TEST(test_each_new_agent_replaces_one_dead_agent)
{
    report("a", &reached, 1, false);
    report("b", &reached, 1, false);
    kit_pass(k, DEAD_MS);
    assert_string_equal(listed(), "a silent 1 0;b silent 1 0;");
    report("c", &reached, 1, false);
    assert_string_equal(listed(), "b silent 1 0;c serving 1 100;");
    report("d", &unreached, 1, false);
    assert_string_equal(listed(), "c serving 1 100;d down 1 0;");
    kit_pass(k, DEAD_MS);
    assert_string_equal(listed(), "c silent 1 0;d silent 1 0;");
    report("a", &reached, 1, false); /* it was only cut off */
    assert_string_equal(listed(), "a serving 1 100;c silent 1 0;d silent 1 0;");
}

TEST(test_the_successor_of_a_stopped_agent_hides_no_dead_one)
{
    report("dead", &reached, 1, false);
    report("old", &reached, 1, false);
    kit_pass(k, DEAD_MS);
    report("old", &reached, 1, true);
    kit_pass(k, DEAD_MS);
    report("new", &reached, 1, false);
    assert_string_equal(listed(), "dead silent 1 0;new serving 1 100;");
}

TEST(test_dead_agents_do_not_displace_a_live_one)
{
    char name[16];

    for (int i = 0; i < VIEW_AGENT_LIMIT + 5; i++) {
        snprintf(name, sizeof name, "dead-%d", i);
        report(name, &reached, 1, false);
    }
    k->now += DEAD_MS;
    report("live", &reached, 1, false);
    assert_int_equal(view_agents(k->d, k->now, "bank_a", agents), VIEW_AGENT_LIMIT);
    assert_string_equal(agents[VIEW_AGENT_LIMIT - 1].name, "live");
}

static bool note_up(void *is_up, const struct leader_resource *r)
{
    *(bool *)is_up = r->up && r->error == NULL && strcmp(r->agent, "second") == 0;
    return true;
}

TEST(test_one_healthy_agent_keeps_a_resource_up)
{
    bool is_up = false;

    report("first", &unreached, 1, false);
    report("second", &reached, 1, false);
    leader_each_resource(k->d, k->now, note_up, &is_up);
    assert_true(is_up);
}

static bool note_count(void *count, const struct leader_resource *r)
{
    *(uint32_t *)count = r->agents;
    return true;
}

TEST(test_a_stopped_agent_is_not_counted)
{
    uint32_t count = 0;

    report("stopped", &reached, 1, true);
    report("live", &reached, 1, false);
    leader_each_resource(k->d, k->now, note_count, &count);
    assert_int_equal(count, 2);
    kit_pass(k, 4ULL * RENEW_MS);
    report("live", &reached, 1, false);
    leader_each_resource(k->d, k->now, note_count, &count);
    assert_int_equal(count, 1);
}
