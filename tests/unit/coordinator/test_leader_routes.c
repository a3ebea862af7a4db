/* Tests which of a resource's agents get its statements and its tasks. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { A, B, C, AGENTS, NOBODY = -1 };
enum { RENEW_MS = 250, SILENT_MS = 1000, SEQUENCES = 3001, OLD_MS = 5000 };

#define POSITION "{\"position\":\"first\"}"

static const char *const names[AGENTS] = {"one", "two", "three"};
static const char *const addresses[AGENTS] = {"tcp://127.0.0.1:7501", "tcp://127.0.0.1:7502",
                                              "tcp://127.0.0.1:7503"};

/* Three agents of the resource "bank". They report only what a test tells them to. */
static struct {
    struct wire_availability availability;
    const char *address; /* NULL: it does not listen */
    bool is_silent, is_down, checks_lineage;
    size_t n_work[TASK_INSPECT + 1]; /* items that it got, by kind */
    struct txid inspection;          /* the last one that it got */
} agents[AGENTS];

static struct leader_kit *k;
static const char *kind;
static int sender[1 << 16];   /* the agent that sent each request */
static int got_it[SEQUENCES]; /* the agent that last got work for each transaction */

static void note_work(int agent, const struct wire_task *item)
{
    agents[agent].n_work[item->kind]++;
    if (item->kind == TASK_INSPECT)
        agents[agent].inspection = item->id;
    else
        got_it[item->id.sequence] = agent;
}

static void collect_work(void)
{
    struct wire_message m;

    for (size_t i = 0; i < k->n_replies; i++) {
        const struct kit_reply *r = &k->replies[i];

        assert_int_equal(wire_decode(&m, r->bytes.data, r->bytes.len, &k->scratch, NULL), 0);
        for (size_t j = 0; m.type == WIRE_WORK && j < m.work.n_items; j++)
            note_work(sender[r->to], &m.work.items[j]);
    }
    kit_forget_replies(k);
}

static void turn(void)
{
    kit_turn(k);
    collect_work();
}

static void pull(int agent, const struct wire_report *report)
{
    const struct wire_resource resource = {.name = "bank",
                                           .kind = kind,
                                           .up = !agents[agent].is_down,
                                           .checks_lineage = agents[agent].checks_lineage};
    struct wire_message m = {.type = WIRE_PULL};

    m.pull = (struct wire_pull){.instance = (uint64_t)agent + 1,
                                .number = ++k->pulled,
                                .name = names[agent],
                                .address = agents[agent].address,
                                .n_resources = 1,
                                .resources = &resource,
                                .n_reports = report != NULL,
                                .reports = report,
                                .availability = agents[agent].availability};
    sender[kit_ask(k, &m)] = agent;
}

static void pull_all(void)
{
    for (int agent = A; agent < AGENTS; agent++) {
        if (!agents[agent].is_silent)
            pull(agent, NULL);
    }
    turn();
}

static void pass(uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += RENEW_MS) {
        kit_pass(k, RENEW_MS);
        pull_all();
    }
}

static void report(int agent, uint64_t sequence, enum report_kind what)
{
    pull(agent, &(struct wire_report){.kind = (uint8_t)what,
                                      .id = kit_id(k, sequence),
                                      .branch = 1,
                                      .resource = "bank",
                                      .age_ms = OLD_MS});
    turn();
}

static void forget_work(void)
{
    for (int agent = A; agent < AGENTS; agent++)
        memset(agents[agent].n_work, 0, sizeof agents[agent].n_work);
    for (size_t i = 0; i < SEQUENCES; i++)
        got_it[i] = NOBODY;
}

static size_t work_of_all(enum task_kind what)
{
    return agents[A].n_work[what] + agents[B].n_work[what] + agents[C].n_work[what];
}

