/* test_sim: a short run of the simulator (tests/sim), which is a program of its own. A seed always gives the
 * same run, the invariants hold for many seeds, and rules that are broken on purpose are detected.
 * make sim-sabotage breaks every rule, and make sim-nightly runs for longer. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/test.h"

#ifdef ASSENT_COVERAGE
#define SEEDS "100"
#else
#define SEEDS "380"
#endif

enum { ARGUMENTS = 8 };

/* Returns true in `make test`, and under the address sanitizer, which makes the simulator five times slower. */
static bool is_short(void)
{
#ifdef __SANITIZE_ADDRESS__
    return true;
#else
    return getenv("ASSENT_SHORT_SIM") != NULL;
#endif
}

/* Writes the path of the simulator from the same build variant as this test. */
static void program(char path[4096])
{
    ssize_t n = readlink("/proc/self/exe", path, 4000);
    char *end;

    assert_true(n > 0);
    path[n] = '\0';
    end = strstr(path, "/unit/");
    assert_non_null(end);
    strcpy(end, "/sim/sim");
}

/* Runs the simulator and returns its exit status. */
static int run(const char *const *arguments)
{
    char path[4096];
    const char *argv[ARGUMENTS + 2] = {path};
    int status;
    pid_t pid;

#ifdef __SANITIZE_THREAD__
    skip(); /* the simulator has one thread, and the sanitizer doesn't know its fibers */
#endif
    program(path);
    for (size_t i = 0; arguments[i] != NULL; i++) {
        assert_true(i < ARGUMENTS);
        argv[i + 1] = arguments[i];
    }
    fflush(NULL);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        dup2(STDERR_FILENO, STDOUT_FILENO); /* stdout is reserved for the test's results */
        execv(path, (char *const *)(uintptr_t)argv);
        _exit(127);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

TEST(test_a_seed_is_one_run)
{
    assert_int_equal(run((const char *const[]){"--seeds", "4", "--twice", "--quiet", "--no-rows", NULL}), 0);
}

/* From 300 seeds on, the run also fails unless every fault and situation in FAULT_LIST occurs. The long run
 * has a lower priority, because the tests beside it have timeouts. */
TEST(test_seeds_hold)
{
    const char *seeds = is_short() ? "8" : SEEDS;

    if (!is_short() && getpriority(PRIO_PROCESS, 0) < 5)
        assert_int_equal(setpriority(PRIO_PROCESS, 0, 5), 0);
    assert_int_equal(run((const char *const[]){"--seeds", seeds, "--from", "5", "--quiet", NULL}), 0);
}

static int sabotage(const char *name)
{
    return run((const char *const[]){"--sabotage", name, "--quiet", "--no-rows", NULL});
}

/* A single broken rule fails the run. */
TEST(test_broken_rules_are_found_out)
{
#ifdef ASSENT_COVERAGE
    skip(); /* code reached only through sabotage must not count as covered */
#endif
    assert_int_equal(sabotage("DROP_UNRESOLVED"), 1);
    assert_int_equal(sabotage("VOTE_LOST"), 1);
    assert_int_equal(sabotage("NO_SCAN"), 1);
}
