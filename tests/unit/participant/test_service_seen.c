/* test_service_seen: what the service remembers of a program's lists of prepared branches (seen.h). */
#include <string.h>

#include "libtx/shared/protocol/txid.h"
#include "participant/service/seen.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

#define BRANCH "assent-00000000000000ab-7-9-00000000000000cd-1"
#define OTHER "assent-00000000000000ab-7-9-00000000000000cd-2"

/* Otherwise the branches of a program that reports no ages would stay young forever. */
TEST(an_age_is_at_least_as_long_as_it_was_listed)
{
    struct rm_found found[] = {{.gid = BRANCH}, {.gid = OTHER, .age_ms = 900}};
    struct service_seen seen = {0};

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
TEST(what_a_list_says_is_taken)
{
    char longer[GID_SIZE + 8];
    struct rm_found found[] = {{.gid = BRANCH}, {.gid = longer}};
    struct service_seen seen = {0};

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
TEST(nothing_is_forgotten_without_memory)
{
    struct rm_found found[] = {{.gid = BRANCH}, {.gid = OTHER}};
    struct service_seen seen = {0};
    bool taken = false;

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
TEST(not_even_the_first_without_memory)
{
    struct rm_found found = {.gid = BRANCH};
    bool taken = false;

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
