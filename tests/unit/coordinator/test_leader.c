/* test_leader: what the leader does, request by request: sessions, decisions, votes, phase two, ends. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

/* Direct branches */

TEST(test_direct_commit)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_direct);
    const struct decision *decision;
    const struct range one = {1, 1};
    uint32_t beat;

    kit_expect_silence(k, ask); /* no answer before the decision is logged */
    kit_flush(k);
    assert_int_equal(k->n_entries, 1);
    kit_expect_silence(k, ask);
    kit_apply(k);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).completed, 1);
    decision = ledger_decision(leader_ledger(k->d), k->session, 1);
    assert_non_null(decision);
    assert_int_equal(decision->n_branches, 2);
    assert_string_equal(decision->branches[0].evidence, "pa");
    beat = kit_beat(k, WIRE_HEARTBEAT, &one, &one);
    kit_expect_silence(k, beat);
    kit_pass(k, 200);
    assert_int_equal(kit_answers(k, beat), 1);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_expect_outcome(k, 1, TX_OUTCOME_FORGOTTEN);
    kit_free(k);
}

/* Duplicate requests get the same verdict, and the transaction is decided only once. */
TEST(test_duplicates)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t a, b, c, late;
    const struct range one = {1, 1};
    struct leader_counters n;

    a = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    b = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_flush(k);
    c = kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_expect_decided(k, a, VERDICT_COMMIT);
    kit_expect_decided(k, b, VERDICT_COMMIT);
    kit_expect_decided(k, c, VERDICT_COMMIT);
    late = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_direct);
    kit_expect_decided(k, late, VERDICT_COMMIT);
    leader_count(k->d, &n);
    assert_int_equal(n.committed, 1);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, &one);
    kit_pass(k, 200);
    late = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_direct);
    kit_turn(k);
    kit_expect_error(k, late, TX_ENOTFOUND);
    leader_count(k->d, &n);
    assert_int_equal(n.committed, 1);
    assert_int_equal(n.in_flight, 0);
    assert_int_equal(n.answers, n.requests);
    assert_int_equal(n.agent_requests, 1); /* the PULL with which the kit introduced the agent */
    kit_free(k);
}

/* The client goes silent, so an agent commits its branches after the grace period. */
TEST(test_direct_by_agent_after_grace)
{
    struct leader_kit *k = kit_new(NULL);
    struct leader_counters n;
    uint32_t pull;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 950);
    kit_expect_silence(k, pull);
    leader_count(k->d, &n);
    assert_int_equal(n.agent_requests, 2); /* includes the kit's first PULL */
    assert_int_equal(n.agent_answers, 1);  /* only the kit's PULL was answered */
    assert_int_equal(n.answers, n.requests - 1);
    kit_pass(k, 100);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 1100);
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 1)->evidence, "pa");
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    (void)kit_report(k, 1, 2, REPORT_COMMITTED);
    kit_pass(k, 200);
    assert_true(ledger_decision(leader_ledger(k->d), k->session, 1)->ended);
    kit_free(k);
}

static uint32_t decide_logged(struct leader_kit *k, uint64_t sequence, enum verdict verdict)
{
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide = (struct wire_decide){.id = kit_id(k, sequence),
                                    .verdict = (uint8_t)verdict,
                                    .wait = WAIT_COMPLETED,
                                    .agents_finish = 1,
                                    .n_branches = 2,
                                    .branches = kit_direct};
    return kit_ask(k, &m);
}

TEST(test_agents_finish)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0), ask = decide_logged(k, 1, VERDICT_ABORT), again;

    kit_turn(k);
    kit_expect_silence(k, ask);
    kit_expect_work(k, pull, TASK_ROLLBACK, 1);
    kit_expect_work(k, pull, TASK_ROLLBACK, 2);
    (void)kit_report(k, 1, 1, REPORT_ROLLED_BACK);
    kit_expect_silence(k, ask);
    again = kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    assert_int_equal(kit_expect_decided(k, again, VERDICT_ABORT).completed, 0);
    (void)kit_report(k, 1, 2, REPORT_ROLLED_BACK);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_ABORT).completed, 1);
    kit_free(k);
}