static void begin(const char *resource_kind)
{
    kind = resource_kind;
    memset(agents, 0, sizeof agents);
    for (int agent = A; agent < AGENTS; agent++) {
        agents[agent].availability = (struct wire_availability){.renew_ms = RENEW_MS, .weight = 1};
        agents[agent].address = strcmp(kind, "service") != 0 ? addresses[agent] : NULL;
    }
    k = kit_bare(NULL);
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
    pull_all();
    pass(3000);
    forget_work();
}

FIXTURE(set_up)
{
    begin("mariadb");
}

FIXTURE(tear_down)
{
    kit_free(k);
}

static uint32_t ask_commit(uint64_t sequence, enum branch_kind branch_kind, int holder)
{
    const struct branch_ref branch = {.number = 1,
                                      .kind = (uint8_t)branch_kind,
                                      .resource = "bank",
                                      .agent = holder != NOBODY ? addresses[holder] : NULL};
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide = (struct wire_decide){.id = kit_id(k, sequence),
                                    .verdict = VERDICT_COMMIT,
                                    .wait = WAIT_DECIDED,
                                    .agents_finish = 1,
                                    .n_branches = 1,
                                    .branches = &branch};
    return kit_ask(k, &m);
}

static void commit_direct(uint64_t n)
{
    for (uint64_t i = 1; i <= n; i++) {
        (void)ask_commit(i, BRANCH_DIRECT, NOBODY);
        turn();
    }
}

static void commit_remote(uint64_t sequence, int holder)
{
    (void)ask_commit(sequence, BRANCH_REMOTE, holder);
    turn();
    assert_int_equal(got_it[sequence], holder);
    got_it[sequence] = NOBODY;
    report(holder, sequence, REPORT_PREPARED);
}

/* Statements */

static uint32_t ask_locate(void)
{
    return kit_ask(k, &(struct wire_message){.type = WIRE_LOCATE, .locate = {.resource = "bank"}});
}

/* `expected` has each listed agent's letter and weight, in order. */
static void expect_located(const char *expected)
{
    struct wire_message m;
    char listed[2 * AGENTS + 1] = "";

    assert_true(kit_answer(k, ask_locate(), &m));
    assert_int_equal(m.type, WIRE_LOCATED);
    assert_in_range(m.located.n_agents, 1, AGENTS);
    for (size_t i = 0; i < m.located.n_agents; i++) {
        const struct wire_located_agent *a = &m.located.agents[i];

        listed[2 * i] = (char)('A' + a->address[strlen(a->address) - 1] - '1');
        listed[2 * i + 1] = (char)('0' + a->weight);
    }
    assert_string_equal(listed, expected);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_clients_learn_the_weights_of_serving_agents)
{
    agents[B].availability.weight = 3;
    pull_all();
    expect_located("A1B3C1");
    agents[A].is_down = true;
    agents[C].availability.stopping = 1;
    pull_all();
    expect_located("B3C0A0");
    agents[B].is_silent = true;
    pass(SILENT_MS);
    expect_located("C1B0A0");
    agents[C].is_silent = true;
    pass(11000);
    expect_located("A1");
}

/* A client trusts one key for an address, and that must not be the dead agent's. */
TEST(test_a_replaced_agent_is_not_listed)
{
    agents[A].is_silent = true;
    agents[C].address = addresses[A];
    pass(SILENT_MS);
    expect_located("B1A1");
}

TEST(test_a_service_gets_no_statements_at_a_second_process)
{
    tear_down(state);
    begin("service");
    agents[A].address = addresses[A];
    agents[B].address = addresses[B];
    pull_all();
    expect_located("A1");
    agents[A].is_silent = true;
    pass(11000);
    expect_located("B1");
}

TEST(test_weight_0_takes_no_statements_but_recovers)
{
    for (int agent = A; agent < AGENTS; agent++)
        agents[agent].availability.weight = 0;
    pull_all();
    assert_non_null(strstr(kit_expect_error(k, ask_locate(), TX_ENOTFOUND).text, "raise the weight"));
    commit_direct(30);
    assert_int_equal(work_of_all(TASK_COMMIT), 30);
}

