/* test_swamp: when a server skips hellos. */
#include "libtx/shared/net/server/swamp.h"
#include "tests/lib/test.h"

static struct swamp swamp;
static uint64_t now_ms;

struct traffic {
    bool finishes, drains;
};

FIXTURE(set_up)
{
    swamp = (struct swamp){0};
    now_ms = 100000;
}

SUITE(.set_up = set_up);

/* Reads a hello every millisecond, and returns how many get an answer. */
static unsigned serve(unsigned ms, struct traffic t)
{
    unsigned n_answered = 0;

    for (; ms > 0; ms--, now_ms++) {
        if (swamp_skips_hello(&swamp, now_ms, !t.drains))
            continue;
        n_answered++;
        if (t.finishes)
            swamp_note_finished(&swamp);
    }
    return n_answered;
}

TEST(test_futile_handshakes_make_a_server_skip)
{
    assert_int_equal(serve(2250, (struct traffic){0}), 2250);
    assert_int_equal(serve(2000, (struct traffic){.finishes = true}), 100);
    assert_true(swamp.until_ms > now_ms);
    assert_int_equal(serve(10000, (struct traffic){.finishes = true, .drains = true}), 10000);
    assert_true(swamp.until_ms <= now_ms);
}

TEST(test_a_long_queue_that_makes_progress_is_answered)
{
    assert_int_equal(serve(1500, (struct traffic){0}), 1500);
    assert_int_equal(serve(9000, (struct traffic){.finishes = true}), 9000);
}

TEST(test_a_server_that_keeps_up_skips_nothing)
{
    assert_int_equal(serve(9000, (struct traffic){.drains = true}), 9000);
}

TEST(test_old_failures_do_not_count_against_a_burst)
{
    assert_int_equal(serve(9000, (struct traffic){.drains = true}), 9000);
    now_ms += 3000;
    assert_int_equal(serve(1500, (struct traffic){0}), 1500);
}
