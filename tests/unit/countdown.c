/* countdown: see countdown.h. Wraps the cmocka function that runs a program's tests. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cjson/cJSON.h>
#include <nanomsg/nn.h>
#include <raft.h>

#include "libtx/shared/util/memory.h"
#include "tests/lib/assertions.h"
#include "tests/unit/countdown.h"

enum {
    PASSED = 0,
    FAILED = 1,
    FAILED_IN_THREAD = 255, /* cmocka's exit(-1) after a failure outside the test's thread */
    STOPPED = 77,           /* by memory_exhausted() */
    EXITED = 78,            /* the product called exit() */
    LEAST_TRIES = 1,
    CPU_SECONDS = 60,      /* ends a run that spins, whatever the load on the machine */
    BLOCKED_SECONDS = 900, /* ends a run that waits forever */
};

/* Counting */

static atomic_long seen, due;

void countdown_set(long n)
{
    atomic_store(&seen, 0);
    atomic_store(&due, n);
}

long countdown_seen(void)
{
    return atomic_load(&seen);
}

static bool fails(void)
{
    return atomic_fetch_add(&seen, 1) + 1 == atomic_load(&due);
}

void *counted_malloc(size_t size);
void *counted_calloc(size_t n, size_t size);
void *counted_realloc(void *p, size_t size);
void *counted_reallocarray(void *p, size_t n, size_t size);
char *counted_strdup(const char *s);
char *counted_strndup(const char *s, size_t n);
void *counted_nn_allocmsg(size_t size, int type);
void *counted_raft_malloc(size_t size);

void *counted_malloc(size_t size)
{
    return fails() ? NULL : malloc(size);
}

void *counted_calloc(size_t n, size_t size)
{
    return fails() ? NULL : calloc(n, size);
}

void *counted_realloc(void *p, size_t size)
{
    return fails() ? NULL : realloc(p, size);
}

void *counted_reallocarray(void *p, size_t n, size_t size)
{
    return fails() ? NULL : reallocarray(p, n, size);
}

char *counted_strdup(const char *s)
{
    return fails() ? NULL : strdup(s);
}

char *counted_strndup(const char *s, size_t n)
{
    return fails() ? NULL : strndup(s, n);
}

void *counted_nn_allocmsg(size_t size, int type)
{
    return fails() ? NULL : nn_allocmsg(size, type);
}

void *counted_raft_malloc(size_t size)
{
    return fails() ? NULL : raft_malloc(size);
}

/* Aborts and exits */

_Noreturn void product_abort(void);
_Noreturn void product_exit(int status);
_Noreturn void __real_abort(void);
_Noreturn void __wrap_abort(void);
_Noreturn void __real_memory_exhausted(const char *what);
_Noreturn void __wrap_memory_exhausted(const char *what);

static bool counting_down;

/* Replaces abort() in the product only. assert() and other libraries call the C library's. */
void product_abort(void)
{
    __real_abort();
}

void product_exit(int status)
{
    if (counting_down && status != 0)
        _exit(EXITED);
    exit(status);
}

void __wrap_abort(void)
{
    if (!counting_down)
        __real_abort();
    _exit(FAILED);
}

void __wrap_memory_exhausted(const char *what)
{
    if (!counting_down)
        __real_memory_exhausted(what);
    _exit(STOPPED);
}

int countdown_patience(int ms)
{
    return counting_down ? ms / 10 : ms;
}

/* One run of one test */

int __real__cmocka_run_group_tests(const char *group, const struct CMUnitTest *tests, size_t n,
                                   CMFixtureFunction setup, CMFixtureFunction teardown);
int __wrap__cmocka_run_group_tests(const char *group, const struct CMUnitTest *tests, size_t n,
                                   CMFixtureFunction setup, CMFixtureFunction teardown);
const char *__asan_default_options(void);
void __lsan_do_leak_check(void) __attribute__((weak));

struct group {
    const char *name;
    CMFixtureFunction setup, teardown;
    long budget_ms; /* for each test; 0: unlimited */
    long seed;      /* selects the first allocation to fail */
    int output;     /* descriptor for the child's output; -1: inherited */
    long *seen;     /* the child's count of allocations, in shared memory */
};

/* The sanitizer handles crashes, because cmocka would report them as ordinary test failures. */
const char *__asan_default_options(void)
{
    return getenv("ASSENT_COUNTDOWN") == NULL
               ? ""
               : "exitcode=99:abort_on_error=0:handle_segv=2:handle_sigbus=2:handle_sigill=2:handle_sigfpe=2";
}

_Noreturn static void run_child(const struct group *g, const struct CMUnitTest *test, long n)
{
    cJSON_Hooks hooks = {counted_malloc, free};
    int rc;

    setpgid(0, 0);
    setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_SECONDS, CPU_SECONDS + 1});
    alarm(BLOCKED_SECONDS);
    if (g->output >= 0) {
        dup2(g->output, STDOUT_FILENO);
        dup2(g->output, STDERR_FILENO);
    }
    cJSON_InitHooks(&hooks);
    counting_down = n > 0;
    countdown_set(n);
    rc = __real__cmocka_run_group_tests(g->name, test, 1, g->setup, g->teardown);
    *g->seen = countdown_seen();
    countdown_set(0);
    fflush(NULL);
    if (rc == 0 && __lsan_do_leak_check != NULL)
        __lsan_do_leak_check();
    _exit(rc == 0 ? PASSED : FAILED);
}

