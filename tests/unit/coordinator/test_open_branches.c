/* test_open_branches: what the leader does with the open branches that agents report. */
#include "coordinator/leader/agents/open_branches.h"
#include "libtx/shared/protocol/wire_list.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

/* Reports branch 2 of the first `n` transactions as open in the resource. Returns the request's number. */
static uint32_t report_open(struct leader_kit *k, const char *resource, uint64_t n)
{
    struct wire_message m = {.type = WIRE_PULL};
    struct buf list = {0};
    uint32_t number;
    bool fits = true;

    for (uint64_t i = 1; i <= n && fits; i++)
        fits =
            wire_unprepared_put(&list, &(struct wire_unprepared){kit_id(k, i), 2, 1500, resource, "order\n1"});
    m.pull = (struct wire_pull){.instance = 1,
                                .number = ++k->pulled,
                                .name = "agent-a",
                                .n_resources = 2,
                                .resources = kit_resources,
                                .is_cut = !fits,
                                .unprepared = {list.data, list.len}};
    number = kit_ask(k, &m);
    buf_release(&list);
    return number;
}

/* Reports transaction 1, and returns whether the answer abandons it. The answer must come before the agent's
 * next report replaces the PULL. */
static bool is_abandoned(struct leader_kit *k)
{
    uint32_t pull = report_open(k, "bank_b", 1);
    struct wire_message m;

    kit_pass(k, 500);
    assert_true(kit_answer(k, pull, &m));
    return m.work.abandoned.len > 0;
}

static void describe(void *arg, const struct leader_transaction *t)
{
    char *text = arg;

    text += sprintf(text, "%s%s", view_txn_state_name(t->state), t->is_incomplete ? ", incomplete" : "");
    for (size_t i = 0; i < t->n_branches; i++)
        text += sprintf(text, "; %s %s", t->branches[i].resource, view_branch_state_name(t->branches[i].state));
}

static void expect_shown(struct leader_kit *k, const char *expected)
{
    struct txid id = kit_id(k, 1);
    char text[256] = "nothing";

    (void)leader_show(k->d, k->now, KIT_WALL + k->now, &id, describe, text);
    assert_string_equal(text, expected);
}

static void ignore_result(void *arg, int rc, enum verdict verdict)
{
    (void)arg;
    (void)verdict;
    assert_int_equal(rc, TX_OK);
}

static int resolve_first(struct leader_kit *k, enum verdict verdict)
{
    struct txid id = kit_id(k, 1);

    return leader_resolve(k->d, k->now, KIT_WALL + k->now, &id, verdict, ignore_result, NULL, NULL);
}

TEST(test_an_open_branch_allows_only_an_abort)
{
    struct leader_kit *k = kit_new(NULL);

    assert_false(is_abandoned(k));
    expect_shown(k, "open, incomplete; bank_b open");
    (void)kit_found(k, 1, 1, 1500);
    expect_shown(k, "in doubt, incomplete; bank_a prepared; bank_b open");
    assert_int_equal(resolve_first(k, VERDICT_COMMIT), TX_EREFUSED);
    assert_int_equal(resolve_first(k, VERDICT_ABORT), TX_OK);
    kit_pass(k, 200);
    assert_true(is_abandoned(k));
    expect_shown(k, "aborting; bank_a rolling back; bank_b rolling back");
    kit_free(k);
}

TEST(test_a_scan_overrules_an_older_report)
{
    struct leader_kit *k = kit_new(NULL);

    (void)report_open(k, "bank_b", 1);
    (void)kit_found(k, 1, 2, 1500);
    expect_shown(k, "in doubt, incomplete; bank_b prepared");
    assert_int_equal(resolve_first(k, VERDICT_COMMIT), TX_OK);
    kit_turn(k);
    kit_free(k);
}

/* The branch may have committed in one phase since the report, so the leader must not call it aborted. */
TEST(test_an_ended_session_abandons_its_branches)
{
    struct leader_kit *k = kit_new(NULL);

    kit_pass(k, 46000);
    assert_true(is_abandoned(k));
    expect_shown(k, "nothing");
    kit_free(k);
}

TEST(test_each_list_replaces_the_last)
{
    struct leader_kit *k = kit_new(NULL);

    (void)report_open(k, "bank_b", 1);
    (void)kit_pull(k, NULL, 0);
    expect_shown(k, "open, incomplete; bank_b open");
    kit_pass(k, 11000);
    expect_shown(k, "open, incomplete; bank_b unknown");
    (void)report_open(k, "not_served", 1);
    expect_shown(k, "nothing");
    kit_free(k);
}

TEST(test_unseen_resources_are_named)
{
    struct leader_kit *k = kit_new(NULL);
    char why[TEXT_LIMIT + 1];

    assert_false(open_branches_find_unseen(k->d, why));
    (void)report_open(k, "bank_b", 5000);
    assert_true(open_branches_find_unseen(k->d, why));
    assert_non_null(strstr(why, "too many open branches"));
    (void)report_open(k, "bank_b", 0);
    assert_false(open_branches_find_unseen(k->d, why));
    kit_pass(k, 11000);
    assert_true(open_branches_find_unseen(k->d, why));
    assert_non_null(strstr(why, "no agent of resource bank_a"));
    kit_free(k);
}
