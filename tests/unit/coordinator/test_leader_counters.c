/* test_leader_counters: the causes of decisions, and the buckets of a histogram. */
#include "libtx/shared/util/histogram.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

TEST(test_each_abort_has_its_cause)
{
    static const struct branch_ref unknown[] = {{.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a"},
                                                {.number = 2, .kind = BRANCH_DIRECT, .resource = "nowhere"}};
    struct leader_kit *k = kit_new(&(struct leader_options){.vote_timeout_ms = 200});
    struct leader_counters n;

    kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, unknown);
    kit_decide(k, 3, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_decide(k, 4, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    kit_report(k, 4, 1, REPORT_REFUSED);
    kit_found(k, 5, 1, 100000);
    kit_pass(k, 500);
    leader_count(k->d, &n);
    for (int cause = 0; cause < DECISION_CAUSES; cause++) {
        assert_int_equal(n.led.aborts[cause], cause != CAUSE_OPERATOR);
        assert_int_equal(n.led.commits[cause], 0);
    }
    kit_free(k);
}

TEST(test_a_heuristic_outcome_counts_once)
{
    struct leader_kit *k = kit_new(NULL);
    struct leader_counters n;

    for (int i = 0; i < 2; i++) {
        kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
        kit_turn(k);
        kit_report(k, 1, 1, REPORT_HEURISTIC_ROLLBACK);
        kit_turn(k);
    }
    leader_count(k->d, &n);
    assert_int_equal(n.led.commits[CAUSE_APPLICATION], 1);
    assert_int_equal(n.led.heuristic, 1);
    kit_free(k);
}

TEST(test_a_bucket_includes_its_bound)
{
    struct histogram h = {0};

    histogram_add(&h, 100);
    histogram_add(&h, 101);
    histogram_add(&h, 10000001);
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        assert_int_equal(h.counts[i], i < 2);
    assert_int_equal(h.count, 3);
    assert_int_equal(h.sum_us, 10000202);
}
