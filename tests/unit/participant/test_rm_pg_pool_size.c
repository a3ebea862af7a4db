/*
 * test_rm_pg_pool_size: how many connections the agent opens, depending on how the server's throughput grows
 * with them.
 */
#include "participant/postgresql/pool_size.h"
#include "tests/lib/test.h"

enum { TURN_MS = 10, MOST = 32 };

/* Returns how many branches a second the server finishes with this many connections. */
typedef unsigned (*server_rate)(unsigned connections);

static unsigned slow_disk(unsigned connections)
{
    return 400 * connections;
}

static unsigned few_processors(unsigned connections)
{
    return connections < 4 ? 1500 * connections : 6000 - 50 * connections;
}

/* Simulates a queue that never empties, and returns the final number of connections. */
static unsigned grow(server_rate rate, uint64_t connect_ms, uint64_t for_ms)
{
    struct pg_pool_size g = {0};
    unsigned have = 1, opening = 0;
    uint64_t now = 1000, end = now + for_ms, opened = 0;

    pg_pool_size_connected(&g, now, connect_ms);
    for (; now < end; now += TURN_MS) {
        g.finished += rate(have) * TURN_MS / 1000;
        if (opening > 0 && now >= opened + connect_ms) {
            have += opening;
            opening = 0;
            pg_pool_size_connected(&g, now, connect_ms);
        }
        if (opening == 0 && have < MOST) {
            opening = pg_pool_size_wanted(&g, now, have, 500, 200);
            opened = now;
        }
    }
    return have;
}

TEST(test_many_where_they_help)
{
    assert_int_equal(grow(slow_disk, 5, 10000), MOST);
}

TEST(test_few_where_they_do_not)
{
    assert_in_range(grow(few_processors, 5, 5000), 4, 6);
}

/*
 * A connection takes 100 ms to open. The pool then measures for three times as long before it opens the next.
 */
TEST(test_one_by_one_where_they_start_slowly)
{
    assert_in_range(grow(slow_disk, 100, 5000), 10, 13);
}

TEST(test_none_without_need)
{
    struct pg_pool_size g = {0};

    pg_pool_size_connected(&g, 1000, 5);
    assert_int_equal(pg_pool_size_wanted(&g, 2000, 1, 0, 0), 0);
    assert_int_equal(pg_pool_size_wanted(&g, 2000, 1, 2, 0), 2);
    assert_int_equal(pg_pool_size_wanted(&g, 2000, 1, 100, 0), 3);
    g.finished = 1000;
    assert_int_equal(pg_pool_size_wanted(&g, 2900, 4, 100, 4), 0); /* the wait is short */
    assert_int_equal(pg_pool_size_wanted(&g, 2900, 4, 100, 6), 1);
}

/* An application's branch takes the next connection that recovery frees. */
TEST(test_work_beside_a_recovery)
{
    const struct pg_pool_size g = {.connect_ms = 100};

    assert_int_equal(pg_pool_size_wanted_for_branches(&g, 4, 3, 20), 0);
    assert_int_equal(pg_pool_size_wanted_for_branches(&g, 4, 3, 120), 1);
    assert_int_equal(pg_pool_size_wanted_for_branches(&g, 4, 30, 0), 26);
    assert_int_equal(pg_pool_size_wanted_for_branches(&g, 0, 1, 0), 1);
    assert_int_equal(pg_pool_size_wanted_for_branches(&g, 0, 0, 0), 0);
}

/* Each threshold, from both sides. */
TEST(test_thresholds)
{
    static const struct {
        unsigned connect_ms, measured_ms, paused_ms, finished, rate, have, wait_ms, wanted;
    } cases[] = {
        {49, 0, 0, 0, 0, 1, 0, 3},         {50, 0, 0, 0, 0, 1, 0, 0},         /* slow to connect */
        {10, 30, 0, 256, 0, 4, 11, 1},     {10, 30, 0, 256, 0, 4, 10, 0},     /* the wait is too short */
        {10, 29, 0, 256, 0, 4, 11, 0},     {10, 30, 0, 255, 0, 4, 11, 0},     /* the sample is too small */
        {10, 1000, 0, 1, 0, 4, 11, 1},     {10, 999, 0, 1, 0, 4, 11, 0},      /* too soon for a slow server */
        {10, 1000, 0, 900, 800, 4, 11, 1}, {10, 1000, 0, 899, 800, 4, 11, 0}, /* the gain is too small */
        {10, 10000, 0, 1, 800, 4, 11, 1},  {10, 9999, 0, 1, 800, 4, 11, 0},   /* too early for another try */
        {10, 2000, 1000, 1, 0, 4, 11, 1},  {10, 2000, 1001, 1, 0, 4, 11, 0},  /* after a pause */
    };
    const struct pg_pool_size quick = {.connect_ms = 10};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct pg_pool_size g = {cases[i].connect_ms, 50000 - cases[i].measured_ms, 50000 - cases[i].paused_ms,
                                 cases[i].finished, cases[i].rate};

        assert_int_equal(pg_pool_size_wanted(&g, 50000, cases[i].have, 9, cases[i].wait_ms), cases[i].wanted);
    }
    assert_int_equal(pg_pool_size_wanted_for_branches(&quick, 2, 2, 11), 1);
    assert_int_equal(pg_pool_size_wanted_for_branches(&quick, 2, 2, 10), 0);
    assert_int_equal(pg_pool_size_wanted_for_branches(&quick, 2, 0, 11), 0);
}
