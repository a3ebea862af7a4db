/* test_leader_order: the leader commits a Redis branch only after all other branches of its transaction. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { SHOP = 1, JOBS = 2, STOCK = 3, GRACE_MS = 1000 };

static const struct wire_resource resources[] = {
    {.name = "shop", .kind = "postgresql", .up = 1},
    {.name = "jobs", .kind = "redis", .up = 1, .in_doubt = 1, .oldest_ms = 90000},
    {.name = "stock", .kind = "service", .up = 1}};
static const struct branch_ref direct[] = {
    {.number = SHOP, .kind = BRANCH_DIRECT, .resource = "shop"},
    {.number = JOBS, .kind = BRANCH_REMOTE, .resource = "jobs", .early_vote = "yes"}};
static const struct branch_ref remote[] = {
    {.number = JOBS, .kind = BRANCH_REMOTE, .resource = "jobs", .early_vote = "yes"},
    {.number = STOCK, .kind = BRANCH_REMOTE, .resource = "stock", .early_vote = "yes"}};

static struct leader_kit *k;

static void pull(const struct wire_report *report)
{
    struct wire_message m = {.type = WIRE_PULL};

    m.pull = (struct wire_pull){.instance = 1,
                                .number = ++k->pulled,
                                .name = "agent-a",
                                .address = "tcp://127.0.0.1:7500",
                                .n_resources = 3,
                                .resources = resources,
                                .n_reports = report != NULL,
                                .reports = report};
    (void)kit_ask(k, &m);
    kit_turn(k);
}

static void report(uint64_t sequence, uint16_t branch, enum report_kind kind)
{
    pull(&(struct wire_report){.kind = (uint8_t)kind,
                               .id = kit_id(k, sequence),
                               .branch = branch,
                               .resource = resources[branch - 1].name,
                               .age_ms = 2000,
                               .text = "the agent's text"});
}

static void pass(uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += 250) {
        pull(NULL);
        kit_pass(k, 250);
    }
}

/* Returns whether any answer so far has carried this task. */
static bool was_sent(enum task_kind kind, uint16_t branch)
{
    for (size_t i = 0; i < k->n_replies; i++) {
        struct wire_message m;

        assert_int_equal(wire_decode(&m, k->replies[i].bytes.data, k->replies[i].bytes.len, &k->scratch, NULL),
                         TX_OK);
        for (size_t j = 0; m.type == WIRE_WORK && j < m.work.n_items; j++)
            if (m.work.items[j].kind == kind && m.work.items[j].branch == branch)
                return true;
    }
    return false;
}

static struct wire_decided commit(const struct branch_ref *branches)
{
    uint32_t asked = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, branches);

    kit_turn(k);
    return kit_expect_decided(k, asked, VERDICT_COMMIT);
}

/* Checks that neither time nor a scan releases the Redis branch before the other branch is reported. */
static void expect_jobs_after(uint16_t branch, enum report_kind kind)
{
    pass(2 * GRACE_MS);
    report(1, JOBS, REPORT_FOUND);
    report(1, branch, REPORT_STUCK);
    pass(2 * GRACE_MS);
    assert_true(was_sent(TASK_COMMIT, branch));
    assert_false(was_sent(TASK_COMMIT, JOBS));
    report(1, branch, kind);
    assert_true(was_sent(TASK_COMMIT, JOBS));
}

static void expect_writers_first(bool fails_over)
{
    struct branch_ref branches[] = {direct[0], remote[1]};
    uint32_t asked;

    branches[0].rank = RANK_LOCKER;
    assert_null(commit(branches).reason);
    if (fails_over)
        kit_fail_over(k);
    asked = kit_decide(k, 1, VERDICT_COMMIT, WAIT_WRITERS, branches);
    pass(2 * GRACE_MS);
    report(1, SHOP, REPORT_FOUND);
    assert_false(was_sent(TASK_COMMIT, SHOP));
    kit_expect_silence(k, asked);
    report(1, STOCK, REPORT_COMMITTED);
    (void)kit_expect_decided(k, asked, VERDICT_COMMIT);
    assert_true(was_sent(TASK_COMMIT, SHOP));
}

