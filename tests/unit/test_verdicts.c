/* test_verdicts: an agent keeps the newest decisions that it received, and evicts the oldest. */
#include "participant/agent/decision_cache.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct txid transaction(uint64_t sequence)
{
    return (struct txid){.group = 1, .session = 2, .sequence = sequence, .nonce = 3};
}

static void note(struct verdicts *v, uint64_t sequence, enum verdict verdict)
{
    struct txid id = transaction(sequence);

    verdicts_note(v, &id, verdict);
}

static enum verdict find(const struct verdicts *v, uint64_t sequence)
{
    struct txid id = transaction(sequence);

    return verdicts_find(v, &id);
}

static void test_newest_counts(void **state)
{
    struct verdicts v = {0};

    (void)state;
    assert_int_equal(find(&v, 1), VERDICT_NONE);
    note(&v, 1, VERDICT_ABORT);
    note(&v, 2, VERDICT_COMMIT);
    assert_int_equal(find(&v, 1), VERDICT_ABORT);
    note(&v, 1, VERDICT_COMMIT);
    assert_int_equal(find(&v, 1), VERDICT_COMMIT);
    assert_int_equal(find(&v, 3), VERDICT_NONE);
    verdicts_release(&v);
}

static void test_begun_branches(void **state)
{
    struct txid one = transaction(1), other = transaction(2);
    struct verdicts v = {0};

    (void)state;
    assert_int_equal(verdicts_begun(&v, &one), 0);
    verdicts_note_begun(&v, &one, 1);
    verdicts_note_begun(&v, &other, 2);
    verdicts_note_begun(&v, &one, BRANCH_LIMIT);
    assert_true(verdicts_begun(&v, &one) == (UINT64_C(1) | UINT64_C(1) << (BRANCH_LIMIT - 1)));
    assert_int_equal(find(&v, 1), VERDICT_NONE);
    note(&v, 1, VERDICT_COMMIT);
    verdicts_note_begun(&v, &one, 3);
    assert_int_equal(find(&v, 1), VERDICT_COMMIT);
    verdicts_release(&v);
}

static void test_oldest_make_room(void **state)
{
    struct verdicts v = {0};

    (void)state;
    for (uint64_t i = 1; i <= VERDICTS_LIMIT + 1; i++)
        note(&v, i, VERDICT_COMMIT);
    assert_int_equal(find(&v, 1), VERDICT_NONE);
    assert_int_equal(find(&v, 2), VERDICT_COMMIT);
    assert_int_equal(find(&v, VERDICTS_LIMIT + 1), VERDICT_COMMIT);
    verdicts_release(&v);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_newest_counts),
        cmocka_unit_test(test_begun_branches),
        cmocka_unit_test(test_oldest_make_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
