/* Tests of when an agent scans a resource, and of the recovery progress that it derives from the scans. */
#include "tests/lib/test.h"
#include "tests/unit/participant/agent_kit.h"

enum { PAGE = 8 * REPORT_LIMIT, BUSY = 64 };

static rm_list_cb listed;

static void list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                 void *arg)
{
    (void)rm;
    assert_ptr_equal(arg, bank);
    assert_string_equal(prefix, GID_PREFIX "0000000000000007-");
    note("%s(%s) ", limit == PAGE ? "page" : limit == 1 ? "count" : "?", after);
    listed = done;
}

FIXTURE(set_up)
{
    static const struct rm_ops ops = {.kind = "test", .list = list};

    agent_kit_open(&ops);
}

static void turn_after(unsigned ms)
{
    now_ms += ms;
    recovery_continue_scan(bank);
    recovery_update_progress(bank);
}

#define assert_looks_after(ms, look) \
    (turn_after((ms)-1), assert_happened(""), turn_after(1), assert_happened(look))

static void answer_after(unsigned ms, uint32_t in_doubt)
{
    now_ms += ms;
    agent.must_report_resources = false;
    listed(bank, &(struct rm_list){.total = in_doubt, .in_doubt = in_doubt, .oldest_ms = in_doubt ? 9000 : 0});
}

/* Delivers a page of n names that are not branch ids. */
static void answer_names(int n, uint64_t age_ms)
{
    static struct rm_found found[PAGE];

    for (int i = 0; i < n; i++)
        found[i] = (struct rm_found){i == n - 1 ? "last" : "other", age_ms, NULL};
    listed(bank, &(struct rm_list){
                     .found = found, .n = n, .total = (uint32_t)n, .in_doubt = age_ms ? (uint32_t)n : 0});
}

static void begin_recovery(void)
{
    turn_after(0);
    answer_after(0, 900);
    assert_happened(
        "page() [recovery state=begins in_doubt=900 resolved=0 remaining=900 rate=0 oldest_ms=9000] ");
}

SUITE(.set_up = set_up, .tear_down = agent_kit_close);

TEST(test_progress_from_begin_to_end)
{
    begin_recovery();
    assert_true(agent.must_report_resources);
    assert_int_equal(bank->scan.in_doubt, 900);
    assert_int_equal(bank->scan.oldest_ms, 9000);
    assert_false(bank->scan.clear);
    assert_looks_after(1000, "count() ");
    turn_after(0);
    answer_after(200, 780);
    assert_int_equal(bank->recovery.rate, 100);
    assert_looks_after(4000, "count() "); /* twenty times as long as the last scan took */
    answer_after(0, 580);
    assert_happened("[recovery state=runs in_doubt=900 resolved=320 remaining=580 rate=50 oldest_ms=9000] ");
    assert_looks_after(1000, "count() ");
    answer_after(2800, 0);
    assert_happened("[recovery state=ends in_doubt=900 resolved=900 remaining=0 rate=100 oldest_ms=0] ");
    assert_false(bank->recovery.running);
}

TEST(test_a_stuck_recovery_is_left_to_the_scans)
{
    begin_recovery();
    assert_looks_after(1000, "count() ");
    answer_after(0, 900);
    assert_looks_after(SCAN_INTERVAL_MS - 1000, "page() ");
    answer_after(0, 900);
    assert_happened("");
    recovery_note_listing(bank, 950, 1);
    assert_happened("[recovery state=runs in_doubt=950 resolved=0 remaining=950 rate=0 oldest_ms=1] ");
    now_ms += 5000;
    agent.must_report_resources = false;
    recovery_note_listing(bank, 900, 1);
    assert_true(agent.must_report_resources);
    assert_happened("[recovery state=runs in_doubt=950 resolved=50 remaining=900 rate=10 oldest_ms=1] ");
}

