/* test_decision_cache: an agent keeps the newest decisions that it received, and evicts the oldest. */
#include "participant/agent/decision_cache.h"
#include "tests/lib/test.h"

static struct txid transaction(uint64_t sequence)
{
    return (struct txid){.group = 1, .session = 2, .sequence = sequence, .nonce = 3};
}

static void note(struct decision_cache *v, uint64_t sequence, enum verdict verdict)
{
    struct txid id = transaction(sequence);

    decision_cache_note(v, &id, verdict);
}

static enum verdict find(const struct decision_cache *v, uint64_t sequence)
{
    struct txid id = transaction(sequence);

    return decision_cache_find(v, &id);
}

TEST(test_newest_counts)
{
    struct decision_cache v = {0};

    assert_int_equal(find(&v, 1), VERDICT_NONE);
    note(&v, 1, VERDICT_ABORT);
    note(&v, 2, VERDICT_COMMIT);
    assert_int_equal(find(&v, 1), VERDICT_ABORT);
    note(&v, 1, VERDICT_COMMIT);
    assert_int_equal(find(&v, 1), VERDICT_COMMIT);
    assert_int_equal(find(&v, 3), VERDICT_NONE);
    decision_cache_release(&v);
}

TEST(test_begun_branches)
{
    struct txid one = transaction(1), other = transaction(2);
    struct decision_cache v = {0};

    assert_int_equal(decision_cache_begun(&v, &one), 0);
    decision_cache_note_begun(&v, &one, 1);
    decision_cache_note_begun(&v, &other, 2);
    decision_cache_note_begun(&v, &one, BRANCH_LIMIT);
    assert_true(decision_cache_begun(&v, &one) == (UINT64_C(1) | UINT64_C(1) << (BRANCH_LIMIT - 1)));
    assert_int_equal(find(&v, 1), VERDICT_NONE);
    note(&v, 1, VERDICT_COMMIT);
    decision_cache_note_begun(&v, &one, 3);
    assert_int_equal(find(&v, 1), VERDICT_COMMIT);
    decision_cache_release(&v);
}

TEST(test_oldest_make_room)
{
    struct decision_cache v = {0};

    for (uint64_t i = 1; i <= DECISION_CACHE_LIMIT + 1; i++)
        note(&v, i, VERDICT_COMMIT);
    assert_int_equal(find(&v, 1), VERDICT_NONE);
    assert_int_equal(find(&v, 2), VERDICT_COMMIT);
    assert_int_equal(find(&v, DECISION_CACHE_LIMIT + 1), VERDICT_COMMIT);
    decision_cache_release(&v);
}
