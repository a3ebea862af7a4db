/* Tests when unanswered requests make a client fail fast. */
#include "libtx/client/requests/outage.h"
#include "tests/lib/test.h"

TEST(test_only_the_requests_own_time_counts)
{
    struct outage o = {.patience_ms = 3000};

    outage_note_unanswered(&o, 1000, 10000);
    outage_note_unanswered(&o, 1999, 900000);
    assert_int_equal(o.state, OUTAGE_SUSPECTED);
    outage_note_unanswered(&o, 1, 900001);
    assert_int_equal(o.state, OUTAGE_FAILING);
}

TEST(test_an_answer_restarts_the_count)
{
    struct outage o = {.patience_ms = 2000};

    outage_note_unanswered(&o, 2000, 10000);
    outage_note_answer(&o, 10500);
    outage_note_unanswered(&o, 1000, 11000); /* this request began before the answer */
    assert_int_equal(o.state, OUTAGE_NONE);
    outage_note_unanswered(&o, 1000, 12000);
    assert_int_equal(o.state, OUTAGE_SUSPECTED);
}

TEST(test_the_default_never_fails)
{
    struct outage o = {0};

    outage_note_unanswered(&o, UINT32_MAX, UINT32_MAX);
    assert_int_equal(o.state, OUTAGE_SUSPECTED);
}
