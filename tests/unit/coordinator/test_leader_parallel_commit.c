/* test_leader_parallel_commit: parallel commit in the leader. The client stages and decides, and the leader's
 * timeouts never abort a staged transaction. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/staged_kit.h"

/* Decisions by the client */

TEST(test_the_way_of_one)
{
    struct leader_kit *k = staged();
    const struct range one = {1, 1};
    struct leader_counters n;
    uint32_t pull, asked;

    kit_expect_outcome(k, 1, TX_OUTCOME_PENDING);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, NULL); /* acknowledged before the final decision */
    kit_pass(k, 300);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    asked = commit(k);
    pull = kit_pull(k, NULL, 0);
    kit_flush(k);
    assert_null(kit_work(k, pull, TASK_COMMIT, 1)); /* phase two waits until COMMIT is logged */
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    expect_record(k, VERDICT_COMMIT, ORIGIN_CLIENT);
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 1)->evidence, "xid=5");
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 2)->evidence, "xid=6");
    finish(k, REPORT_COMMITTED);
    assert_null(record_of(k));
    leader_count(k->d, &n);
    assert_int_equal(n.staged, 1);
    assert_int_equal(n.committed, 1);
    assert_int_equal(n.aborted, 0);
    assert_int_equal(n.recovered, 0);
    kit_free(k);
}

/* A client resends STAGED when the answer is lost. */
TEST(test_staged_twice)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t first = stage(k), second = stage(k), third;
    uint64_t index;

    kit_turn(k);
    kit_expect_decided(k, first, VERDICT_STAGED);
    kit_expect_decided(k, second, VERDICT_STAGED);
    index = record_of(k)->index;
    third = stage(k);
    kit_expect_decided(k, third, VERDICT_STAGED);
    kit_turn(k);
    assert_int_equal(record_of(k)->index, index);
    commit(k);
    kit_turn(k);
    third = stage(k);
    kit_expect_decided(k, third, VERDICT_COMMIT);
    kit_free(k);
}

/* The client asks for COMMIT before STAGED is answered. The record must get the evidence, not the staged
 * session names. */
TEST(test_commit_while_staging)
{
    for (int apart = 0; apart < 2; apart++) {
        struct leader_kit *k = kit_new(NULL);
        uint32_t staging = stage(k), asked;

        if (apart)
            kit_flush(k);
        asked = commit(k);
        kit_turn(k);
        kit_expect_decided(k, asked, VERDICT_COMMIT);
        kit_expect_decided(k, staging, VERDICT_COMMIT);
        expect_record(k, VERDICT_COMMIT, ORIGIN_CLIENT);
        assert_string_equal(record_of(k)->branches[0].evidence, "xid=5");
        kit_free(k);
    }
}

/* A branch has voted no. The client says which ones are prepared. */
TEST(test_abort_by_the_client)
{
    for (int early = 0; early < 2; early++) {
        struct leader_kit *k = early ? kit_new(NULL) : staged();
        uint32_t asked;

        if (early)
            (void)stage(k);
        asked = ask(k, VERDICT_ABORT, &prepared[1], 1);
        kit_turn(k);
        assert_string_equal(kit_expect_decided(k, asked, VERDICT_ABORT).reason,
                            "rolled back by the application");
        expect_record(k, VERDICT_ABORT, ORIGIN_CLIENT);
        assert_int_equal(record_of(k)->n_branches, 1);
        assert_int_equal(record_of(k)->branches[0].number, 2);
        kit_free(k);
    }
}

/* No agent can settle a branch that names no database session. The transaction would stay in flight, and count
 * against the limit, until an operator resolved it. */
