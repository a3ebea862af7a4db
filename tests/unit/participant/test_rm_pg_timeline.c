/* Tests of two failovers in a row, without a readable history: a proof counts only for the server that gave it.
 */
#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

static enum pg_descent judge(const struct pg_conn *c, unsigned xid)
{
    struct pg_xid_info vote = {.system = "71", .timeline = 1};
    char text[TEXT_LIMIT + 1];

    snprintf(vote.xid, sizeof vote.xid, "%u", xid);
    return rm_pg_timeline_descent(c, &vote, NULL, NULL, text);
}

TEST(a_surviving_branch_proves_nothing_for_the_next_server)
{
    struct pg_rm rm = {0};
    const struct pg_conn second = {.base.server.run = 2, .rm = &rm, .system = "71", .timeline = 2};
    const struct pg_conn third = {.base.server.run = 3, .rm = &rm, .system = "71", .timeline = 3};

    rm_pg_timeline_note_prepared(&second, &(struct pg_xid_info){.xid = "900", .system = "71", .timeline = 1});
    assert_int_equal(judge(&second, 800), PG_DESCENT_PROVEN);
    assert_int_equal(judge(&third, 800), PG_DESCENT_UNPROVEN);

    /* The third server lagged more, so its own proof covers less. */
    rm_pg_timeline_note_prepared(&third, &(struct pg_xid_info){.xid = "700", .system = "71", .timeline = 1});
    assert_int_equal(judge(&third, 600), PG_DESCENT_PROVEN);
    assert_int_equal(judge(&third, 800), PG_DESCENT_UNPROVEN);
}

/* Commits a missing branch on timeline 3, which began after the vote's LSN. The marker is too old to prove it.
 */
static void assert_commit(const char *vote, const char *markers, const char *outcome)
{
    const char *const answers[] = {"!42704",   "!42501", markers, "(0/200|t)", "(committed|0/300)",
                                   NO_STANDBY, NULL};
    struct rm_kit k;

    kit_pg_facts = "(1|2024-01-01|agent|f|f|71|000000030000000000000001|f|f)";
    kit_begin(&k, &kit_pg, 4, answers);
    kit_ask(&k, &(struct kit_question){.asked = COMMIT, .evidence = vote});
    kit_settle(&k);
    kit_assert_has(k.log, outcome);
    kit_end(&k);
}

TEST(the_second_promotion_proves_nothing_about_the_first)
{
    /* The markers are for xid 6, of timelines 2 and 1. */
    static const char markers[] = "(8589934598|4294967302|t)";

    assert_commit("xid=7 sys=71 tli=2 lsn=0/100", markers, "\nDONE ");
    assert_commit("xid=7 sys=71 tli=1 lsn=0/100", markers, "\nHAZARD ");
}