/* Remote branches */

TEST(test_remote_commit)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0);
    uint32_t decided = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    uint32_t completed = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_remote);

    kit_turn(k);
    kit_expect_work(k, pull, TASK_PREPARE, 1);
    kit_expect_work(k, pull, TASK_PREPARE, 2);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_turn(k);
    kit_expect_silence(k, decided);
    pull = kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    assert_int_equal(kit_expect_decided(k, decided, VERDICT_COMMIT).completed, 0);
    kit_expect_silence(k, completed);
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 1)->evidence, "proof");
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED); /* a duplicate report */
    kit_expect_silence(k, completed);
    (void)kit_report(k, 1, 2, REPORT_COMMITTED);
    assert_int_equal(kit_expect_decided(k, completed, VERDICT_COMMIT).completed, 1);
    kit_pass(k, 200);
    assert_true(ledger_decision(leader_ledger(k->d), k->session, 1)->ended);
    kit_free(k);
}

TEST(test_early_votes_are_not_asked_for)
{
    static const struct branch_ref voted[] = {
        {1, BRANCH_REMOTE, "bank_a", "statements=1", NULL, "xid=7", .rank = RANK_WRITER},
        {2, BRANCH_REMOTE, "bank_b", "statements=1", NULL, "xid=8", .rank = RANK_WRITER}};
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0), ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, voted);

    kit_turn(k);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).completed, 0);
    assert_null(kit_work(k, pull, TASK_PREPARE, 1));
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 1)->evidence, "xid=7");
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 2)->evidence, "xid=8");
    kit_free(k);
}

TEST(test_an_early_vote_counts_only_for_its_branch)
{
    static const struct branch_ref half[] = {
        {1, BRANCH_REMOTE, "bank_a", "statements=1", NULL, "xid=7", .rank = RANK_WRITER},
        {2, BRANCH_REMOTE, "bank_b", "statements=1", NULL, NULL, .rank = RANK_WRITER}};
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0), ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, half);

    kit_turn(k);
    kit_expect_silence(k, ask);
    assert_null(kit_work(k, pull, TASK_PREPARE, 1));
    assert_string_equal(kit_work(k, pull, TASK_PREPARE, 2)->evidence, "statements=1");
    pull = kit_report(k, 1, 2, REPORT_REFUSED);
    kit_turn(k);
    (void)kit_expect_decided(k, ask, VERDICT_ABORT);
    assert_string_equal(kit_work(k, pull, TASK_ROLLBACK, 1)->evidence, "xid=7");
    kit_free(k);
}

TEST(test_vote_no)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote), pull;

    kit_turn(k);
    pull = kit_report(k, 1, 2, REPORT_REFUSED);
    kit_turn(k);
    assert_string_equal(kit_expect_decided(k, ask, VERDICT_ABORT).reason,
                        "branch 2 on bank_b voted no: disk full");
    assert_null(kit_work(k, pull, TASK_ROLLBACK, 2)); /* branch 2 has already rolled back */
    kit_pass(k, 1100);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 1100);
    kit_expect_work(k, pull, TASK_ROLLBACK, 1);
    (void)kit_report(k, 1, 1, REPORT_PREPARED); /* a late vote */
    (void)kit_report(k, 1, 1, REPORT_ROLLED_BACK);
    kit_pass(k, 200);
    assert_true(ledger_decision(leader_ledger(k->d), k->session, 1)->ended);
    kit_free(k);
}

TEST(test_no_vote)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);

    kit_turn(k);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    for (int i = 0; i < 11; i++) {
        (void)kit_pull(k, NULL, 0);
        kit_pass(k, 1000);
    }
    assert_string_equal(kit_expect_decided(k, ask, VERDICT_ABORT).reason,
                        "resource bank_b did not vote within 10000 ms");
    kit_free(k);
}

