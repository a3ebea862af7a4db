/* test_kind_table: the table of kinds agrees with the drivers, and an unknown kind has no ability. */
#include "libtx/shared/db/kind.h"
#include "participant/rm/rm.h"
#include "tests/lib/test.h"

#define NAME(name) #name,
static const char *const kinds[] = {KIND_DATABASES(NAME, , )};

TEST(test_each_row_agrees_with_its_driver)
{
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        const struct resource_kind *k = kind_get(kinds[i]);
        const struct rm_ops *ops = rm_find(kinds[i]);

        assert_non_null(k->name);
        assert_non_null(k->title);
        assert_non_null(ops);
        assert_false(k->is_embedded);
        assert_int_equal(k->has_restore_points || k->has_snapshots, ops->restore_point != NULL);
        assert_int_equal(k->has_lock_waits, ops->waits != NULL);
        assert_string_equal(kind_normalize(k->alias != NULL ? k->alias : k->name), kinds[i]);
    }
}

static void require(const struct rm_ops *ops, const char *member, bool is_set)
{
    if (!is_set)
        fail_msg("the driver of %s lacks %s", ops->kind, member);
}

#define REQUIRE(ops, member) require(ops, #member, (ops)->member != NULL)

/* The agent uses these without checking for NULL. */
TEST(test_every_driver_has_the_required_members)
{
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        const struct rm_ops *ops = rm_find(kinds[i]);

        assert_non_null(ops);
        REQUIRE(ops, by_hand);
        REQUIRE(ops, open);
        REQUIRE(ops, close);
        REQUIRE(ops, begin);
        REQUIRE(ops, exec);
        REQUIRE(ops, prepare);
        REQUIRE(ops, get_evidence);
        REQUIRE(ops, one_phase);
        REQUIRE(ops, abandon);
        REQUIRE(ops, end);
        REQUIRE(ops, find_prepared);
        REQUIRE(ops, commit);
        REQUIRE(ops, rollback);
        REQUIRE(ops, status);
        REQUIRE(ops, list);
        REQUIRE(ops, inspect);
        REQUIRE(ops, diagnose);
        if (ops->resume != NULL)
            REQUIRE(ops, reconnect);
    }
}

/* Only an operator's word may be an alias or have capitals. */
TEST(test_an_unknown_kind_has_no_ability)
{
    static const char *const names[] = {NULL, "", "oracle", "valkey", "PostgreSQL"};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const struct resource_kind *k = kind_get(names[i]);

        assert_null(k->name);
        assert_null(k->dialect);
        assert_false(k->commits_last || k->has_snapshots || k->has_restore_points || k->can_be_staged ||
                     k->is_embedded || k->any_agent_knows_outcome);
    }
    assert_string_equal(kind_normalize("Oracle"), "Oracle");
}
