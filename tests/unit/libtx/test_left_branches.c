/* Tests when a client may acknowledge a transaction that has left branches in brokers. */
#include <string.h>

#include "libtx/client/session/left_branches.h"
#include "tests/lib/test.h"

enum { LEFT_MS = 1000, NEXT_DAY_MS = LEFT_MS + LEFT_BRANCH_HOLD_MS + 1 };

static struct left_branches all;
static uint64_t listed;       /* the transaction whose branches scans still list; 0: none */
static uint64_t last_dropped; /* a sequence number */
static size_t n_dropped;

static bool lacks(void *arg, const struct left_branch *b)
{
    (void)arg;
    return b->id.sequence != listed;
}

static void on_dropped(void *arg, const struct txid *id)
{
    (void)arg;
    last_dropped = id->sequence;
    n_dropped++;
}

/* Leaves a branch in the broker "a", and with `n` = 2 also one in "b". */
static bool leave(uint64_t sequence, size_t n)
{
    const struct left_branch branches[] = {
        {.id.sequence = sequence, .number = 1, .resource = "a", .due_ms = LEFT_MS},
        {.id.sequence = sequence, .number = 2, .resource = "b", .due_ms = LEFT_MS},
    };

    return left_branches_add(&all, branches, n, on_dropped, NULL);
}

static void scan(const char *resource, uint64_t requested_ms)
{
    left_branches_sweep(&all, &(struct left_scan){resource, requested_ms, lacks, NULL}, on_dropped, NULL);
}

static void fill_from(uint64_t sequence)
{
    while (all.n < LEFT_BRANCHES_LIMIT)
        assert_true(leave(sequence++, 1));
}

FIXTURE(clear)
{
    left_branches_release(&all);
    listed = last_dropped = n_dropped = 0;
}

SUITE(.tear_down = clear);

TEST(test_a_missing_branch_stays_for_a_day)
{
    assert_true(leave(1, 1));
    scan("a", LEFT_MS + 1);
    scan("a", NEXT_DAY_MS - 1);
    assert_int_equal(n_dropped, 0);
    scan("a", NEXT_DAY_MS);
    assert_int_equal(last_dropped, 1);
    assert_int_equal(all.n, 0);
}

TEST(test_the_day_begins_anew_if_the_branch_returns)
{
    assert_true(leave(1, 1));
    scan("a", LEFT_MS + 1);
    listed = 1;
    scan("a", NEXT_DAY_MS);
    listed = 0;
    scan("a", NEXT_DAY_MS + 1);
    assert_int_equal(n_dropped, 0);
}

TEST(test_a_transaction_waits_for_each_of_its_brokers)
{
    assert_true(leave(1, 2));
    scan("a", LEFT_MS + 1);
    scan("b", LEFT_MS + 1);
    scan("b", NEXT_DAY_MS);
    assert_int_equal(n_dropped, 0);
    scan("a", NEXT_DAY_MS);
    assert_int_equal(n_dropped, 1);
}

TEST(test_a_full_list_drops_the_oldest_transaction_that_is_missing)
{
    assert_true(leave(1, 1));
    assert_true(leave(2, 2));
    fill_from(3);
    listed = 1;
    scan("a", LEFT_MS + 1);
    assert_true(leave(9000, 1));
    assert_int_equal(last_dropped, 3);
    scan("b", LEFT_MS + 1);
    assert_true(leave(9001, 2));
    assert_int_equal(last_dropped, 2);
    assert_int_equal(n_dropped, 2);
    assert_int_equal(all.n, LEFT_BRANCHES_LIMIT);
}

TEST(test_a_list_that_was_requested_earlier_makes_no_room)
{
    fill_from(1);
    scan("a", LEFT_MS);
    assert_false(leave(9000, 1));
    assert_int_equal(n_dropped, 0);
}
