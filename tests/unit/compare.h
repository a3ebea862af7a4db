/*
 * compare: makes a failed assertion print what it compared and where it was called from.
 *
 * The Makefile includes this in front of every unit test. A test uses cmocka's names; where two values differ,
 * the message has both expressions with their values:
 *
 *     c->state is 4, expected DECIDED, which is 7
 *     called from tests/unit/coordinator/test_commit_fsm.c:88: reaches(&c, DECIDED);
 *     tests/unit/coordinator/test_commit_fsm.c:31: error: Failure!
 *
 * The middle line appears if the assertion is in a helper function.
 */
#ifndef TESTS_COMPARE_H
#define TESTS_COMPARE_H

#include <stdbool.h>

#include "tests/lib/assertions.h"

struct compare_where {
    const char *actual, *expected; /* the source text of both expressions */
    const char *file;
    int line;
};

void compare_int(LargestIntegralType actual, LargestIntegralType expected, struct compare_where where);
void compare_text(const char *actual, const char *expected, struct compare_where where);
void compare_true(bool holds, struct compare_where where);

#define COMPARE_WHERE(actual, expected)          \
    (struct compare_where)                       \
    {                                            \
        (actual), (expected), __FILE__, __LINE__ \
    }

#undef assert_int_equal
#define assert_int_equal(actual, expected)                                                      \
    compare_int(cast_to_largest_integral_type(actual), cast_to_largest_integral_type(expected), \
                COMPARE_WHERE(#actual, #expected))
#undef assert_string_equal
#define assert_string_equal(actual, expected) \
    compare_text((const char *)(actual), (const char *)(expected), COMPARE_WHERE(#actual, #expected))
#undef assert_true
#define assert_true(c) compare_true((c) ? true : false, COMPARE_WHERE(#c, "true"))
#undef assert_false
#define assert_false(c) compare_true((c) ? false : true, COMPARE_WHERE(#c, "false"))
#undef assert_null
#define assert_null(c) compare_true((c) == NULL, COMPARE_WHERE(#c, "NULL"))
#undef assert_non_null
#define assert_non_null(c) compare_true((c) != NULL, COMPARE_WHERE(#c, "another value than NULL"))

#endif