TEST(test_a_stalled_leader_blames_no_agent)
{
    k->now += 1500;
    leader_tick(k->d, k->now, KIT_WALL + k->now);
    pull(C, NULL);
    expect_located("A1B1C1");
}

static void ignore_answer(void *arg, const char *json)
{
    (void)arg;
    (void)json;
}

TEST(test_an_inspection_moves_on)
{
    const struct leader_inspection q = {.question = {.kind = QUESTION_DIAGNOSE, .resource = "bank"}};

    assert_int_equal(leader_inspect(k->d, k->now, &q, ignore_answer, NULL, NULL), 0);
    turn();
    assert_int_equal(agents[A].n_work[TASK_INSPECT], 1);
    agents[A].is_down = true;
    pass(2 * RENEW_MS);
    assert_int_equal(agents[B].n_work[TASK_INSPECT], 1);
}

/* Held branches */

TEST(test_the_holder_votes_and_commits)
{
    agents[B].availability.stopping = 1;
    agents[C].availability.weight = 0;
    pull_all();
    for (int i = 1; i <= 30; i++) {
        commit_remote((uint64_t)i, i % AGENTS);
        assert_int_equal(got_it[i], i % AGENTS);
    }
}

TEST(test_another_agent_commits_for_a_silent_holder)
{
    commit_remote(1, C);
    agents[C].is_silent = true;
    pass(SILENT_MS + RENEW_MS);
    assert_in_range(got_it[1], A, B);
}

TEST(test_a_dead_holder_aborts_the_transaction)
{
    const struct decision *decision;

    agents[C].is_silent = true;
    (void)ask_commit(1, BRANCH_REMOTE, C);
    pass(2000);
    assert_int_equal(got_it[1], C);
    pass(2000);
    assert_int_equal(got_it[1], A);
    report(A, 1, REPORT_REFUSED);
    decision = ledger_decision(leader_ledger(k->d), k->session, 1);
    assert_int_equal(decision->verdict, VERDICT_ABORT);
    assert_non_null(strstr(decision->reason, "its agent at tcp://127.0.0.1:7503 did not vote"));
}

TEST(test_a_new_leader_learns_the_holder)
{
    commit_remote(1, C);
    commit_remote(2, C);
    kit_fail_over(k);
    forget_work();
    (void)ask_commit(1, BRANCH_REMOTE, C);
    pull(A, NULL);
    turn();
    assert_int_equal(got_it[1], NOBODY);
    assert_int_equal(got_it[2], A);
    report(C, 2, REPORT_PREPARED);
    assert_int_equal(got_it[1], C);
    assert_int_equal(got_it[2], C);
}

TEST(test_an_unknown_holder_gets_its_turn)
{
    commit_remote(1, C);
    kit_fail_over(k);
    forget_work();
    pull_all();
    pass(3000);
    for (int agent = A; agent < AGENTS; agent++)
        assert_int_not_equal(agents[agent].n_work[TASK_COMMIT], 0);
}

/* The leader does not know which process of a service holds a branch, so it must not spread the work. */
TEST(test_a_service_keeps_its_oldest_process)
{
    tear_down(state);
    begin("service");
    agents[A].is_silent = true;
    pass(SILENT_MS);
    for (uint64_t i = 1; i <= 20; i++) {
        (void)ask_commit(i, BRANCH_REMOTE, NOBODY);
        turn();
    }
    agents[A].is_silent = false;
    for (uint64_t i = 1; i <= 20; i++)
        report(A, i, REPORT_PREPARED);
    assert_int_equal(agents[A].n_work[TASK_PREPARE], 20);
    assert_int_equal(agents[A].n_work[TASK_COMMIT], 20);
}

/* Work that any agent can do */

TEST(test_work_goes_by_weight)
{
    agents[B].availability.weight = 2;
    agents[C].availability.weight = 3;
    pull_all();
    commit_direct(900);
    assert_in_range(agents[A].n_work[TASK_COMMIT], 120, 180);
    assert_in_range(agents[B].n_work[TASK_COMMIT], 260, 340);
    assert_in_range(agents[C].n_work[TASK_COMMIT], 400, 500);
}

