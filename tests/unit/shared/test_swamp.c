/* test_swamp: when a server skips HELLOs. */
#include "libtx/shared/net/server/swamp.h"
#include "tests/lib/test.h"

static struct swamp swamp;
static uint64_t now_ms;

struct traffic {
    bool finishes, drains;
    unsigned n_requests; /* for each HELLO */
};

FIXTURE(set_up)
{
    swamp = (struct swamp){0};
    now_ms = 100000;
}

SUITE(.set_up = set_up);

/* Reads a HELLO every millisecond, and returns how many get an answer. */
static unsigned serve(unsigned ms, struct traffic t)
{
    unsigned n_answered = 0;

    for (; ms > 0; ms--, now_ms++) {
        for (unsigned i = 0; i <= t.n_requests; i++)
            swamp_note_read(&swamp, true);
        if (swamp_skips_hello(&swamp, now_ms))
            continue;
        n_answered++;
        if (t.finishes)
            swamp_note_finished(&swamp);
        if (t.drains)
            swamp_note_read(&swamp, false);
    }
    return n_answered;
}

TEST(test_futile_handshakes_make_a_server_skip)
{
    assert_int_equal(serve(2250, (struct traffic){0}), 2250);
    assert_int_equal(serve(2000, (struct traffic){.finishes = true}), 100);
    assert_true(swamp.until_ms > now_ms);
    swamp_note_read(&swamp, false);
    assert_int_equal(serve(10000, (struct traffic){.finishes = true, .drains = true}), 10000);
    assert_true(swamp.until_ms <= now_ms);
}

TEST(test_a_long_queue_that_makes_progress_is_answered)
{
    assert_int_equal(serve(1500, (struct traffic){0}), 1500);
    assert_int_equal(serve(9000, (struct traffic){.finishes = true}), 9000);
}

TEST(test_a_server_that_keeps_up_or_serves_requests_skips_nothing)
{
    assert_int_equal(serve(9000, (struct traffic){.drains = true}), 9000);
    assert_int_equal(serve(9000, (struct traffic){.n_requests = 8}), 9000);
}

TEST(test_old_failures_do_not_count_against_a_burst)
{
    assert_int_equal(serve(9000, (struct traffic){.drains = true}), 9000);
    now_ms += 3000;
    assert_int_equal(serve(1500, (struct traffic){0}), 1500);
}