TEST(test_read_only_votes)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_remote);

    kit_turn(k);
    (void)kit_report(k, 1, 1, REPORT_READ_ONLY);
    (void)kit_report(k, 1, 2, REPORT_READ_ONLY);
    kit_turn(k);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).completed, 1);
    assert_int_equal(ledger_decision(leader_ledger(k->d), k->session, 1)->n_branches, 0);
    kit_free(k);
}

TEST(test_mixed_commit)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0), ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_mixed);
    const struct range one = {1, 1};

    kit_turn(k);
    assert_null(kit_work(k, pull, TASK_PREPARE, 1));
    kit_expect_work(k, pull, TASK_PREPARE, 2);
    pull = kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    assert_null(kit_work(k, pull, TASK_COMMIT, 1));
    (void)kit_report(k, 1, 2, REPORT_COMMITTED);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).completed, 1); /* the client commits branch 1 */
    (void)kit_beat(k, WIRE_HEARTBEAT, NULL, &one);
    kit_pass(k, 200);
    assert_true(ledger_decision(leader_ledger(k->d), k->session, 1)->ended);
    kit_free(k);
}

/* Messages can be lost, so the leader resends work that gets no report. A dead agent's work goes to another
 * agent. */
TEST(test_work_again)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0);

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_PREPARE, 1);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 500);
    kit_expect_silence(k, pull);
    kit_pass(k, 550);
    kit_expect_work(k, pull, TASK_PREPARE, 1);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    pull = kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_COMMIT, 1);
    kit_pass(k, 1300); /* the agent hangs */
    pull = kit_pull_as(k, "agent-b", 2, true, NULL, 0);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_COMMIT, 1);
    kit_free(k);
}

/* The leader answers the same PULL again when there is new work, but stops if the agent stays silent. */
TEST(test_a_pull_stays_open)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0);
    size_t n;

    for (uint64_t sequence = 1; sequence <= 3; sequence++) {
        (void)kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
        kit_turn(k);
        assert_int_equal(kit_answers(k, pull), sequence);
        assert_int_equal(kit_work(k, pull, TASK_PREPARE, 1)->id.sequence, sequence);
    }
    kit_pass(k, 3600);
    n = kit_answers(k, pull);
    kit_pass(k, 3000);
    assert_int_equal(kit_answers(k, pull), n);
    pull = kit_pull(k, NULL, 0);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_PREPARE, 1);
    kit_free(k);
}

/* Statements went to the first agent of the resource, so nobody else can prepare. */
TEST(test_prepare_goes_to_the_first_agent)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t second = kit_pull_as(k, "agent-b", 2, true, NULL, 0), first;

    kit_pass(k, 3600); /* the first agent's PULL expires */
    second = kit_pull_as(k, "agent-b", 2, false, NULL, 0);
    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_pass(k, 1200);
    assert_null(kit_work(k, second, TASK_PREPARE, 1));
    first = kit_pull(k, NULL, 0);
    kit_turn(k);
    kit_expect_work(k, first, TASK_PREPARE, 1);
    kit_pass(k, 1300); /* the work is lost and due for a resend */
    second = kit_pull_as(k, "agent-b", 2, false, NULL, 0);
    kit_pass(k, 1050);
    assert_null(kit_work(k, second, TASK_PREPARE, 1));
    kit_free(k);
}

static void expect_refused(struct leader_kit *k, uint32_t pull)
{
    struct wire_message m;

    kit_turn(k);
    assert_true(kit_answer(k, pull, &m));
    assert_int_equal(m.type, WIRE_ERROR);
    assert_int_equal(m.error.code, TX_EREFUSED);
    assert_non_null(strstr(m.error.text, "used by two agents"));
}

