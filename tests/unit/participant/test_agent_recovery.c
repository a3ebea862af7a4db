/*
 * test_agent_recovery: how the agent handles a page of prepared branches, which may be stale when it arrives.
 * No loop runs: each test requests a page, changes something, and then delivers the page.
 */
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "libtx/shared/util/log.h"
#include "participant/agent/agent.h"
#include "tests/lib/test.h"

enum { GROUP = 7, LONG_MS = 60000 };

static struct {
    struct agent agent;
    uv_loop_t loop;
    struct coordinator_conn leader;
    rm_list_cb page;
    void *page_arg;
    struct agent_branch *branch;
} x;

static const struct txid id = {.group = GROUP, .session = 3, .sequence = 5, .nonce = 11};

static void take_question(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                          void *arg)
{
    (void)rm;
    (void)prefix;
    (void)after;
    (void)limit;
    x.page = done;
    x.page_arg = arg;
}

static const struct rm_ops ops = {.kind = "test", .list = take_question};

static void pass(unsigned ms)
{
    uint64_t end = uv_now(&x.loop) + ms;

    while (uv_now(&x.loop) < end) {
        uv_sleep(1);
        uv_update_time(&x.loop);
    }
}

/* Sets up an agent with one resource and one branch. */
FIXTURE(set_up)
{
    struct resource *r = &x.agent.resources[0];

    memset(&x, 0, sizeof x);
    uv_loop_init(&x.loop);
    x.agent.loop = &x.loop;
    x.agent.group = GROUP;
    x.agent.n_resources = 1;
    x.agent.coordinator.leader = &x.leader;
    outbox_init(&x.agent.outbox);
    branch_table_init(&x.agent.branches, 0);
    *r = (struct resource){.agent = &x.agent, .name = "bank", .ops = &ops, .up = true};
    x.branch = branch_table_add(&x.agent.branches, &r->quota, &(struct branch_key){.id = id, .number = 1});
    assert_non_null(x.branch);
    x.branch->agent = &x.agent;
    x.branch->resource = r;
}

FIXTURE(tear_down)
{
    branch_table_release(&x.agent.branches);
    outbox_release(&x.agent.outbox);
    assert_int_equal(uv_loop_close(&x.loop), 0);
}

static void end_branch(enum agent_branch_state how)
{
    x.branch->state = how;
    x.branch->ended_ms = uv_now(&x.loop);
    branch_table_moved(&x.agent.branches, x.branch);
}

static void ask_for_page(void)
{
    recovery_request_scan(&x.agent.resources[0], false);
    recovery_continue_scan(&x.agent.resources[0]);
    assert_non_null(x.page);
}

/* Delivers a page that lists the branch as prepared for a long time. */
static void page_comes(void)
{
    char gid[GID_SIZE];
    const struct rm_found found = {gid, LONG_MS, "x42"};
    const struct rm_list list = {.found = &found, .n = 1, .total = 1, .in_doubt = 1, .oldest_ms = LONG_MS};

    gid_format(&id, 1, gid);
    x.page(x.page_arg, &list);
}

static size_t reported(void)
{
    struct wire_report out[REPORT_LIMIT];
    size_t n = outbox_fill(&x.agent.outbox, 1, out);

    for (size_t i = 0; i < n; i++)
        assert_int_equal(out[i].kind, REPORT_FOUND);
    return n;
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* The branch ended after the page was requested. */
TEST(an_old_page_is_not_trusted)
{
    static const enum agent_branch_state ends[] = {AT_COMMITTED,        AT_ROLLED_BACK,        AT_REFUSED,
                                                   AT_HEURISTIC_COMMIT, AT_HEURISTIC_ROLLBACK, AT_HAZARD};

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        x.agent.resources[0].scan.running = false;
        ask_for_page();
        pass(2);
        end_branch(ends[i]);
        page_comes();
        assert_int_equal(x.branch->state, ends[i]);
        assert_null(x.branch->evidence);
        assert_int_equal(reported(), 0);
    }
}

/* An ended branch reappears, because its PREPARE was still in flight or its server was restored. */
TEST(what_turns_up_is_asked_about)
{
    end_branch(AT_ROLLED_BACK);
    pass(2);
    ask_for_page();
    page_comes();
    assert_int_equal(x.branch->state, AT_PREPARED);
    assert_string_equal(x.branch->evidence, "x42");
    assert_int_equal(reported(), 1);
}

