/* banks_kit: an end-to-end program's kit, and the declaration of the servers that its tests need.
 *
 *     KIT(.nodes = 3, .mariadb = true);
 *
 * The kit opens before the suite, is reset before each test with kit_settle(), and closes after the suite. A
 * test that needs servers of its own calls kit_open() in its `set_up` instead, and has close_kit as its
 * `tear_down`. */
#ifndef ASSENT_TESTS_BANKS_KIT_H
#define ASSENT_TESTS_BANKS_KIT_H

#include <errno.h>

#include "tests/lib/kits/kit.h"

/* The arguments set fields of struct kit_options. If a program has several suites, it follows its SUITE(). */
#define KIT(...)                                                                                \
    TEST_DECLARE(.servers = &(const struct test_servers){open_declared_kit, reset_declared_kit, \
                                                         &(const struct kit_options){__VA_ARGS__}})

static struct kit kit;

static inline void open_declared_kit(const void *options)
{
    kit_open(&kit, program_invocation_short_name, options);
}

static inline void reset_declared_kit(const void *options)
{
    if (!((const struct kit_options *)options)->no_reset)
        kit_settle(&kit);
}

FIXTURE(set_up_banks)
{
    kit_settle(&kit);
}

FIXTURE(close_kit)
{
    assert_int_equal(kit_close(&kit, test_has_failed()), 0);
}

#endif