TEST(test_what_could_never_be_settled_is_not_staged)
{
    static const struct branch_ref nobody[] = {
        {.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a"},
        {.number = 2, .kind = BRANCH_DIRECT, .resource = "bank_b", .evidence = "x"}};
    struct leader_kit *k = kit_new(NULL);
    uint32_t asked = ask(k, VERDICT_STAGED, nobody, 2);

    kit_turn(k);
    assert_non_null(strstr(kit_expect_error(k, asked, TX_EINVAL).text, "must name its database session"));
    kit_free(k);
}

TEST(test_refused_requests)
{
    static const struct branch_ref remote[] = {{.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a"},
                                               {.number = 2, .kind = BRANCH_REMOTE, .resource = "bank_b"}};
    static const struct branch_ref other[] = {{.number = 3, .kind = BRANCH_DIRECT, .resource = "bank_a"}};
    static const struct branch_ref elsewhere[] = {{.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_b"}};
    static const struct branch_ref twice[] = {{.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a"},
                                              {.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a"}};
    struct leader_kit *k = kit_new(NULL);

    assert_non_null(
        strstr(kit_expect_error(k, ask(k, VERDICT_STAGED, &remote[1], 1), TX_EINVAL).text, "a remote branch"));
    assert_non_null(
        strstr(kit_expect_error(k, ask(k, VERDICT_STAGED, twice, 2), TX_EINVAL).text, "the same number"));
    assert_non_null(
        strstr(kit_expect_error(k, ask(k, VERDICT_STAGED, NULL, 0), TX_EINVAL).text, "without branches"));
    (void)stage(k);
    kit_turn(k);
    kit_expect_error(k, ask(k, VERDICT_COMMIT, remote, 2), TX_EINVAL);
    assert_non_null(strstr(kit_expect_error(k, ask(k, VERDICT_COMMIT, other, 1), TX_EINVAL).text,
                           "branch 3 on bank_a was not staged"));
    kit_expect_error(k, ask(k, VERDICT_ABORT, elsewhere, 1), TX_EINVAL);
    assert_non_null(strstr(kit_expect_error(k, ask(k, VERDICT_COMMIT, twice, 2), TX_EINVAL).text,
                           "branch 1 is named twice"));
    kit_turn(k);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    kit_free(k);
}

TEST(test_no_such_resource)
{
    static const struct branch_ref unknown[] = {
        {.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a", .evidence = "pid=1 start=2"},
        {.number = 2, .kind = BRANCH_DIRECT, .resource = "bnak", .evidence = "pid=3 start=4"}};
    struct leader_kit *k = kit_new(NULL);
    uint32_t asked = ask(k, VERDICT_STAGED, unknown, 2);

    kit_turn(k);
    assert_non_null(strstr(kit_expect_decided(k, asked, VERDICT_ABORT).reason, "no resource bnak"));
    expect_record(k, VERDICT_ABORT, ORIGIN_COORDINATOR);
    assert_int_equal(record_of(k)->n_branches, 1);
    assert_null(record_of(k)->branches[0].evidence);
    kit_free(k);
}

/* The session's expiry precedes the staged record in the log. */
TEST(test_fenced)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t asked;

    for (int i = 0; i < 620; i++) {
        k->now += 50;
        leader_tick(k->d, k->now, KIT_WALL + k->now);
    }
    asked = stage(k);
    kit_turn(k);
    assert_string_equal(kit_expect_decided(k, asked, VERDICT_ABORT).reason, "session expired");
    assert_null(record_of(k));
    kit_free(k);
}

/* The leader's timeouts and lost proposals */

/* ◆ The leader assumes that the staged record is lost, and proposes ABORT for a branch that has been prepared
 * for too long. By the time the ABORT is applied, the client may have reported a commit. */
TEST(test_its_own_abort_comes_too_late)
{
    struct leader_kit *k = kit_new(NULL);
    struct kit_entry stage_entry, abort_entry;
    uint32_t asked;

    (void)stage(k);
    kit_flush(k);
    stage_entry = k->entries[0];
    k->n_entries = 0;
    leader_proposed(k->d, k->now, stage_entry.proposal_id, false);
    (void)kit_found(k, 1, 1, 90000);
    kit_flush(k);
    assert_int_equal(k->n_entries, 1);
    abort_entry = k->entries[0];
    k->n_entries = 0;
    asked = commit(k);
    assert_int_equal(leader_apply(k->d, k->now, ++k->index, stage_entry.data, stage_entry.len, NULL), 0);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    assert_int_equal(leader_apply(k->d, k->now, ++k->index, abort_entry.data, abort_entry.len, NULL), 0);
    leader_proposed(k->d, k->now, abort_entry.proposal_id, true);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    kit_expect_error(k, asked, TX_EUNKNOWN); /* the client must retry */
    free(stage_entry.data);
    free(abort_entry.data);
    asked = commit(k);
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    kit_free(k);
}

/* ◆ The leader never aborts a staged transaction because of a branch's age. */
TEST(test_old_branches)
{
    struct leader_kit *k = staged();

    (void)kit_found(k, 1, 1, 90000);
    kit_pass(k, 1000);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    kit_free(k);
}

/* If the result of proposing the decision is unknown, the leader still tracks the transaction as staged, even
 * if the client never retries. */
TEST(test_a_lost_decision)
{
    for (int late = 0; late < 2; late++) {
        struct leader_kit *k = staged();
        uint32_t asked = commit(k);
        struct kit_entry e;

        kit_flush(k);
        e = k->entries[0];
        k->n_entries = 0;
        leader_proposed(k->d, k->now, e.proposal_id, false);
        kit_expect_error(k, asked, TX_EUNKNOWN);
        if (late) { /* the proposal was logged after all */
            assert_int_equal(leader_apply(k->d, k->now, ++k->index, e.data, e.len, NULL), 0);
            expect_record(k, VERDICT_COMMIT, ORIGIN_CLIENT);
        } else {
            (void)kit_found(k, 1, 1, 10);
            (void)kit_found(k, 1, 2, 10);
            kit_turn(k);
            expect_record(k, VERDICT_COMMIT, ORIGIN_INSPECTION);
        }
        free(e.data);
        finish(k, REPORT_COMMITTED);
        kit_free(k);
    }
}

/* If it is unknown whether the staged record was logged, the client's retry is answered through the log. */
TEST(test_a_lost_stage)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t asked = stage(k);

    kit_flush(k);
    leader_proposed(k->d, k->now, k->entries[0].proposal_id, false);
    kit_expect_error(k, asked, TX_EUNKNOWN);
    kit_drop_entries(k);
    asked = stage(k);
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_STAGED);
    kit_free(k);
}