/* Checks that the leader accepted the PULL: it is either still open or was answered with WORK. */
static void expect_taken(struct leader_kit *k, uint32_t pull)
{
    struct wire_message m;

    kit_turn(k);
    if (kit_answer(k, pull, &m))
        assert_int_equal(m.type, WIRE_WORK);
}

/* A new instance of an agent takes over the name at once. If the old one keeps pulling, it gets no work, and
 * the leader reports a name clash. */
TEST(test_two_agents_of_one_name)
{
    struct leader_kit *k = kit_new(NULL);
    struct leader_name_clash n;

    expect_taken(k, kit_pull_as(k, "agent-a", 2, true, NULL, 0));
    expect_refused(k, kit_pull_as(k, "agent-a", 1, false, NULL, 0));
    assert_null(leader_clashing_name(k->d, k->now)); /* the PULL may just have been delayed */
    assert_false(leader_take_name_clash(k->d, &n));
    kit_pass(k, 2500);
    expect_taken(k, kit_pull_as(k, "agent-a", 2, false, NULL, 0));
    expect_refused(k, kit_pull_as(k, "agent-a", 1, false, NULL, 0));
    assert_string_equal(leader_clashing_name(k->d, k->now), "agent-a");
    assert_true(leader_take_name_clash(k->d, &n));
    assert_string_equal(n.name, "agent-a");
    assert_false(leader_take_name_clash(k->d, &n));
    expect_taken(k, kit_pull_as(k, "agent-a", 3, true, NULL, 0)); /* the newer agent restarts */
    expect_refused(k, kit_pull_as(k, "agent-a", 1, false, NULL, 0));
    kit_pass(k, 10050); /* the newer agent stops for good */
    expect_taken(k, kit_pull_as(k, "agent-a", 1, true, NULL, 0));
    kit_pass(k, 61000);
    assert_null(leader_clashing_name(k->d, k->now));
    kit_free(k);
}

static int refuse_remote(struct leader_kit *k, uint64_t sequence, const char *resource)
{
    const struct branch_ref branches[] = {{.number = 1, .resource = "bank_a"},
                                          {.number = 2, .resource = resource, .kind = BRANCH_REMOTE}};
    uint32_t ask = kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, branches);

    kit_turn(k);
    return kit_expect_decided(k, ask, VERDICT_ABORT).cause.reason;
}

TEST(test_an_unknown_resource_is_temporary_only_while_an_agent_starts)
{
    const struct wire_resource shop = {.name = "shop", .kind = "service", .up = 1};
    struct wire_message m = {.type = WIRE_PULL};
    struct leader_kit *k = kit_new(NULL);

    (void)kit_pull_as(k, "shop", 2, false, NULL, 0);
    assert_int_equal(refuse_remote(k, 1, "shop"), WIRE_REASON_UNAVAILABLE);
    m.pull = (struct wire_pull){
        .instance = 2, .number = ++k->pulled, .name = "shop", .n_resources = 1, .resources = &shop};
    (void)kit_ask(k, &m);
    assert_int_equal(refuse_remote(k, 2, "shop"), WIRE_REASON_UNAVAILABLE);
    assert_int_equal(refuse_remote(k, 3, "shpo"), WIRE_REASON_REFUSED);
    kit_free(k);
}

TEST(test_unknown_resource)
{
    static const struct branch_ref branches[] = {{.number = 1, .resource = "bank_a"},
                                                 {.number = 2, .resource = "bnak_b"}};
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, branches);
    const struct decision *decision;

    kit_expect_silence(k, ask); /* ABORT is logged first, so that a late duplicate cannot commit */
    kit_turn(k);
    assert_string_equal(kit_expect_decided(k, ask, VERDICT_ABORT).reason,
                        "no resource bnak_b: txadmin resource add bnak_b KIND SETTINGS, or start its agent, or "
                        "correct the name");
    decision = ledger_decision(leader_ledger(k->d), k->session, 1);
    assert_int_equal(decision->n_branches, 1);
    assert_int_equal(decision->origin, ORIGIN_COORDINATOR);
    kit_free(k);
}

