/* test_service_seen: what the service remembers of a program's lists of prepared branches (seen.h). */
#include <string.h>

#include "libtx/shared/protocol/txid.h"
#include "participant/service/seen.h"
#include "tests/lib/assertions.h"
#include "tests/unit/countdown.h"

#define BRANCH "assent-00000000000000ab-7-9-00000000000000cd-1"
#define OTHER "assent-00000000000000ab-7-9-00000000000000cd-2"

/* Otherwise the branches of a program that reports no ages would stay young forever. */
static void an_age_is_at_least_as_long_as_it_was_listed(void **state)
{
    struct rm_found found[] = {{.gid = BRANCH}, {.gid = OTHER, .age_ms = 900}};
    struct service_seen seen = {0};

    (void)state;
    assert_true(service_seen_take(&seen, "assent-", found, 2, 1000));
    assert_int_equal(found[0].age_ms, 0);
    assert_true(service_seen_take(&seen, "assent-", found, 2, 1500));
    assert_int_equal(found[0].age_ms, 500);
    assert_int_equal(found[1].age_ms, 900);
    assert_true(service_seen_take(&seen, "assent-", found, 1, 1800));
    assert_int_equal(found[0].age_ms, 800);
    assert_false(service_seen_has(&seen, OTHER));
    service_seen_release(&seen);
}

/* An overlong name is ignored, and a list for another group removes none of this group's branches. */
static void what_a_list_says_is_taken(void **state)
{
    char longer[GID_SIZE + 8];
    struct rm_found found[] = {{.gid = BRANCH}, {.gid = longer}};
    struct service_seen seen = {0};

    (void)state;
    memset(longer, 'x', sizeof longer - 1);
    longer[sizeof longer - 1] = '\0';
    assert_false(seen.complete);
    assert_true(service_seen_take(&seen, "", found, 2, 1000));
    assert_true(seen.complete);
    assert_true(service_seen_has(&seen, BRANCH));
    assert_false(service_seen_has(&seen, longer));
    assert_true(service_seen_take(&seen, "assent-00000000000000ac-", found, 0, 2000));
    assert_true(service_seen_has(&seen, BRANCH));
    service_seen_release(&seen);
}

/* A failed allocation keeps the old state, and the same list can be applied later. */
static void nothing_is_forgotten_without_memory(void **state)
{
    struct rm_found found[] = {{.gid = BRANCH}, {.gid = OTHER}};
    struct service_seen seen = {0};
    bool taken = false;

    (void)state;
    assert_true(service_seen_take(&seen, "assent-", found, 1, 1000));
    for (long n = 1; !taken; n++) {
        assert_true(n < 20);
        countdown_set(n);
        taken = service_seen_take(&seen, "assent-", found + 1, 1, 2000);
        countdown_set(0);
        assert_true(service_seen_has(&seen, BRANCH) != taken);
        assert_true(service_seen_has(&seen, OTHER) == taken);
    }
    service_seen_release(&seen);
}

/* The first branch also allocates the table. */
static void not_even_the_first_without_memory(void **state)
{
    struct rm_found found = {.gid = BRANCH};
    bool taken = false;

    (void)state;
    for (long n = 1; !taken; n++) {
        struct service_seen seen = {0};

        assert_true(n < 20);
        countdown_set(n);
        taken = service_seen_take(&seen, "assent-", &found, 1, 1000);
        countdown_set(0);
        assert_true(seen.complete == taken);
        service_seen_release(&seen);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_age_is_at_least_as_long_as_it_was_listed),
        cmocka_unit_test(what_a_list_says_is_taken),
        cmocka_unit_test(nothing_is_forgotten_without_memory),
        cmocka_unit_test(not_even_the_first_without_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
