/* test_leader_causes: the leader states causes as data, so that no client has to read its sentences. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

static void expect_cause_from_new_leader(struct wire_cause cause, const char *sqlstate)
{
    struct leader_kit *k = kit_new(NULL);
    const struct wire_report vote = {.kind = REPORT_REFUSED,
                                     .id = kit_id(k, 1),
                                     .branch = kit_remote[0].number,
                                     .resource = kit_remote[0].resource,
                                     .text = "why",
                                     .cause = cause};
    struct wire_decided decided;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_turn(k);
    (void)kit_pull(k, &vote, 1);
    kit_turn(k);
    kit_fail_over(k);
    decided = kit_expect_decided(k, kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote), VERDICT_ABORT);
    assert_int_equal(decided.cause.reason,
                     cause.reason != WIRE_REASON_UNSTATED ? cause.reason : WIRE_REASON_REFUSED);
    assert_int_equal(decided.cause.number, cause.number);
    assert_string_equal(decided.cause.sqlstate, sqlstate);
    assert_string_equal(decided.resource, vote.resource);
    assert_memory_equal(decided.reason, "branch ", 7);
    kit_free(k);
}

TEST(test_a_new_leader_knows_the_cause_of_an_abort)
{
    expect_cause_from_new_leader((struct wire_cause){WIRE_REASON_REFUSED, "40P01", 0}, "40P01");
    expect_cause_from_new_leader((struct wire_cause){WIRE_REASON_CONFLICT, "", UINT32_MAX}, "");
    expect_cause_from_new_leader((struct wire_cause){WIRE_REASON_UNAVAILABLE, "a \n", 0}, "");
    expect_cause_from_new_leader((struct wire_cause){WIRE_REASON_UNSTATED, "", 0}, "");
}

TEST(test_a_missing_agent_may_return)
{
    const struct wire_message m = {.type = WIRE_LOCATE, .locate = {.resource = "unserved"}};
    struct leader_kit *k = kit_new(NULL);

    assert_int_equal(kit_expect_error(k, kit_ask(k, &m), TX_ENOTFOUND).cause.reason, WIRE_REASON_UNAVAILABLE);
    kit_free(k);
}