TEST(test_a_failed_look_is_no_progress)
{
    begin_recovery();
    assert_looks_after(1000, "count() ");
    listed(bank, &(struct rm_list){.n = -1});
    assert_int_equal(bank->recovery.remaining, 900);
    bank->up = false;
    turn_after(SCAN_INTERVAL_MS);
    assert_happened("");
}

TEST(test_a_failed_scan_is_repeated_soon)
{
    turn_after(0);
    listed(bank, &(struct rm_list){.n = -1});
    assert_happened("page() ");
    assert_true(bank->scan.all);
    assert_looks_after(1000, "page() ");
    answer_after(0, 0);
    assert_false(bank->scan.all || agent.must_report_resources);
    assert_true(bank->scan.clear);
    assert_looks_after(SCAN_INTERVAL_MS, "page() ");
    assert_false(bank->scan.clear);
    assert_int_equal(bank->scan.begun, 3);
}

TEST(test_the_next_page_waits_for_the_coordinator)
{
    recovery_request_scan(bank, false);
    turn_after(0);
    assert_true(outbox_put(&agent.outbox, &(struct wire_report){0}));
    answer_names(PAGE, 0);
    turn_after(5000);
    assert_happened("page() ");
    acknowledge_reports();
    turn_after(0);
    turn_after(0);
    assert_happened("page(last) ");
    answer_names(PAGE - 1, 0);
    assert_int_equal(bank->scan.in_doubt, PAGE); /* only the first page has the totals */
    assert_looks_after(SCAN_INTERVAL_MS, "page() ");
}

TEST(test_a_busy_resource_gets_a_pause_between_pages)
{
    for (uint64_t sequence = 1; sequence <= BUSY; sequence++)
        assert_non_null(agent_add_branch(bank, &(struct txid){GROUP, 1, sequence, 1}, 1));
    turn_after(0);
    now_ms += 100;
    answer_names(PAGE, 0);
    assert_happened("page() ");
    assert_looks_after(1900, "page(last) ");
    answer_names(PAGE, 0);
    branch_table_pause(agent.branches.lists[BRANCHES_OPEN]);
    turn_after(0);
    assert_happened("page(last) ");
    answer_names(PAGE, 0);
    branch_table_resume(bank->quota.paused);
    recovery_request_scan(bank, false);
    turn_after(0);
    assert_happened("page(last) ");
}

TEST(test_strange_names_begin_no_recovery)
{
    for (int scan = 0; scan < 2; scan++) {
        turn_after(SCAN_INTERVAL_MS);
        answer_names(2, 3000);
        assert_happened("page() ");
        assert_int_equal(bank->scan.invalid.n, 2);
        assert_string_equal(bank->scan.invalid.text, "other (for 3 s), last (for 3 s)");
    }
}

/* Returns the pause after a scan whose page has one branch of this age. */
static uint64_t pause_after(unsigned interval_ms, uint64_t age_ms, uint32_t total)
{
    char gid[GID_SIZE];

    gid_format(&(struct txid){agent.group, 1, 1, 1}, 1, gid);
    agent.options.scan_interval_ms = interval_ms;
    recovery_request_scan(bank, false);
    recovery_continue_scan(bank);
    assert_happened("page() ");
    listed(bank, &(struct rm_list){.found = &(struct rm_found){gid, age_ms, NULL}, .n = 1, .total = total});
    return bank->scan.next_ms - now_ms;
}

TEST(test_the_pause_between_scans)
{
    assert_int_equal(pause_after(1000, 3, 1), 997);
    assert_int_equal(pause_after(1000, 950, 1), 200);
    assert_int_equal(pause_after(1000, 2900, 1), 200);
    assert_int_equal(pause_after(1000, 3000, 1), 1000);
    assert_int_equal(pause_after(100, 2000, 1), 100);
    assert_int_equal(pause_after(5000, 2000, 1), 5000);
    assert_int_equal(pause_after(1000, 2000, 900), 1800);
    assert_int_equal(pause_after(1000, 2000, 50000), 5000);
    assert_int_equal(pause_after(10000, 2000, 50000), 10000);
}
