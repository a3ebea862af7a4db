/* test_tasks: how many tasks agents are given, and in which order. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

#include "libtx/shared/protocol/protocol.h"

enum {
    MANY = 1500,      /* transactions that wait for an agent */
    ENOUGH = 900,     /* more than is ever under way at once in one resource */
    AGAIN_MS = 1500,  /* after this time, unreported work has been resent */
    STUCK_MS = 35000, /* after this time, stuck work has been resent */
};

/* Commits transactions that leave both branches to agents, and forgets the answers. */
static void commit_many(struct leader_kit *k, uint64_t n)
{
    struct wire_message m = {.type = WIRE_DECIDE};

    for (uint64_t i = 1; i <= n; i++) {
        m.decide = (struct wire_decide){.id = kit_id(k, i),
                                        .verdict = VERDICT_COMMIT,
                                        .agents_finish = 1,
                                        .n_branches = 2,
                                        .branches = kit_direct};
        (void)kit_ask(k, &m);
        if (i % 100 == 0)
            kit_turn(k);
    }
    kit_turn(k);
    kit_forget_replies(k);
}

/* What an agent was given. */
struct given {
    size_t n, n_commits[3]; /* indexed by branch; branch 1 is in bank_a */
    uint64_t commits[3][MANY];
};

/* Adds the work in all answers to `pull` to `g`, and discards the answers. */
static void take(struct leader_kit *k, uint32_t pull, struct given *g)
{
    struct wire_message m;

    for (size_t i = 0; i < k->n_replies; i++) {
        if (k->replies[i].to != pull)
            continue;
        assert_int_equal(wire_decode(&m, k->replies[i].bytes.data, k->replies[i].bytes.len, &k->scratch, NULL),
                         0);
        assert_int_equal(m.type, WIRE_WORK);
        for (size_t j = 0; j < m.work.n_items; j++, g->n++) {
            const struct wire_task *item = &m.work.items[j];

            if (item->kind == TASK_COMMIT)
                g->commits[item->branch][g->n_commits[item->branch]++] = item->id.sequence;
        }
    }
    kit_forget_replies(k);
}

static struct given pull_work(struct leader_kit *k, const struct wire_report *reports, size_t n)
{
    uint32_t pull = kit_pull(k, reports, n);
    struct given g = {0};

    kit_turn(k);
    take(k, pull, &g);
    return g;
}

/*
 * Reports `kind` for every commit of this branch number in `before`. Returns the work that the agent gets next.
 */
static struct given report_all(struct leader_kit *k, enum report_kind kind, uint16_t branch,
                               const struct given *before)
{
    static struct wire_report reports[REPORT_LIMIT];
    struct given g = {0};
    size_t n = 0;

    for (size_t i = 0; i < before->n_commits[branch]; i++) {
        reports[n++] = (struct wire_report){.kind = (uint8_t)kind,
                                            .id = kit_id(k, before->commits[branch][i]),
                                            .branch = branch,
                                            .resource = branch == 1 ? "bank_a" : "bank_b",
                                            .text = kind == REPORT_STUCK ? "not allowed" : NULL};
        if (n < REPORT_LIMIT && i + 1 < before->n_commits[branch])
            continue;
        (void)kit_pull(k, reports, n);
        kit_turn(k);
        take(k, k->asked, &g);
        n = 0;
    }
    return g;
}

/* Builds a backlog, fails over and reconnects the agent. Returns the agent's first work. */
static struct given begin_recovery(struct leader_kit *k)
{
    struct given g = {0};

    commit_many(k, MANY);
    kit_fail_over(k);
    kit_agent(k);
    take(k, k->asked, &g);
    return g;
}

TEST(test_more_than_a_message_carries)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0);
    struct given g = {0};

    for (uint64_t i = 1; i <= 200; i++)
        (void)kit_decide(k, i, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_turn(k);
    take(k, pull, &g);
    assert_int_equal(g.n, 400);
    kit_free(k);
}