FIXTURE(set_up)
{
    k = kit_bare(&(struct leader_options){.grace_ms = GRACE_MS, .max_transactions = 40});
    pull(NULL);
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
}

FIXTURE(tear_down)
{
    kit_free(k);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_later_rank_waits_for_the_writers)
{
    expect_writers_first(false);
}

TEST(test_a_new_leader_keeps_the_ranks)
{
    expect_writers_first(true);
}

TEST(test_the_clients_report_releases_it_without_delay)
{
    const struct range first = {1, 1};
    struct wire_message m = {.type = WIRE_DECIDE};
    struct wire_decided decided;
    uint32_t asked;

    assert_true(commit(direct).report_at_once);
    assert_false(was_sent(TASK_COMMIT, JOBS));
    m.decide = (struct wire_decide){.id = kit_id(k, 1),
                                    .verdict = VERDICT_COMMIT,
                                    .wait = WAIT_COMPLETED,
                                    .acks = {.n_resolved = 1, .resolved = &first}};
    asked = kit_ask(k, &m);
    kit_turn(k);
    assert_true(was_sent(TASK_COMMIT, JOBS));
    kit_expect_silence(k, asked);
    report(1, JOBS, REPORT_HAZARD);
    decided = kit_expect_decided(k, asked, VERDICT_COMMIT);
    assert_true(decided.completed && !decided.report_at_once);
    assert_int_equal(decided.heuristic, HEURISTIC_HAZARD);
    assert_string_equal(decided.reason, "jobs: the agent's text");
}

TEST(test_other_transactions_do_not_report_at_once)
{
    const struct branch_ref branches[] = {direct[0], remote[1]};

    assert_false(commit(branches).report_at_once);
    assert_true(was_sent(TASK_COMMIT, STOCK));
}

TEST(test_an_agent_takes_over_from_a_silent_client)
{
    (void)commit(direct);
    expect_jobs_after(SHOP, REPORT_COMMITTED);
}

TEST(test_it_waits_for_a_service)
{
    assert_false(commit(remote).report_at_once);
    expect_jobs_after(STOCK, REPORT_COMMITTED);
}

TEST(test_a_heuristic_outcome_does_not_hold_it_forever)
{
    (void)commit(direct);
    expect_jobs_after(SHOP, REPORT_HEURISTIC_ROLLBACK);
}

TEST(test_a_new_leader_keeps_the_order)
{
    (void)commit(direct);
    kit_fail_over(k);
    expect_jobs_after(SHOP, REPORT_COMMITTED);
}

TEST(test_a_restored_group_keeps_the_order)
{
    (void)commit(direct);
    kit_begin_anew(k);
    expect_jobs_after(SHOP, REPORT_COMMITTED);
}

TEST(test_a_rollback_does_not_wait)
{
    (void)kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, direct);
    kit_turn(k);
    assert_true(was_sent(TASK_ROLLBACK, JOBS));
}

TEST(test_it_is_never_staged)
{
    const struct branch_ref branches[] = {{.number = SHOP, .resource = "shop", .evidence = "pid=1 start=2"},
                                          {.number = JOBS, .resource = "jobs", .evidence = "pid=1 start=2"}};
    uint32_t asked = kit_decide(k, 1, VERDICT_STAGED, WAIT_DECIDED, branches);

    kit_turn(k);
    assert_non_null(strstr(kit_expect_decided(k, asked, VERDICT_ABORT).reason, "jobs is of kind redis"));
}

/* An operator's COMMIT */

static void on_resolved(void *arg, int rc, enum verdict stands)
{
    (void)arg;
    assert_int_equal(rc, TX_OK);
    assert_int_equal(stands, VERDICT_COMMIT);
}

static void force_commit(void)
{
    const struct txid id = kit_id(k, 1);

    assert_int_equal(
        leader_resolve(k->d, k->now, KIT_WALL + k->now, &id, VERDICT_COMMIT, on_resolved, NULL, NULL), TX_OK);
    kit_turn(k);
}

TEST(test_an_operators_commit_keeps_the_order)
{
    report(1, JOBS, REPORT_FOUND);
    report(1, SHOP, REPORT_FOUND);
    force_commit();
    expect_jobs_after(SHOP, REPORT_COMMITTED);
}

