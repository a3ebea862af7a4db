/* test_rm_pg_cache: the names of cached statements, and the cache's limits. */
#include <string.h>

#include "participant/postgresql/statement_cache.h"
#include "tests/lib/test.h"

static struct pg_cache cache;
static char name[PG_CACHE_NAME_SIZE];

FIXTURE(clear)
{
    pg_cache_clear(&cache);
}

SUITE(.tear_down = clear);

TEST(test_text_and_parameters_make_the_name)
{
    char first[PG_CACHE_NAME_SIZE];

    cache.limit = 1;
    assert_int_equal(pg_cache_find(&cache, "SELECT $1", 1, first), PG_CACHE_ADDED);
    assert_int_equal(pg_cache_find(&cache, "SELECT $1", 2, name), PG_CACHE_ADDED);
    assert_string_not_equal(name, first);
    assert_int_equal(pg_cache_find(&cache, "SELECT $2", 2, name), PG_CACHE_ADDED);
    assert_int_equal(pg_cache_find(&cache, "SELECT $1", 1, name), PG_CACHE_HIT);
    assert_string_equal(name, first);
}

TEST(test_a_full_cache_is_unused_until_cleared)
{
    cache.limit = 2;
    for (int i = 0; i < 2 + PG_CACHE_OWN; i++)
        assert_int_equal(pg_cache_find(&cache, "SELECT $1", i, name), PG_CACHE_ADDED);
    assert_true(pg_cache_is_usable(&cache));
    assert_int_equal(pg_cache_find(&cache, "SELECT $2", 2, name), PG_CACHE_SKIPPED);
    assert_int_equal(pg_cache_find(&cache, "SELECT $1", 1, name), PG_CACHE_SKIPPED);
    pg_cache_clear(&cache);
    assert_int_equal(pg_cache_find(&cache, "SELECT $1", 1, name), PG_CACHE_ADDED);
}

TEST(test_what_is_never_cached)
{
    static char sql[PG_CACHE_TEXT_BYTES + 2];

    cache.limit = 0;
    assert_int_equal(pg_cache_find(&cache, "SELECT $1", 1, name), PG_CACHE_SKIPPED);
    cache.limit = 1;
    memset(sql, ' ', PG_CACHE_TEXT_BYTES + 1);
    assert_int_equal(pg_cache_find(&cache, sql, 1, name), PG_CACHE_SKIPPED);
    assert_int_equal(pg_cache_find(&cache, sql + 1, 1, name), PG_CACHE_ADDED);
}
