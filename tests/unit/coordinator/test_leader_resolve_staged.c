/* test_leader_resolve_staged: how a staged transaction is decided without its client: from agents' reports, by
 * a new leader, or by an operator. */
#include "coordinator/leader/txn/decision_notes.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/staged_kit.h"

/* Decisions from agents' reports */

/* The client's final COMMIT is lost, and scans find every branch prepared. */
TEST(test_all_are_found)
{
    struct leader_kit *k = staged();
    struct leader_counters n;
    uint32_t pull;

    (void)kit_found(k, 1, 2, 10);
    (void)kit_found(k, 1, 2, 20);
    kit_turn(k);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    pull = kit_found(k, 1, 1, 10);
    kit_turn(k);
    expect_record(k, VERDICT_COMMIT, ORIGIN_INSPECTION);
    assert_true(record_of(k)->agents_finish);
    assert_null(record_of(k)->branches[0].evidence); /* the database session is not kept as evidence */
    kit_expect_work(k, pull, TASK_COMMIT, 1);
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    finish(k, REPORT_COMMITTED);
    leader_count(k->d, &n);
    assert_int_equal(n.recovered, 1);
    kit_free(k);
}

/* A discovered branch counts only if both its number and its resource match the staged record. */
TEST(test_found_elsewhere)
{
    struct leader_kit *k = staged();
    struct wire_report r = {
        .kind = REPORT_FOUND, .id = kit_id(k, 1), .branch = 1, .resource = "bank_b", .age_ms = 10};

    (void)kit_pull(k, &r, 1);
    (void)kit_found(k, 1, 2, 10);
    (void)kit_found(k, 1, 3, 10);
    kit_turn(k);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    kit_free(k);
}

TEST(test_all_are_prepared)
{
    struct leader_kit *k = staged();
    uint32_t pull = doubted(k);

    assert_string_equal(kit_work(k, pull, TASK_RESOLVE_STAGED, 1)->evidence, "pid=1 start=2");
    assert_string_equal(kit_work(k, pull, TASK_RESOLVE_STAGED, 2)->evidence, "pid=3 start=4");
    assert_int_equal(kit_work(k, pull, TASK_RESOLVE_STAGED, 2)->branch_kind, BRANCH_DIRECT);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_turn(k);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    pull = kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    expect_record(k, VERDICT_COMMIT, ORIGIN_INSPECTION);
    assert_string_equal(kit_work(k, pull, TASK_COMMIT, 1)->evidence, "proof");
    finish(k, REPORT_COMMITTED);
    kit_free(k);
}

/* The branch that can never be prepared needs no more work. The other one is rolled back. */
TEST(test_one_never_will_be)
{
    struct leader_kit *k = staged();
    uint32_t pull;
    struct decision_notes notes;

    (void)doubted(k);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    pull = kit_report(k, 1, 2, REPORT_REFUSED);
    kit_turn(k);
    expect_record(k, VERDICT_ABORT, ORIGIN_INSPECTION);
    decision_notes_parse(record_of(k)->reason, &notes);
    assert_string_equal(notes.reason,
                        "branch 2 on bank_b is not prepared, and can no longer be prepared: disk full");
    assert_int_equal(record_of(k)->n_branches, 1);
    kit_expect_work(k, pull, TASK_ROLLBACK, 1);
    (void)kit_report(k, 1, 1, REPORT_ROLLED_BACK);
    kit_pass(k, 300);
    assert_null(record_of(k));
    kit_free(k);
}

/* The leader ignores reports that a staged branch is read-only or finished, since neither shows that it is
 * prepared. */
TEST(test_other_reports)
{
    static const enum report_kind kinds[] = {REPORT_READ_ONLY,          REPORT_COMMITTED,
                                             REPORT_ROLLED_BACK,        REPORT_HEURISTIC_COMMIT,
                                             REPORT_HEURISTIC_ROLLBACK, REPORT_HAZARD};

    for (int over = 0; over < 2; over++) {
        struct leader_kit *k = staged();

        if (over)
            (void)doubted(k);
        for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
            (void)kit_report(k, 1, 1, kinds[i]);
            (void)kit_report(k, 1, 2, kinds[i]);
            kit_turn(k);
        }
        expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
        assert_int_equal(record_of(k)->heuristic, HEURISTIC_NONE);
        kit_free(k);
    }
}

