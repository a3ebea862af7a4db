/* Tests which reports of clients and agents make a branch finished, and which make it a hazard. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

static struct leader_kit *k;

static void decide(enum verdict verdict, const struct branch_ref *branches)
{
    (void)kit_decide(k, 1, verdict, WAIT_DECIDED, branches);
    kit_turn(k);
}

static void report_by_client(uint16_t branch)
{
    const struct finished_branch finished = {.sequence = 1, .number = branch};
    struct wire_message m = {.type = WIRE_HEARTBEAT};

    m.heartbeat = (struct wire_heartbeat){
        .session = k->session, .nonce = k->nonce, .acks = {.n_finished = 1, .finished = &finished}};
    (void)kit_ask(k, &m);
    kit_turn(k);
}

static void report_unproven(void)
{
    const struct wire_report r = {.kind = REPORT_HAZARD,
                                  .id = kit_id(k, 1),
                                  .branch = 2,
                                  .resource = "bank_b",
                                  .cause.reason = WIRE_REASON_UNPROVEN};

    (void)kit_pull(k, &r, 1);
    kit_turn(k);
}

static bool is_handed_out(enum task_kind kind, uint16_t branch)
{
    uint32_t pull = kit_pull(k, NULL, 0);

    kit_pass(k, 1500);
    return kit_work(k, pull, kind, branch) != NULL;
}

static const struct decision *record(void)
{
    return ledger_decision(leader_ledger(k->d), k->session, 1);
}

FIXTURE(set_up)
{
    k = kit_new(NULL);
}

FIXTURE(tear_down)
{
    kit_free(k);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_agents_get_only_the_branch_that_the_client_has_not_reported)
{
    decide(VERDICT_COMMIT, kit_direct);
    report_by_client(2);
    report_by_client(2);
    assert_false(is_handed_out(TASK_COMMIT, 2));
    assert_true(is_handed_out(TASK_COMMIT, 1));
    assert_false(record()->ended);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    kit_pass(k, 200);
    assert_true(record()->ended);
}

TEST(test_a_client_cannot_report_a_remote_branch)
{
    decide(VERDICT_COMMIT, kit_mixed);
    report_by_client(1); /* before the decision */
    (void)kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    report_by_client(2);
    report_by_client(3);
    assert_true(is_handed_out(TASK_COMMIT, 2));
    assert_true(is_handed_out(TASK_COMMIT, 1));
}

TEST(test_a_clients_commit_does_not_finish_an_abort)
{
    decide(VERDICT_ABORT, kit_direct);
    report_by_client(2);
    assert_true(is_handed_out(TASK_ROLLBACK, 2));
}

TEST(test_an_unproven_commit_is_a_hazard_at_the_second_look)
{
    decide(VERDICT_COMMIT, kit_direct);
    report_unproven();
    report_unproven(); /* a duplicate */
    assert_int_equal(record()->heuristic, HEURISTIC_NONE);
    assert_true(is_handed_out(TASK_COMMIT, 2));
    report_unproven();
    assert_int_equal(record()->heuristic, HEURISTIC_HAZARD);
}

TEST(test_the_clients_report_may_come_before_or_after_the_agents)
{
    decide(VERDICT_COMMIT, kit_direct);
    report_unproven();
    report_by_client(2);
    report_by_client(1);
    kit_pass(k, 1500);
    report_unproven();
    assert_true(record()->ended);
    assert_int_equal(record()->heuristic, HEURISTIC_NONE);
}

TEST(test_no_report_of_the_client_hides_a_loss)
{
    decide(VERDICT_COMMIT, kit_direct);
    (void)kit_report(k, 1, 2, REPORT_HAZARD);
    report_by_client(2);
    kit_pass(k, 200);
    assert_int_equal(record()->heuristic, HEURISTIC_HAZARD);
}
