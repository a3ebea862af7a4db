/* Tests of the PostgreSQL driver's restore points and snapshots: leases, duplicates and failures. */
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_inspect_kit.h"

static struct rm_kit k;

static const char *step(enum point_step which, const char *answer)
{
    static const char *answers[2];

    answers[0] = answer;
    kit_set_answers(&k, answers);
    kit_ops->restore_point(k.rm, which, "t-1", kit_on_inspected, &k);
    kit_settle(&k);
    return k.log;
}

static unsigned held(void)
{
    return ((struct rm_pool *)k.rm)->n_in_branch;
}

TEST(test_a_snapshot_ends_with_its_lease)
{
    kit_begin(&k, &kit_pg, 4, NULL);
    step(POINT_RESERVE, "=BEGIN");
    assert_string_equal(step(POINT_RESERVE, NULL), "{}\n");
    kit_pass(&k, POINT_LEASE_MS - 1000);
    step(POINT_KEEP, "({})");
    kit_pass(&k, POINT_LEASE_MS - 1000);
    assert_int_equal(held(), 1);
    kit_pass(&k, 2000);
    assert_int_equal(held(), 0);
    assert_int_equal(*step(POINT_EXPORT, NULL), '-');
    kit_end(&k);
}

TEST(test_a_snapshot_closes_while_the_server_is_silent)
{
    kit_begin(&k, &kit_pg, 4, NULL);
    step(POINT_RESERVE, "=BEGIN");
    step(POINT_EXPORT, "silent");
    assert_int_equal(*step(POINT_KEEP, NULL), '-');
    step(POINT_CLOSE, NULL);
    assert_int_equal(held(), 0);
    kit_end(&k);
}

TEST(test_an_uncertain_mark_is_a_failure)
{
    static const char *const answers[] = {"!42501", "~SELECT 1", "lost"};

    kit_begin(&k, &kit_pg, 4, NULL);
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        step(POINT_CREATE, answers[i]);
        kit_assert_has(k.sql, "pg_create_restore_point('t-1')");
        kit_assert_has(k.log, "\n-");
    }
    kit_end(&k);
}