TEST(test_no_living_agent)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask;

    kit_pass(k, 11000);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_turn(k);
    assert_string_equal(kit_expect_decided(k, ask, VERDICT_ABORT).reason,
                        "no running agent serves resource bank_a");
    kit_free(k);
}

/* Heuristic outcomes */

TEST(test_hazard)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_COMPLETED, kit_remote);
    const struct range one = {1, 1};

    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    (void)kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    (void)kit_report(k, 1, 2, REPORT_HAZARD);
    kit_expect_silence(k, ask); /* no answer before the hazard is logged */
    kit_turn(k);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).heuristic, HEURISTIC_HAZARD);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, NULL);
    kit_pass(k, 300);
    /* The record stays until an operator forgets it. */
    assert_non_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_free(k);
}

TEST(test_finished_against_the_decision)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = decide_logged(k, 1, VERDICT_COMMIT);

    kit_turn(k);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    (void)kit_report(k, 1, 2, REPORT_HEURISTIC_ROLLBACK);
    kit_turn(k);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).heuristic, HEURISTIC_ROLLBACK);
    kit_free(k);
}

/* The leader ignores a heuristic outcome of an undecided transaction, but records one after a presumed
 * abort. */
TEST(test_heuristic_without_a_record)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask;

    (void)kit_report(k, 1, 1, REPORT_HEURISTIC_COMMIT);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    assert_int_equal(kit_expect_decided(k, ask, VERDICT_COMMIT).heuristic, HEURISTIC_NONE);
    kit_pass(k, 31000);
    (void)kit_report(k, 2, 1, REPORT_HEURISTIC_COMMIT);
    kit_turn(k);
    assert_int_equal(ledger_decision(leader_ledger(k->d), k->session, 2)->heuristic, HEURISTIC_COMMIT);
    kit_free(k);
}

/* An agent reports a prepared branch, but the transaction is committed, acknowledged and dropped before the
 * leader answers with a rollback. The commit that the agent then sees is not a heuristic outcome. */
TEST(test_committed_and_forgotten)
{
    struct leader_kit *k = kit_new(NULL);
    const struct range one = {1, 1};

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, &one);
    kit_pass(k, 300);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    (void)kit_report(k, 1, 1, REPORT_HEURISTIC_COMMIT);
    kit_turn(k);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_free(k);
}

static void on_forgotten(void *arg, int rc, enum verdict stands)
{
    *(int *)arg = rc;
    assert_int_equal(stands, VERDICT_COMMIT);
}

static void forget(struct leader_kit *k, uint64_t sequence)
{
    struct txid id = kit_id(k, sequence);
    struct tx_error e;
    int rc = 1;

    assert_int_equal(leader_forget(k->d, k->now, KIT_WALL + k->now, &id, on_forgotten, &rc, &e), TX_OK);
    kit_turn(k);
    assert_int_equal(rc, TX_OK);
}

/* Logging takes so long that the leader resends the work. The logged outcome must still finish the branch,
 * because an operator may forget the outcome and so remove the record that the work is built from. */
TEST(test_a_heuristic_outcome_that_is_logged_slowly)
{
    struct leader_kit *k = kit_new(NULL);
    const struct range one = {1, 1};
    uint32_t pull;

    (void)decide_logged(k, 1, VERDICT_COMMIT);
    kit_turn(k);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    pull = kit_report(k, 1, 2, REPORT_HEURISTIC_ROLLBACK);
    for (uint64_t end = k->now + 1500; k->now < end;) {
        k->now += 50;
        leader_tick(k->d, k->now, KIT_WALL + k->now);
        kit_flush(k);
    }
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    kit_turn(k);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, NULL);
    kit_pass(k, 300);
    assert_true(ledger_decision(leader_ledger(k->d), k->session, 1)->ended);
    forget(k, 1);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 3000);
    assert_null(kit_work(k, pull, TASK_COMMIT, 2));
    kit_free(k);
}
