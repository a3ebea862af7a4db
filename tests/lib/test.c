/* test: the main() of all test programs. It gathers each suite's tests, and hands them to cmocka. */
#include "tests/lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/lib/descriptors.h"

enum {
    SUITE_TEST_LIMIT = 4096,
    KEPT_DESCRIPTOR_LIMIT = 24, /* libraries and fuzz targets open some once, and keep them */
};

static struct test_declaration *declarations; /* ordered by position */
static struct test_hooks hooks;

static struct {
    struct test_suite declared;
    struct test_servers servers;
    struct test tests[SUITE_TEST_LIMIT];
    size_t n_tests;
    void *state;
} suite;

/* A failed assertion leaves its function with longjmp(). So a failure shows as a function that never returned.
 */
static unsigned n_unreturned;
static unsigned n_earlier; /* failures before the present test began; 0 while the suite closes */
static bool is_closing;    /* stays set if the suite's `close` fails */
static void *test_state;

_Noreturn static void refuse(const char *mistake)
{
    fprintf(stderr, "%s\n", mistake);
    exit(EXIT_FAILURE);
}

void test_declare(struct test_declaration *d)
{
    struct test_declaration **at = &declarations;

    while (*at != NULL && (*at)->position < d->position)
        at = &(*at)->next;
    d->next = *at;
    *at = d;
}

void test_set_hooks(const struct test_hooks *h)
{
    hooks = *h;
}

/* $ASSENT_LEAVE_OUT has words such as "test_dial:test_name". */
static bool is_left_out(const struct test *test)
{
    const char *list = getenv("ASSENT_LEAVE_OUT");
    char word[256];
    size_t n = (size_t)snprintf(word, sizeof word, "%s:%s", program_invocation_short_name, test->name);

    for (const char *at = list; at != NULL && (at = strstr(at, word)) != NULL; at++) {
        if ((at == list || at[-1] == ' ') && strcspn(at, " ") == n)
            return true;
    }
    return false;
}

void test_add(const struct test *test)
{
    if (is_left_out(test) || (test->only_if != NULL && !test->only_if()))
        return;
    if (suite.n_tests == SUITE_TEST_LIMIT)
        refuse("a suite has more tests than SUITE_TEST_LIMIT");
    suite.tests[suite.n_tests++] = *test;
}

int no_fixture(TEST_STATE)
{
    return 0;
}

bool test_has_failed(void)
{
    return n_unreturned > n_earlier;
}

/* The functions that cmocka calls. Its state is the struct test; the test's own is in test_state. */

static void run_fixture(CMFixtureFunction fixture, void **state)
{
    if (fixture != NULL)
        assert_int_equal(fixture(state), 0);
}

static int open_suite(TEST_STATE)
{
    n_unreturned++;
    if (suite.servers.open != NULL)
        suite.servers.open(suite.servers.options);
    run_fixture(suite.declared.open, &suite.state);
    n_unreturned--;
    return 0;
}

static int close_suite(TEST_STATE)
{
    n_earlier = 0;
    is_closing = true;
    run_fixture(suite.declared.close, &suite.state);
    is_closing = false;
    return 0;
}

static int set_up_test(void **state)
{
    const struct test *t = *state;

    test_state = t->state != NULL ? (void *)(uintptr_t)t->state : suite.state;
    n_earlier = n_unreturned++;
    if (suite.servers.reset != NULL)
        suite.servers.reset(suite.servers.options);
    run_fixture(t->set_up != NULL ? t->set_up : suite.declared.set_up, &test_state);
    return 0;
}

static void call_test(void **state)
{
    const struct test *t = *state;

    t->run(&test_state);
    n_unreturned--;
}

static int tear_down_test(void **state)
{
    const struct test *t = *state;

    run_fixture(t->tear_down != NULL ? t->tear_down : suite.declared.tear_down, &test_state);
    return 0;
}

/* Suites */

/* Fills `suite` from the declarations that begin at `d`. Returns the first declaration of the next suite. */
static const struct test_declaration *gather_suite(const struct test_declaration *d)
{
    bool is_declared = false;

    if (d->suite == NULL || !d->suite->repeats)
        suite.n_tests = 0;
    suite.declared = (struct test_suite){0};
    suite.servers = (struct test_servers){0};
    suite.state = NULL;
    for (; d != NULL && !(d->suite != NULL && is_declared); d = d->next) {
        if (d->suite != NULL) {
            suite.declared = *d->suite;
            is_declared = true;
        } else if (d->servers != NULL) {
            if (suite.servers.open != NULL)
                refuse("a suite has two KIT()s; put each after its SUITE()");
            suite.servers = *d->servers;
        } else if (d->add_tests != NULL) {
            d->add_tests();
        } else if (d->test.run != NULL) {
            test_add(&d->test);
        }
    }
    return d;
}

static bool has_closed_descriptors(unsigned n_before)
{
    unsigned n = descriptors_count(NULL);

    if (n > n_before)
        fprintf(stderr, "the suite has left %u descriptors open\n", n - n_before);
    if (n <= n_before + KEPT_DESCRIPTOR_LIMIT)
        return true;
    fprintf(stderr, "ERROR: that is a leak; these are open:\n");
    (void)descriptors_count(stderr);
    return false;
}

/* Returns whether all went well. */
static bool run_suite(void)
{
    static struct CMUnitTest tests[SUITE_TEST_LIMIT];
    unsigned n_descriptors = descriptors_count(NULL);
    bool has_passed;

    if (suite.n_tests == 0)
        refuse("a suite has no tests");
    for (size_t i = 0; i < suite.n_tests; i++)
        tests[i] =
            (struct CMUnitTest){suite.tests[i].name, call_test, set_up_test, tear_down_test, &suite.tests[i]};
    n_unreturned = n_earlier = 0;
    is_closing = false;
    /* cmocka reports a failed `close`, but does not count it. */
    has_passed =
        _cmocka_run_group_tests("tests", tests, suite.n_tests, open_suite, close_suite) == 0 && !is_closing;
    return (hooks.end_suite == NULL || hooks.end_suite(!has_passed)) && has_passed &&
           has_closed_descriptors(n_descriptors);
}

int main(int argc, char **argv)
{
    bool has_passed = true;

    umask(022); /* ignore the user's, because the product refuses a keys file that the group may write */
    cmocka_set_test_filter(getenv("ASSENT_TEST"));
    if (hooks.start != NULL)
        hooks.start(argc, argv);
    for (const struct test_declaration *d = declarations; d != NULL; d = d->next) {
        if (d->start != NULL)
            d->start(argc, argv);
    }
    for (const struct test_declaration *d = declarations; d != NULL;) {
        d = gather_suite(d);
        if (suite.declared.only_if == NULL || suite.declared.only_if())
            has_passed = run_suite() && has_passed;
    }
    return has_passed ? EXIT_SUCCESS : EXIT_FAILURE;
}