/* The agent doesn't know the branch, which is a direct one or predates a restart. */
TEST(a_stranger_is_asked_about)
{
    branch_table_remove(&x.agent.branches, x.branch);
    ask_for_page();
    page_comes();
    assert_int_equal(reported(), 1);
}

static void a_page_without_it_comes(void)
{
    const struct rm_list list = {.n = 0};

    x.page(x.page_arg, &list);
}

/* Another agent of the resource has finished the branch. */
TEST(what_is_gone_is_forgotten)
{
    x.branch->state = AT_PREPARED;
    x.branch->seen_ms = uv_now(&x.loop);
    pass(2);
    ask_for_page();
    page_comes();
    assert_ptr_equal(branch_table_find(&x.agent.branches, &id, 1), x.branch);
    pass(2);
    ask_for_page();
    a_page_without_it_comes();
    assert_null(branch_table_find(&x.agent.branches, &id, 1));
}

TEST(what_was_prepared_meanwhile_is_kept)
{
    ask_for_page();
    pass(2);
    x.branch->state = AT_PREPARED;
    x.branch->seen_ms = uv_now(&x.loop);
    a_page_without_it_comes();
    assert_ptr_equal(branch_table_find(&x.agent.branches, &id, 1), x.branch);
}

/*
 * An application is about to finish a young branch, so only a scan for all branches reports it, as after a
 * restart. Foreign branches are shown to the operator.
 */
TEST(the_young_are_left_alone)
{
    static const struct {
        const char *gid; /* NULL: of this group, and not in the table */
        uint64_t age_ms;
        bool all;
        size_t reported;
        const char *invalid;
    } cases[] = {
        {NULL, RM_YOUNG_MS - 1, false, 0, ""},
        {NULL, RM_YOUNG_MS - 1, true, 1, ""},
        {NULL, RM_YOUNG_MS, false, 1, ""},
        {"by hand", RM_YOUNG_MS - 1, true, 0, ""},
        {"by hand", 2 * RM_YOUNG_MS, false, 0, "by hand (for 2 s)"},
    };
    struct resource *r = &x.agent.resources[0];
    char gid[GID_SIZE];

    branch_table_remove(&x.agent.branches, x.branch);
    gid_format(&id, 1, gid);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct rm_found found = {cases[i].gid == NULL ? gid : cases[i].gid, cases[i].age_ms, "x42"};

        recovery_request_scan(r, cases[i].all);
        recovery_continue_scan(r);
        x.page(x.page_arg, &(struct rm_list){.found = &found, .n = 1, .total = 1});
        assert_int_equal(reported(), cases[i].reported);
        assert_string_equal(r->scan.invalid.text, cases[i].invalid);
        outbox_received(&x.agent.outbox, 1);
    }
}

/* The operator who asks for a scan expects every branch in its result. */
TEST(a_request_for_all_outlasts_a_running_scan)
{
    struct resource *r = &x.agent.resources[0];
    char gid[GID_SIZE];

    gid_format(&id, 2, gid);
    recovery_continue_scan(r);
    recovery_request_scan(r, true);
    x.page(x.page_arg, &(struct rm_list){0});
    recovery_continue_scan(r);
    x.page(x.page_arg, &(struct rm_list){.found = &(struct rm_found){gid, 0, "x42"}, .n = 1, .total = 1});
    assert_int_equal(x.agent.outbox.n, 1);
}

TEST(a_report_that_does_not_fit_causes_no_pull)
{
    const struct wire_report report = {.kind = REPORT_FOUND, .id = id, .branch = 1, .resource = "bank"};

    for (size_t n = 1; n <= 2 * REPORT_LIMIT; n++) {
        x.agent.coordinator.due = false;
        agent_report(&x.agent, &report);
        assert_int_equal(x.agent.outbox.n, n);
        assert_int_equal(x.agent.coordinator.due, n <= REPORT_LIMIT);
    }
}

ON_START(start_log)
{
    log_init("test_agent_recovery", LOG_ERROR);
}