static int run(const struct group *g, const struct CMUnitTest *test, long n)
{
    int status = 0;
    pid_t child;

    if (g->output >= 0 && (ftruncate(g->output, 0) < 0 || lseek(g->output, 0, SEEK_SET) < 0))
        return -1;
    fflush(NULL);
    child = fork();
    if (child == 0)
        run_child(g, test, n);
    if (child < 0 || waitpid(child, &status, 0) != child)
        return -1;
    kill(-child, SIGKILL);
    return status;
}

static bool acceptable(int status)
{
    static const int good[] = {PASSED, FAILED, FAILED_IN_THREAD, STOPPED};

    for (size_t i = 0; WIFEXITED(status) && i < sizeof good / sizeof *good; i++) {
        if (WEXITSTATUS(status) == good[i])
            return true;
    }
    return false;
}

/* All runs of one test */

static void show(const struct group *g, const char *test, long n, int status)
{
    char line[1024];
    FILE *f;

    if (WIFSIGNALED(status))
        printf("# %s, allocation %ld: signal %d\n", test, n, WTERMSIG(status));
    else
        printf("# %s, allocation %ld: exit status %d\n", test, n, WEXITSTATUS(status));
    if (g->output < 0 || lseek(g->output, 0, SEEK_SET) < 0 || (f = fdopen(dup(g->output), "r")) == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL)
        printf("#   %s", line);
    fclose(f);
}

static long now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static long common_divisor(long a, long b)
{
    return b == 0 ? a : common_divisor(b, a % b);
}

/* Returns a stride that visits every number from 1 to `total`, evenly spread even if the walk stops early. */
static long step_of(long total)
{
    long step = (long)((double)total * 0.618);

    while (step < 1 || common_divisor(step, total) != 1)
        step++;
    return step;
}

static bool may_try(const struct group *g, long n, long took_ms)
{
    return g->budget_ms == 0 || n < LEAST_TRIES || took_ms < g->budget_ms;
}

static bool count_down(const struct group *g, const struct CMUnitTest *test, size_t number)
{
    long start = now_ms(), total, step, n = 0, bad = 0;
    int status = run(g, test, 0);

    /* Retries, because a test that waits for other threads may time out on a busy machine. */
    for (int again = 0; again < 2 && acceptable(status) && WEXITSTATUS(status) != PASSED; again++)
        status = run(g, test, 0);
    if (!WIFEXITED(status) || WEXITSTATUS(status) != PASSED) {
        show(g, test->name, 0, status);
        printf("not ok %zu - %s\n", number, test->name);
        return false;
    }
    total = *g->seen;
    step = step_of(total);
    for (long at = g->seed; n < total && may_try(g, n, now_ms() - start); n++) {
        at = (at + step) % total;
        status = run(g, test, at + 1);
        if (acceptable(status))
            continue;
        show(g, test->name, at + 1, status);
        bad++;
    }
    printf("%s %zu - %s: %ld of %ld allocations failed, %ld ms\n", bad == 0 ? "ok" : "not ok", number,
           test->name, n, total, now_ms() - start);
    return bad == 0;
}

/* Handles ASSENT_COUNTDOWN=test:n, which runs that one case and shows its output. */
static int run_one(struct group *g, const char *which, const struct CMUnitTest *tests, size_t n)
{
    const char *colon = strchr(which, ':');
    size_t len = (size_t)(colon - which);

    g->output = -1;
    for (size_t i = 0; i < n; i++) {
        if (strlen(tests[i].name) == len && strncmp(tests[i].name, which, len) == 0)
            return acceptable(run(g, &tests[i], atol(colon + 1))) ? 0 : 1;
    }
    return 1;
}

int __wrap__cmocka_run_group_tests(const char *name, const struct CMUnitTest *tests, size_t n,
                                   CMFixtureFunction setup, CMFixtureFunction teardown)
{
    const struct rlimit no_core = {0, 0};
    const char *how = getenv("ASSENT_COUNTDOWN"), *seed = getenv("ASSENT_SEED");
    struct group g = {.name = name, .setup = setup, .teardown = teardown};
    int failed = 0;

    if (how == NULL)
        return __real__cmocka_run_group_tests(name, tests, n, setup, teardown);
    setrlimit(RLIMIT_CORE, &no_core);
    g.seen = mmap(NULL, sizeof *g.seen, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    g.output = memfd_create("output", MFD_CLOEXEC);
    if (g.seen == MAP_FAILED || g.output < 0)
        return 1;
    if (strchr(how, ':') != NULL)
        return run_one(&g, how, tests, n);
    g.budget_ms = atol(how);
    g.seed = seed != NULL ? atol(seed) : 0;
    printf("1..%zu\n", n);
    for (size_t i = 0; i < n; i++)
        failed += !count_down(&g, &tests[i], i + 1);
    return failed;
}
