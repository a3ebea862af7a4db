/* test_leader_denials: an agent offers two resources, but its key grants only one. The leader lets it serve
 * that one and ignores its reports about the other. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

static struct leader_kit *k;

FIXTURE(set_up)
{
    k = kit_bare(NULL);
    kit_as(k, 7, "office");
    k->sender.grant = "bank_a";
}

FIXTURE(tear_down)
{
    kit_free(k);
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

SUITE(.set_up = set_up, .tear_down = tear_down);

/* The PULL gets two answers: first the denial, then the usual WORK. */
TEST(test_the_other_resource_is_served)
{
    uint32_t pull = offer("agent-a");
    struct wire_message m;
    struct wire_error e;

    assert_int_equal(kit_answers(k, pull), 2);
    assert_true(kit_answer(k, pull, &m));
    assert_int_equal(m.type, WIRE_WORK);
    assert_located("bank_a");
    e = kit_expect_error(k, locate("bank_b"), TX_ENOTFOUND);
    assert_non_null(strstr(e.text, "its key \"office\" does not name this resource"));
    assert_non_null(ledger_get_resource(leader_ledger(k->d), "bank_a"));
    assert_null(ledger_get_resource(leader_ledger(k->d), "bank_b"));
}

TEST(test_operators_see_it)
{
    struct leader_denial n;
    struct seen seen;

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

TEST(test_another_key_lifts_it)
{
    struct seen seen;

    (void)offer("agent-a");
    k->sender.grant = "bank_a,bank_b";
    (void)offer("agent-a");
    assert_located("bank_b");
    seen = see();
    assert_true(seen.times == 1 && seen.listed && seen.up && !seen.denied);
}

/* The authorized agent keeps serving the resource, and the list still shows the other agent's denial. */
TEST(test_who_may_is_not_disturbed)
{
    struct seen seen;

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
TEST(test_reports_do_not_count)
{
    (void)offer("agent-a");
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
    (void)kit_found(k, 1, 2, 5000);
    assert_int_equal(transactions(), 0);
    (void)kit_found(k, 1, 1, 5000);
    assert_int_equal(transactions(), 1);
}
