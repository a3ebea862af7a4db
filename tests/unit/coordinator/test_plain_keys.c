/* test_plain_keys: when a key enters and leaves the list of keys without TLS. */
#include "coordinator/auth/plain_keys.h"
#include "tests/lib/test.h"

static const uint8_t shop[KEY_SIZE] = {1};

static size_t count_at(struct plain_keys *p, uint64_t now)
{
    plain_keys_expire(p, now);
    return p->n;
}

TEST(test_only_a_leader_lists_keys_and_each_lead_begins_anew)
{
    struct plain_keys p = {0};

    plain_keys_note(&p, 1, shop, true);
    assert_int_equal(p.n, 0);
    plain_keys_set_role(&p, 2, true);
    plain_keys_note(&p, 3, shop, false);
    assert_int_equal(p.n, 0);
    plain_keys_note(&p, 4, shop, true);
    plain_keys_set_role(&p, 5, true);
    assert_int_equal(p.n, 1);
    assert_int_equal(p.since_ms, 2);
    plain_keys_set_role(&p, 6, false);
    plain_keys_set_role(&p, 7, true);
    assert_int_equal(p.n, 0);
    assert_int_equal(p.since_ms, 7);
}

TEST(test_a_key_that_has_moved_leaves_after_a_minute)
{
    struct plain_keys p = {.is_watching = true};

    plain_keys_note(&p, 10, shop, true);
    plain_keys_note(&p, 20, shop, false);
    assert_int_equal(count_at(&p, 10 + PLAIN_KEY_MOVED_MS - 1), 1);
    assert_int_equal(count_at(&p, 10 + PLAIN_KEY_MOVED_MS), 0);
}

TEST(test_a_key_that_was_last_seen_without_tls_stays_for_a_day)
{
    struct plain_keys p = {.is_watching = true};

    plain_keys_note(&p, 10, shop, true);
    plain_keys_note(&p, 20, shop, false);
    plain_keys_note(&p, 30, shop, true);
    assert_int_equal(count_at(&p, 30 + PLAIN_KEY_IDLE_MS - 1), 1);
    assert_int_equal(count_at(&p, 30 + PLAIN_KEY_IDLE_MS), 0);
}

TEST(test_a_full_list_drops_the_key_that_was_seen_longest_ago)
{
    struct plain_keys p = {.is_watching = true};

    for (unsigned i = 1; i <= PLAIN_KEY_LIMIT; i++)
        plain_keys_note(&p, i, (const uint8_t[KEY_SIZE]){(uint8_t)i}, true);
    plain_keys_note(&p, 1000, shop, true);
    plain_keys_note(&p, 1001, (const uint8_t[KEY_SIZE]){200}, true);
    assert_int_equal(p.n, PLAIN_KEY_LIMIT);
    assert_int_equal(p.items[0].key[0], 1);
    assert_int_equal(p.items[1].key[0], 200);
}
