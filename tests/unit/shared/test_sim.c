/* test_sim: a short run of the simulator (tests/sim), which is a program of its own. A seed always gives the
 * same run, the invariants hold for many seeds, and every rule that is broken on purpose is detected. make
 * sim-nightly runs it for longer. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/test.h"

/* The address sanitizer makes the simulator five times slower. */
#ifdef __SANITIZE_ADDRESS__
#define SEEDS "--seeds", "8"
#define SABOTAGES                                 \
    {                                             \
        "DROP_UNRESOLVED", "VOTE_LOST", "NO_SCAN" \
    }
#elif defined ASSENT_COVERAGE
#define SEEDS "--seeds", "100"
#define SABOTAGES \
    {             \
        "all"     \
    }
#else
#define SEEDS "--seeds", "320"
#define SABOTAGES \
    {             \
        "all"     \
    }
#endif

enum { ARGUMENTS = 8 };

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

/* From 300 seeds on, the run also fails unless every fault and situation in FAULT_LIST occurs. This runs at a
 * lower priority, because the tests beside it have timeouts. */
TEST(test_seeds_hold)
{
    assert_int_equal(setpriority(PRIO_PROCESS, 0, 5), 0);
    assert_int_equal(run((const char *const[]){SEEDS, "--from", "5", "--quiet", NULL}), 0);
}

TEST(test_broken_rules_are_found_out)
{
    static const char *const names[] = SABOTAGES;
    bool all = strcmp(names[0], "all") == 0; /* "all" exits with 0 if all are caught; a single one with 1 */

#ifdef ASSENT_COVERAGE
    skip(); /* code reached only through sabotage must not count as covered */
#endif
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        assert_int_equal(run((const char *const[]){"--sabotage", names[i], "--quiet", "--no-rows", NULL}),
                         all ? 0 : 1);
}
