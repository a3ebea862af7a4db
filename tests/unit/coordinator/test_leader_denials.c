/* test_leader_denials: an agent offers two resources, but its key grants only one. The leader lets it serve
 * that one and ignores its reports about the other. */
#include "tests/unit/coordinator/leader_kit.h"

static struct kit *k;

static int set_up(void **state)
{
    (void)state;
    k = kit_bare(NULL);
    kit_as(k, 7, "office");
    k->sender.grant = "bank_a";
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    kit_free(k);
    return 0;
}

static uint32_t offer(const char *agent)
{
    uint32_t number = kit_pull_as(k, agent, 1, true, NULL, 0);

    kit_turn(k);
    return number;
}

static uint32_t locate(const char *resource)
{
    const struct wire_message m = {.type = WIRE_LOCATE, .locate = {.resource = resource}};

    return kit_ask(k, &m);
}

static void assert_located(const char *resource)
{
    struct wire_message m;

    assert_true(kit_answer(k, locate(resource), &m));
    assert_int_equal(m.type, WIRE_LOCATED);
}

/* How bank_b appears in the leader's list of resources. */
struct seen {
    unsigned times;
    bool listed, up, denied;
};

static bool look(void *arg, const struct leader_resource *r)
{
    struct seen *seen = arg;

    if (strcmp(r->name, "bank_b") == 0)
        *seen = (struct seen){seen->times + 1, r->listed, r->up, r->denied != NULL};
    return true;
}

static struct seen see(void)
{
    struct seen seen = {0};

    leader_each_resource(k->d, k->now, look, &seen);
    return seen;
}

/* The PULL gets two answers: first the denial, then the usual WORK. */
static void test_the_other_resource_is_served(void **state)
{
    uint32_t pull = offer("agent-a");
    struct wire_message m;
    struct wire_error e;

    (void)state;
    assert_int_equal(kit_answers(k, pull), 2);
    assert_true(kit_answer(k, pull, &m));
    assert_int_equal(m.type, WIRE_WORK);
    assert_located("bank_a");
    e = kit_expect_error(k, locate("bank_b"), TX_ENOTFOUND);
    assert_non_null(strstr(e.text, "its key \"office\" does not name this resource"));
    assert_non_null(ledger_get_resource(leader_ledger(k->d), "bank_a"));
    assert_null(ledger_get_resource(leader_ledger(k->d), "bank_b"));
}

static void test_operators_see_it(void **state)
{
    struct leader_denial n;
    struct seen seen;

    (void)state;
    (void)offer("agent-a");
    (void)offer("agent-a");
    seen = see();
    assert_true(seen.times == 1 && !seen.listed && !seen.up && seen.denied);
    assert_true(leader_take_denial(k->d, &n));
    assert_string_equal(n.resource, "bank_b");
    assert_string_equal(n.key_name, "office");
    assert_false(leader_take_denial(k->d, &n));
    kit_pass(k, 10050); /* the agent has stopped offering the resource */
    assert_int_equal(see().times, 0);
}

static void test_another_key_lifts_it(void **state)
{
    struct seen seen;

    (void)state;
    (void)offer("agent-a");
    k->sender.grant = "bank_a,bank_b";
    (void)offer("agent-a");
    assert_located("bank_b");
    seen = see();
    assert_true(seen.times == 1 && seen.listed && seen.up && !seen.denied);
}

/* The authorized agent keeps serving the resource, and the list still shows the other agent's denial. */
static void test_who_may_is_not_disturbed(void **state)
{
    struct seen seen;

    (void)state;
    kit_as(k, 8, "head office");
    (void)offer("agent-b");
    kit_as(k, 7, "office");
    k->sender.grant = "bank_a";
    (void)offer("agent-a");
    assert_located("bank_b");
    seen = see();
    assert_true(seen.times == 1 && seen.up && seen.denied);
}

static bool count(void *arg, const struct leader_transaction *t)
{
    (void)t;
    ++*(unsigned *)arg;
    return true;
}

static unsigned transactions(void)
{
    unsigned n = 0;

    leader_each_transaction(k->d, k->now, KIT_WALL + k->now, NULL, count, &n);
    return n;
}

/* The leader ignores a prepared branch that the agent reports in the denied resource. */
static void test_reports_do_not_count(void **state)
{
    (void)state;
    (void)offer("agent-a");
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
    (void)kit_found(k, 1, 2, 5000);
    assert_int_equal(transactions(), 0);
    (void)kit_found(k, 1, 1, 5000);
    assert_int_equal(transactions(), 1);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_other_resource_is_served), TEST(test_operators_see_it),
        TEST(test_another_key_lifts_it),         TEST(test_who_may_is_not_disturbed),
        TEST(test_reports_do_not_count),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
