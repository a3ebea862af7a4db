/* Unit tests of participant/branches: what an agent gives out with its answers, by which it tells a branch's
 * last statement from a late double of it, and a branch from another one of the same name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "participant/branches/branches.h"

static struct agent agent;

static const struct txid ids[] = {{7, 1, 1, 5}, {7, 1, 2, 5}, {7, 1, 3, 5}};

static int set_up(void **state)
{
    (void)state;
    branches_init(&agent.branches, UINT64_MAX);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    branches_release(&agent.branches);
    return 0;
}

static struct held *add(int i)
{
    struct held *h = branches_add(&agent.branches, &ids[i], 1);

    assert_non_null(h);
    h->agent = &agent;
    return h;
}

static void test_remembers_until_one_that_is_younger_goes(void **state)
{
    struct branches *t = &agent.branches;
    struct held *old = add(0), *young;
    uint64_t mark = branches_mark(t), later;

    (void)state;
    assert_int_not_equal(mark, 0);
    assert_true(branches_remember(t, mark));
    young = add(1);
    later = branches_mark(t);
    branches_remove(t, old); /* was there before: a double of it has an older mark */
    assert_true(branches_remember(t, mark));
    branches_remove(t, young);
    assert_false(branches_remember(t, mark));
    assert_true(branches_remember(t, later));
}

static void test_knows_no_other_agents_marks(void **state)
{
    static const uint64_t begins[] = {0, 1, 2, 1ull << 40, UINT64_MAX - 1};
    struct branches *t = &agent.branches;

    (void)state;
    for (size_t i = 0; i < sizeof begins / sizeof *begins; i++) {
        struct branches other;

        branches_init(&other, begins[i]);
        assert_int_not_equal(branches_mark(&other), 0);
        assert_int_equal(branches_remember(t, branches_mark(&other)), i == 4); /* the same number */
        assert_false(branches_remember(t, branches_mark(&other) + 1));
    }
    assert_false(branches_remember(t, 0));
}

/* After a restart a late double begins a branch anew, and the coordinator asks for the vote of the first one.
 */
static void test_a_double_is_not_the_branch_that_answered(void **state)
{
    struct branches *t = &agent.branches;
    struct held *h = add(0);
    char proof[64];

    (void)state;
    h->state = AT_ACTIVE;
    h->statements = calloc(1, sizeof *h->statements);
    assert_non_null(h->statements);
    h->statements->number = 1;
    snprintf(proof, sizeof proof, "statements=1 mark=%llu", (unsigned long long)branches_mark(t));
    assert_true(statements_complete(h, proof));
    assert_true(statements_complete(h, "statements=1"));
    assert_false(statements_complete(h, "statements=2"));
    assert_false(statements_complete(h, "statements=1 mark=12345"));
    add(1);
    assert_true(statements_complete(h, proof));
    branches_remove(t, h);
    h = add(0);
    h->state = AT_ACTIVE;
    h->statements = calloc(1, sizeof *h->statements);
    assert_non_null(h->statements);
    h->statements->number = 1;
    assert_false(statements_complete(h, proof));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_remembers_until_one_that_is_younger_goes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_knows_no_other_agents_marks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_double_is_not_the_branch_that_answered, set_up, tear_down),
    };

    return cmocka_run_group_tests_name("branches", tests, NULL, NULL);
}