TEST(test_only_the_share_of_a_lost_agent_moves)
{
    static int before[SEQUENCES];

    commit_direct(300);
    memcpy(before, got_it, sizeof before);
    kit_fail_over(k);
    forget_work();
    pull(C, NULL); /* in another order, and without B */
    pull(A, NULL);
    turn();
    for (size_t i = 1; i <= 300; i++) {
        assert_int_not_equal(got_it[i], NOBODY);
        if (before[i] != B)
            assert_int_equal(got_it[i], before[i]);
    }
}

/* A reports nothing, and is soon at its limit. Then it falls silent. */
TEST(test_a_frozen_agent_holds_up_no_other)
{
    size_t finished = 0;

    commit_direct(SEQUENCES - 1);
    agents[A].is_silent = true;
    for (int round = 0; round < 12; round++) {
        for (size_t i = 1; i < SEQUENCES; i++) {
            if (got_it[i] <= A)
                continue;
            report(got_it[i], i, REPORT_COMMITTED);
            got_it[i] = NOBODY;
            finished++;
        }
        if (round == 1)
            assert_in_range(finished, 1900, 2100);
        pass(RENEW_MS);
    }
    assert_int_equal(finished, SEQUENCES - 1);
}

/* Checks of the server */

static void answer_check(int agent)
{
    assert_int_not_equal(agents[agent].n_work[TASK_INSPECT], 0);
    assert_int_equal(agents[agent].n_work[TASK_INSPECT], work_of_all(TASK_INSPECT));
    forget_work();
    pull(agent,
         &(struct wire_report){
             .kind = REPORT_ANSWER, .id = agents[agent].inspection, .resource = "bank", .text = POSITION});
    turn();
    pass(RENEW_MS);
}

static bool has_record(uint64_t sequence)
{
    return ledger_decision(leader_ledger(k->d), k->session, sequence) != NULL;
}

static void commit_and_acknowledge(uint64_t sequence, int holder)
{
    commit_remote(sequence, holder);
    report(holder, sequence, REPORT_COMMITTED);
    (void)kit_beat(k, WIRE_HEARTBEAT, &(struct range){sequence, sequence}, NULL);
    pass(RENEW_MS);
}

/* Leaves transaction 1 committed and forgotten, and the server of A checked. */
FIXTURE(set_up_checks)
{
    set_up(state);
    for (int agent = A; agent < AGENTS; agent++)
        agents[agent].checks_lineage = true;
    pull_all();
    commit_and_acknowledge(1, A);
    answer_check(A);
    assert_false(has_record(1));
}

TEST(test_the_end_waits_for_the_server_that_committed, .set_up = set_up_checks)
{
    commit_and_acknowledge(2, B);
    commit_and_acknowledge(3, C);
    assert_true(has_record(2));
    answer_check(B);
    assert_false(has_record(2));
    assert_true(has_record(3));
    answer_check(C);
    assert_false(has_record(3));
}

TEST(test_only_the_checked_agent_rolls_back_a_forgotten_branch, .set_up = set_up_checks)
{
    for (int scan = 0; scan < 5; scan++) {
        report(B, 1, REPORT_FOUND);
        pass(RENEW_MS);
        answer_check(A);
        assert_int_equal(got_it[1], A);
        pass(SILENT_MS);
        assert_int_equal(work_of_all(TASK_ROLLBACK), 1);
    }
    agents[A].is_silent = true;
    forget_work();
    pass(SILENT_MS);
    report(B, 1, REPORT_FOUND);
    pass(RENEW_MS);
    assert_int_equal(work_of_all(TASK_ROLLBACK), 0);
    answer_check(B);
    assert_int_equal(got_it[1], B);
}

TEST(test_an_agent_that_is_down_causes_no_checks, .set_up = set_up_checks)
{
    agents[B].is_down = true;
    pass(3000);
    assert_int_equal(work_of_all(TASK_INSPECT), 0);
}
