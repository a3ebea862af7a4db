/* test_fuzz_corpus: runs every fuzz target, without a fuzzer, on its seeds, on the corpus in tests/fuzz/corpus,
 * and on mutations of both (tests/fuzz/fuzz.h).
 *
 * A failure prints the mutation's number. ASSENT_FUZZ="target number" runs only that mutation. */
#include <dirent.h>
#include <signal.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/mutate.h"
#include "tests/lib/test.h"

enum { INPUTS = 2048, LIMIT = 1 << 16 };

/* The target that is running, its inputs, and how far it has come. */
static struct {
    struct fuzz_sink sink; /* must be the first member */
    const struct fuzz_target *target;
    struct buf inputs[INPUTS];
    size_t n;
    char names[INPUTS][64];
    uint64_t number; /* the current mutation, or 0 for the unchanged input */
    size_t input;
} current;

/* Prints the current input and mutation, so that a crash can be reproduced. */
static void print_where(void)
{
    if (current.target == NULL)
        return;
    fprintf(stderr, "fuzz target %s: input %s, mutation %llu; again: ASSENT_FUZZ=\"%s %llu\"\n",
            current.target->name, current.names[current.input], (unsigned long long)current.number,
            current.target->name, (unsigned long long)current.number);
}

static void on_abort(int signal_number)
{
    print_where();
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

void __sanitizer_set_death_callback(void (*callback)(void)) __attribute__((weak));

static void add_input(struct fuzz_sink *sink, const void *data, size_t len)
{
    struct buf *b = &current.inputs[current.n];

    (void)sink;
    assert_true(current.n < INPUTS);
    buf_init(b);
    buf_put_bytes(b, data, len);
    snprintf(current.names[current.n], sizeof current.names[0], "seed %zu", current.n);
    current.n++;
}

static void add_file(const char *directory, const char *name)
{
    static uint8_t data[LIMIT];
    char path[1024];
    FILE *f;

    snprintf(path, sizeof path, "%s/%s", directory, name);
    f = fopen(path, "rb");
    assert_non_null(f);
    add_input(NULL, data, fread(data, 1, sizeof data, f));
    snprintf(current.names[current.n - 1], sizeof current.names[0], "%.60s", name);
    fclose(f);
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

/* Adds the inputs of a target's packed corpus, which has one on each line. A new target has no corpus yet. */
static void add_packed(const char *corpus, const char *target)
{
    static uint8_t data[LIMIT];
    char path[512], *line = NULL;
    size_t capacity = 0, len;
    FILE *f;

    snprintf(path, sizeof path, "%s/%s.base64", corpus, target);
    f = fopen(path, "r");
    if (f == NULL)
        return;
    for (unsigned number = 1; getline(&line, &capacity, f) > 0; number++) {
        if (sodium_base642bin(data, sizeof data, line, strlen(line), "\n", &len, NULL,
                              sodium_base64_VARIANT_ORIGINAL) != 0)
            fail_msg("%s:%u is not base64", path, number);
        add_input(NULL, data, len);
        snprintf(current.names[current.n - 1], sizeof current.names[0], "%s.base64:%u", target, number);
    }
    free(line);
    fclose(f);
}

/* Adds the inputs that once exposed a bug. Each is a file in the target's directory, if it has one. */
static void add_found(const char *corpus, const char *target)
{
    struct dirent **entries;
    char directory[512];
    int n;

    snprintf(directory, sizeof directory, "%s/%s", corpus, target);
    n = scandir(directory, &entries, NULL, by_name);
    for (int i = 0; i < n; i++) {
        if (entries[i]->d_name[0] != '.')
            add_file(directory, entries[i]->d_name);
        free(entries[i]);
    }
    if (n >= 0)
        free(entries);
}

/* Locates the corpus relative to this program, which is in build/V/tests/unit. */
static void add_corpus(const char *target)
{
    char corpus[384], self[256];
    ssize_t len = readlink("/proc/self/exe", self, sizeof self - 1);

    assert_true(len > 0);
    self[len] = '\0';
    *strrchr(self, '/') = '\0';
    snprintf(corpus, sizeof corpus, "%s/../../../../tests/fuzz/corpus", self);
    assert_int_equal(access(corpus, R_OK), 0);
    add_packed(corpus, target);
    add_found(corpus, target);
}

static void run_exact(const struct buf *b)
{
    uint8_t *exact = malloc(b->len > 0 ? b->len : 1);

    assert_non_null(exact);
    if (b->len > 0)
        memcpy(exact, b->data, b->len);
    current.target->run(exact, b->len);
    free(exact);
}

static void run_mutation(uint64_t number)
{
    struct buf b;

    buf_init(&b);
    current.number = number;
    current.input = (size_t)(number % current.n);
    mutate(&b, &current.inputs[current.input], &current.inputs[(size_t)(number * 7 / 3 % current.n)], number,
           LIMIT);
    run_exact(&b);
    buf_release(&b);
}

static void run_all(void)
{
    current.number = 0;
    for (current.input = 0; current.input < current.n; current.input++)
        run_exact(&current.inputs[current.input]);
    for (uint64_t number = 1; number <= current.target->mutations; number++)
        run_mutation(number);
}

static void test_target(void **state)
{
    const char *wanted = getenv("ASSENT_FUZZ");
    size_t len;

    current.target = *state;
    current.n = 0;
    current.sink.put = add_input;
    current.target->seed(&current.sink);
    add_corpus(current.target->name);
    assert_true(current.n > 0);
    len = strlen(current.target->name);
    if (wanted == NULL)
        run_all();
    else if (strncmp(wanted, current.target->name, len) == 0 && wanted[len] == ' ')
        run_mutation(strtoull(wanted + len, NULL, 10));
    for (size_t i = 0; i < current.n; i++)
        buf_release(&current.inputs[i]);
    current.target = NULL;
}

ON_START(report_crashes)
{
    signal(SIGABRT, on_abort);
    signal(SIGSEGV, on_abort);
    if (__sanitizer_set_death_callback != NULL)
        __sanitizer_set_death_callback(print_where);
}

MORE_TESTS(add_targets)
{
    for (const struct fuzz_target *t = fuzz_targets(); t->name != NULL; t++)
        test_add(&(struct test){.name = t->name, .run = test_target, .state = t});
}
