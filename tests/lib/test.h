/* test: tests that register themselves, over cmocka. test.c has the main() of all test programs.
 *
 *     FIXTURE(open_file) { ... }
 *     FIXTURE(close_file) { ... }
 *
 *     SUITE(.set_up = open_file, .tear_down = close_file);
 *
 *     TEST(test_reads) { ... }
 *     TEST(test_missing_file, .set_up = no_fixture) { ... }
 *
 * Tests run in the order of the file, and ASSENT_TEST selects them by name. A test or fixture may use `state`,
 * which points to a `void *` as in cmocka. Use these macros in one source file of a program only, or in the
 * headers that it includes. An end-to-end program declares its servers with KIT(); see banks_kit.h. */
#ifndef ASSENT_TESTS_TEST_H
#define ASSENT_TESTS_TEST_H

#include <stdbool.h>

#include "tests/lib/assertions.h"

struct test {
    const char *name;
    CMUnitTestFunction run;
    CMFixtureFunction set_up, tear_down; /* NULL: the suite's */
    bool (*only_if)(void);               /* the test is left out if this returns false */
    const void *state; /* the first value of *state; NULL: the one that the suite's `open` left */
};

/* Tests that share their fixtures. Any field may be left out. */
struct test_suite {
    CMFixtureFunction open, close;       /* once for the suite; `close` also runs if `open` has failed */
    CMFixtureFunction set_up, tear_down; /* for each test */
    bool (*only_if)(void);               /* the suite is left out if this returns false */
    bool repeats;                        /* it begins with the tests of the suite before it */
};

/* Defines a test. The further arguments set fields of struct test. */
#define TEST(function, ...)                    \
    static void function(void **state);        \
    TEST_AS(#function, function, __VA_ARGS__); \
    static void function(TEST_STATE)

/* Runs a function that is defined elsewhere as a test of this name, for example with other fixtures. */
#define TEST_AS(text, function, ...) TEST_DECLARE(.test = {.name = (text), .run = (function), __VA_ARGS__})

/* Runs an earlier suite's test in this one too. */
#define TEST_AGAIN(function) TEST_AS(#function, function)

/* Runs the function once for each row of an array, under the row's `name`. *state points to the row. */
#define TEST_ROWS(rows, function, ...)                                                                        \
    static void add_##rows(void)                                                                              \
    {                                                                                                         \
        for (size_t i = 0; i < sizeof(rows) / sizeof *(rows); i++)                                            \
            test_add(                                                                                         \
                &(struct test){.name = (rows)[i].name, .run = (function), .state = &(rows)[i], __VA_ARGS__}); \
    }                                                                                                         \
    TEST_DECLARE(.add_tests = add_##rows)

/* Defines a function that calls test_add(), for tests that are known only when the program runs. */
#define MORE_TESTS(function)             \
    static void function(void);          \
    TEST_DECLARE(.add_tests = function); \
    static void function(void)

/* Begins a suite, with these fields of struct test_suite. The first suite also has the tests above it. */
#define SUITE(...) TEST_DECLARE(.suite = &(const struct test_suite){__VA_ARGS__})

/* Defines a function for a field of struct test or struct test_suite. It fails through an assertion. */
#define FIXTURE(function)                      \
    static void function##_body(void **state); \
    static inline int function(void **state)   \
    {                                          \
        function##_body(state);                \
        return 0;                              \
    }                                          \
    static void function##_body(TEST_STATE)

/* Defines a function that gets `argc` and `argv` before any suite. It must not use assertions. */
#define ON_START(function)                       \
    static void function(int argc, char **argv); \
    TEST_DECLARE(.start = function);             \
    static void function(int argc __attribute__((unused)), char **argv __attribute__((unused)))

/* Copies the test, but not its name. */
void test_add(const struct test *test);
/* Replaces a fixture of the suite with nothing. */
int no_fixture(void **state);
/* In a `tear_down`, returns whether its test has failed. In a `close`, returns whether anything in the suite
 * has. */
bool test_has_failed(void);

/* For kits and the macros above */

/* A suite's servers. Their functions run outside the suite's and the tests' own fixtures. */
struct test_servers {
    void (*open)(const void *options);
    void (*reset)(const void *options); /* before each test */
    const void *options;
};

/* What a whole kind of programs does first and last. */
struct test_hooks {
    void (*start)(int argc, char **argv);
    bool (*end_suite)(bool has_failed); /* false fails the program */
};

/* Has one of the fields between `position` and `next`. */
struct test_declaration {
    int position; /* grows through the source file */
    struct test test;
    void (*add_tests)(void);
    const struct test_suite *suite;
    const struct test_servers *servers;
    void (*start)(int argc, char **argv);
    struct test_declaration *next;
};

void test_declare(struct test_declaration *d);
void test_set_hooks(const struct test_hooks *hooks);

#define TEST_STATE void **state __attribute__((unused))
#define TEST_DECLARE(...) TEST_DECLARE_AT(__COUNTER__, __VA_ARGS__)
#define TEST_DECLARE_AT(n, ...) TEST_DECLARE_NAMED(n, __VA_ARGS__) /* expands __COUNTER__ before ## sees it */
#define TEST_DECLARE_NAMED(n, ...)                             \
    static struct test_declaration declaration_##n;            \
    __attribute__((constructor)) static void declare_##n(void) \
    {                                                          \
        test_declare(&declaration_##n);                        \
    }                                                          \
    static struct test_declaration declaration_##n = {.position = (n), __VA_ARGS__}

#endif