/* However long the backlog, an agent gets just enough work to stay busy. */
TEST(test_under_way_is_bounded)
{
    struct leader_kit *k = kit_new(NULL);
    struct given g = begin_recovery(k);

    assert_in_range(g.n_commits[1], REPORT_LIMIT, ENOUGH);
    assert_int_equal(g.n_commits[2], g.n_commits[1]);
    g = pull_work(k, NULL, 0);
    assert_int_equal(g.n, 0);
    kit_free(k);
}

/* An agent with a slow database gets the same work again, in case an answer was lost, but no new work. */
TEST(test_a_slow_resource_is_not_given_more)
{
    struct leader_kit *k = kit_new(NULL);
    struct given g = begin_recovery(k);
    size_t times = g.n_commits[1];
    uint64_t last = 0;

    for (unsigned i = 0; i < 5; i++) {
        uint32_t pull = kit_pull(k, NULL, 0);

        memset(&g, 0, sizeof g);
        kit_pass(k, AGAIN_MS);
        take(k, pull, &g);
        times += g.n_commits[1];
        for (size_t j = 0; j < g.n_commits[1]; j++)
            last = g.commits[1][j] > last ? g.commits[1][j] : last;
    }
    assert_in_range(last, REPORT_LIMIT, ENOUGH);
    assert_true(times > ENOUGH);
    kit_free(k);
}

/* The agent never reports on bank_a. */
TEST(test_a_silent_resource_holds_up_no_other)
{
    struct leader_kit *k = kit_new(NULL);
    struct given g = begin_recovery(k);
    size_t finished = 0;

    for (; g.n_commits[2] > 0; g = report_all(k, REPORT_COMMITTED, 2, &g))
        finished += g.n_commits[2];
    assert_int_equal(finished, MANY);
    kit_free(k);
}

TEST(test_what_an_application_waits_for_goes_first)
{
    struct leader_kit *k = kit_new(NULL);
    struct given g = begin_recovery(k);
    uint32_t pull = kit_pull(k, NULL, 0);

    (void)kit_decide(k, MANY + 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_remote);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_PREPARE, 1);
    kit_expect_work(k, pull, TASK_PREPARE, 2);
    (void)kit_report(k, MANY + 1, 1, REPORT_PREPARED);
    pull = kit_report(k, MANY + 1, 2, REPORT_PREPARED);
    kit_turn(k);
    memset(&g, 0, sizeof g);
    take(k, pull, &g);
    assert_int_equal(g.n, 2);
    assert_int_equal(g.commits[1][0], MANY + 1);
    kit_free(k);
}

/* Builds a backlog and reports each of its branches in bank_a as stuck. */
static void get_stuck(struct leader_kit *k)
{
    struct given g = begin_recovery(k);
    size_t tried = 0;

    for (; g.n_commits[1] > 0; g = report_all(k, REPORT_STUCK, 1, &g))
        tried += g.n_commits[1];
    assert_int_equal(tried, MANY);
}

/* Returns how many commits in bank_a this instance of the agent gets within AGAIN_MS. */
static size_t given_again(struct leader_kit *k, uint64_t instance)
{
    uint32_t pull = kit_pull_as(k, "agent-a", instance, true, NULL, 0);
    struct given g = {0};

    kit_pass(k, AGAIN_MS);
    take(k, pull, &g);
    return g.n_commits[1];
}

/* The agent retries stuck branches by itself, so the leader seldom resends them. */
TEST(test_stuck_branches_make_room)
{
    struct leader_kit *k = kit_new(NULL);
    size_t n = 0;

    get_stuck(k);
    assert_int_equal(given_again(k, 1), 0);
    for (int ms = 0; ms < STUCK_MS && n == 0; ms += AGAIN_MS)
        n = given_again(k, 1);
    assert_int_not_equal(n, 0);
    kit_free(k);
}

/* A restarted agent has forgotten its stuck branches. */
TEST(test_stuck_branches_are_given_to_another_agent_at_once)
{
    struct leader_kit *k = kit_new(NULL);

    get_stuck(k);
    assert_int_equal(given_again(k, 1), 0);
    assert_int_not_equal(given_again(k, 2), 0);
    kit_free(k);
}