/* Silence does not count as a vote. The leader keeps asking, but only about the branch that has not voted. */
TEST(test_no_answer)
{
    struct leader_kit *k = staged();
    uint32_t pull = 0;

    (void)doubted(k);
    (void)kit_report(k, 1, 2, REPORT_PREPARED);
    for (int i = 0; i < 240; i++) {
        pull = kit_pull(k, NULL, 0);
        kit_pass(k, 500);
    }
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    for (int i = 0; i < 4 && kit_work(k, pull, TASK_RESOLVE_STAGED, 1) == NULL; i++) {
        pull = kit_pull(k, NULL, 0);
        kit_pass(k, 500);
    }
    assert_string_equal(kit_work(k, pull, TASK_RESOLVE_STAGED, 1)->evidence, "pid=1 start=2");
    assert_null(kit_work(k, pull, TASK_RESOLVE_STAGED, 2));
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_turn(k);
    expect_record(k, VERDICT_COMMIT, ORIGIN_INSPECTION);
    kit_free(k);
}

/* While the session is alive, the leader waits for the transaction's timeout before it has the branches
 * resolved. */
TEST(test_staged_for_too_long)
{
    struct leader_kit *k = staged();
    uint32_t pull = 0;

    for (int i = 0; i < 118; i++)
        assert_null(kit_work(k, live(k, 500), TASK_RESOLVE_STAGED, 1));
    for (int i = 0; i < 6 && kit_work(k, pull, TASK_RESOLVE_STAGED, 1) == NULL; i++)
        pull = live(k, 500);
    kit_expect_work(k, pull, TASK_RESOLVE_STAGED, 1);
    kit_expect_work(k, pull, TASK_RESOLVE_STAGED, 2);
    kit_free(k);
}

/* The client comes back while agents are resolving the branches. */
TEST(test_the_client_is_only_late)
{
    struct leader_kit *k = staged();
    uint32_t asked;

    (void)doubted(k);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    asked = stage(k);
    kit_expect_decided(k, asked, VERDICT_STAGED);
    kit_expect_outcome(k, 1, TX_OUTCOME_PENDING);
    asked = commit(k);
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    expect_record(k, VERDICT_COMMIT, ORIGIN_CLIENT);
    assert_string_equal(record_of(k)->branches[1].evidence, "xid=6");
    (void)kit_report(k, 1, 2, REPORT_REFUSED); /* too late to count */
    finish(k, REPORT_COMMITTED);
    kit_free(k);
}

/* The next leader */

TEST(test_a_new_leader)
{
    struct leader_kit *k = staged();
    uint32_t asked;

    kit_fail_over(k);
    kit_agent(k);
    asked = stage(k);
    kit_expect_decided(k, asked, VERDICT_STAGED);
    (void)kit_found(k, 1, 1, 10);
    kit_turn(k);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    asked = commit(k);
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    finish(k, REPORT_COMMITTED);
    kit_free(k);
}

/* If the session has ended, a new leader has all branches resolved at once, even those reported to the old
 * leader. */
TEST(test_a_new_leader_inspects)
{
    struct leader_kit *k = staged();
    uint32_t pull;

    (void)doubted(k);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_fail_over(k);
    pull = kit_pull_as(k, "agent-a", 1, true, NULL, 0);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_RESOLVE_STAGED, 1);
    assert_string_equal(kit_work(k, pull, TASK_RESOLVE_STAGED, 2)->evidence, "pid=3 start=4");
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    (void)kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    expect_record(k, VERDICT_COMMIT, ORIGIN_INSPECTION);
    kit_free(k);
}

/* A new leader may receive the answer to the old leader's request. */
TEST(test_a_new_leader_hears_a_no)
{
    struct leader_kit *k = staged();

    kit_fail_over(k);
    kit_agent(k);
    (void)kit_report(k, 1, 2, REPORT_REFUSED);
    kit_turn(k);
    expect_record(k, VERDICT_ABORT, ORIGIN_INSPECTION);
    kit_free(k);
}

/* The operator's commands and views */

struct outcome {
    int calls, rc;
    enum verdict stands;
};

static void on_done(void *arg, int rc, enum verdict stands)
{
    struct outcome *o = arg;

    *o = (struct outcome){o->calls + 1, rc, stands};
}

static int resolve(struct leader_kit *k, enum verdict verdict, struct outcome *o)
{
    struct txid id = kit_id(k, 1);

    return leader_resolve(k->d, k->now, KIT_WALL + k->now, &id, verdict, on_done, o, NULL);
}

