/* test_kind_table: the table of kinds agrees with the drivers, and an unknown kind has no ability. */
#include "libtx/shared/db/kind.h"
#include "participant/rm/rm.h"
#include "tests/lib/test.h"

TEST(test_each_row_agrees_with_its_driver)
{
#define NAME(name) #name,
    static const char *const names[] = {KIND_DATABASES(NAME, , )};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const struct resource_kind *k = kind_get(names[i]);
        const struct rm_ops *ops = rm_find(names[i]);

        assert_non_null(k->name);
        assert_non_null(k->title);
        assert_non_null(ops);
        assert_false(k->is_embedded);
        assert_int_equal(k->has_restore_points || k->has_snapshots, ops->restore_point != NULL);
        assert_string_equal(kind_normalize(k->alias != NULL ? k->alias : k->name), names[i]);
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