TEST(test_it_waits_for_a_branch_that_the_operator_missed)
{
    report(1, JOBS, REPORT_FOUND);
    report(1, SHOP, REPORT_FOUND);
    force_commit();
    report(1, STOCK, REPORT_FOUND);
    report(1, SHOP, REPORT_COMMITTED);
    pass(GRACE_MS);
    assert_false(was_sent(TASK_COMMIT, JOBS));
    report(1, STOCK, REPORT_COMMITTED);
    pass(2 * GRACE_MS);
    assert_true(was_sent(TASK_COMMIT, JOBS));
}

TEST(test_it_waits_if_the_operator_missed_it)
{
    report(1, SHOP, REPORT_FOUND);
    force_commit();
    report(1, JOBS, REPORT_FOUND);
    assert_false(was_sent(TASK_COMMIT, JOBS));
    report(1, SHOP, REPORT_COMMITTED);
    report(1, JOBS, REPORT_FOUND);
    assert_true(was_sent(TASK_COMMIT, JOBS));
}

/* Both servers have gone back in time, and the ledger has dropped the transaction. */
TEST(test_an_operators_commit_of_a_forgotten_transaction_keeps_the_order)
{
    struct buf entry;

    (void)kit_beat(k, WIRE_HEARTBEAT, &(struct range){1, 1}, NULL);
    pass(GRACE_MS);
    buf_init(&entry);
    record_begin(&entry);
    for (int i = 0; i < 2; i++)
        record_append(&entry, &(struct record){.type = RECORD_POSITION,
                                               .position = {.resource = resources[i].name,
                                                            .text = "first",
                                                            .problem = "it is behind"}});
    assert_int_equal(leader_apply(k->d, k->now, ++k->index, entry.data, entry.len, NULL), TX_OK);
    buf_release(&entry);
    report(1, JOBS, REPORT_FOUND);
    report(1, SHOP, REPORT_FOUND);
    force_commit();
    assert_true(was_sent(TASK_COMMIT, SHOP));
    assert_false(was_sent(TASK_COMMIT, JOBS));
    report(1, SHOP, REPORT_COMMITTED);
    report(1, JOBS, REPORT_FOUND);
    assert_true(was_sent(TASK_COMMIT, JOBS));
}

/* While it waits */

static void check_next(void *arg, const struct leader_transaction *t)
{
    assert_string_equal(t->next, arg);
}

static bool take_age(void *arg, const struct leader_resource *r)
{
    if (strcmp(r->name, "jobs") == 0)
        *(uint64_t *)arg = r->oldest_ms;
    return true;
}

static uint64_t oldest_job_ms(void)
{
    uint64_t age_ms = UINT64_MAX;

    leader_each_resource(k->d, k->now, take_age, &age_ms);
    return age_ms;
}

TEST(test_operators_are_pointed_to_the_cause)
{
    const struct txid id = kit_id(k, 1);
    char next[] = "agent-a tries again to commit stock's branch: the agent's text; jobs's branch commits only "
                  "after that";

    (void)commit(remote);
    report(1, STOCK, REPORT_STUCK);
    report(1, JOBS, REPORT_FOUND);
    assert_true(leader_show(k->d, k->now, KIT_WALL + k->now, &id, check_next, next));
    assert_int_equal(oldest_job_ms(), 0);
    report(2, JOBS, REPORT_FOUND);
    assert_int_equal(oldest_job_ms(), 2000);
    report(1, STOCK, REPORT_COMMITTED);
    assert_int_equal(oldest_job_ms(), 90000);
}

TEST(test_one_outage_does_not_use_up_the_quota_of_redis)
{
    struct wire_message m = {.type = WIRE_ERROR};
    uint64_t sequence = 1;

    do {
        uint32_t asked = kit_decide(k, ++sequence, VERDICT_COMMIT, WAIT_DECIDED, remote);

        kit_turn(k);
        assert_true(kit_answer(k, asked, &m));
    } while (m.type == WIRE_DECIDED);
    assert_non_null(strstr(m.error.text, "stock"));
    (void)commit(direct);
}