TEST(test_resolve)
{
    static const enum verdict verdicts[] = {VERDICT_COMMIT, VERDICT_ABORT};

    for (size_t i = 0; i < 2; i++) {
        struct leader_kit *k = staged();
        struct outcome o = {0};

        assert_int_equal(resolve(k, VERDICT_ABORT, &o), TX_EREFUSED); /* the client may still decide */
        (void)doubted(k);
        (void)kit_report(k, 1, 1, REPORT_PREPARED);
        assert_int_equal(resolve(k, verdicts[i], &o), TX_OK);
        assert_int_equal(resolve(k, verdicts[i], &o), TX_EREFUSED); /* being decided */
        kit_turn(k);
        assert_int_equal(o.calls, 1);
        assert_int_equal(o.stands, verdicts[i]);
        expect_record(k, verdicts[i], ORIGIN_OPERATOR);
        assert_int_equal(record_of(k)->n_branches, 2);
        assert_string_equal(record_of(k)->branches[0].evidence, "proof");
        assert_null(record_of(k)->branches[1].evidence);            /* a database session is no evidence */
        assert_int_equal(resolve(k, verdicts[i], &o), TX_EREFUSED); /* already decided */
        kit_free(k);
    }
}

/* The backup has the transaction as staged. The lost log may have committed it, and a committed branch looks
 * like one that was never prepared. So the leader resolves nothing, and an operator decides. */
TEST(test_a_restored_group)
{
    struct leader_kit *k = staged();
    struct outcome o = {0};
    uint32_t pull;

    kit_begin_anew(k);
    pull = kit_pull_as(k, "agent-a", 1, true, NULL, 0);
    kit_pass(k, 100);
    assert_null(kit_work(k, pull, TASK_RESOLVE_STAGED, 1));
    pull = kit_found(k, 1, 1, 90000);
    kit_pass(k, 100);
    assert_null(kit_work(k, pull, TASK_RESOLVE_STAGED, 1));
    assert_null(kit_work(k, pull, TASK_ROLLBACK, 1));
    (void)kit_report(k, 1, 2, REPORT_REFUSED);
    kit_expect_error(k, commit(k), TX_ESESSION);
    kit_turn(k);
    expect_record(k, VERDICT_STAGED, ORIGIN_CLIENT);
    assert_int_equal(resolve(k, VERDICT_COMMIT, &o), TX_OK);
    kit_turn(k);
    assert_int_equal(o.stands, VERDICT_COMMIT);
    expect_record(k, VERDICT_COMMIT, ORIGIN_OPERATOR);
    kit_free(k);
}

struct seen {
    char state[32], branches[2][32], next[512];
    enum verdict verdict;
};

static void on_transaction(void *arg, const struct leader_transaction *t)
{
    struct seen *s = arg;

    assert_int_equal(t->n_branches, 2);
    snprintf(s->state, sizeof s->state, "%s", view_txn_state_name(t->state));
    snprintf(s->next, sizeof s->next, "%s", t->next);
    for (size_t i = 0; i < 2; i++)
        snprintf(s->branches[i], sizeof s->branches[i], "%s", view_branch_state_name(t->branches[i].state));
    s->verdict = t->verdict;
}

static void expect_view(struct leader_kit *k, const char *state, const char *branch, const char *next)
{
    struct txid id = kit_id(k, 1);
    struct seen s;

    assert_true(leader_show(k->d, k->now, KIT_WALL + k->now, &id, on_transaction, &s));
    assert_string_equal(s.state, state);
    assert_string_equal(s.branches[0], branch);
    assert_string_equal(s.branches[1], "preparing");
    assert_string_equal(s.next, next);
    assert_int_equal(s.verdict, VERDICT_NONE);
}

TEST(test_views)
{
    struct leader_kit *k = staged();

    kit_pass(k, 2000);
    expect_view(k, "staged", "preparing",
                "waits for the client (session 1, silent for 2 s) to say that every branch is prepared, which "
                "commits it; in 58 s, or at the session's end, agents find out");
    (void)doubted(k);
    expect_view(
        k, "inspecting", "preparing",
        "agent-a ends the session that still works in bank_a's branch and finds out whether it is prepared; "
        "the transaction commits if all branches are");
    (void)kit_report(k, 1, 1, REPORT_STUCK);
    expect_view(k, "inspecting", "preparing",
                "agent-a tries again to find out whether bank_a's branch is prepared: disk full");
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_pass(k, 11000);
    expect_view(
        k, "inspecting", "prepared",
        "waits for an agent of bank_b to find out whether its branch is prepared, and commits it if all "
        "are: start txagentd for it");
    leader_set_role(k->d, k->now, KIT_WALL + k->now, false, 0);
    expect_view(k, "staged", "preparing", "its client or agents decide it; ask the group's leader for more");
    kit_free(k);
}

TEST(test_view_of_staging)
{
    struct leader_kit *k = kit_new(NULL);
    struct txid id = kit_id(k, 1);
    struct seen s;

    (void)stage(k);
    assert_true(leader_show(k->d, k->now, KIT_WALL + k->now, &id, on_transaction, &s));
    assert_string_equal(s.state, "staging");
    assert_string_equal(s.next, "a majority of the coordinators logs that it is staged");
    kit_free(k);
}
