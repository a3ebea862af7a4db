/* test_drivers: runs every scenario with each adapter for C, or with the adapters on the command line. See
 * README.md. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/e2e/drivers/adapter.h"
#include "tests/e2e/drivers/scenarios.h"
#include "tests/lib/test.h"
#include "tests/lib/world/world_internal.h"

enum { ADAPTER_LIMIT = 16, TEST_LIMIT = 2048, TEST_NAME_SIZE = 128 };

struct adapter {
    const char *name;
    unsigned traits;
    const char *const *argv;
    struct world_process *processes[2]; /* NULL until its first test */
};

#define C_ADAPTER(name, traits)                                            \
    {                                                                      \
        name, traits, WORLD_ARGS(WORLD_SELF, "--client", "adapter", name), \
        {                                                                  \
            NULL                                                           \
        }                                                                  \
    }

static struct adapter c_adapters[] = {
    C_ADAPTER("enlist_pg", TRAIT_POSTGRESQL | TRAIT_HANDLES),
    C_ADAPTER("enlist_mariadb", TRAIT_MARIADB | TRAIT_RETURNS_ERRORS | TRAIT_HANDLES),
    C_ADAPTER("steps_pg", TRAIT_POSTGRESQL | TRAIT_STEPS | TRAIT_BLIND),
    C_ADAPTER("steps_pg_tags", TRAIT_POSTGRESQL | TRAIT_STEPS | TRAIT_NOTES),
    C_ADAPTER("steps_pg_copy", TRAIT_POSTGRESQL | TRAIT_STEPS | TRAIT_NOTES),
    C_ADAPTER("steps_pg_late_copy", TRAIT_POSTGRESQL | TRAIT_STEPS | TRAIT_NOTES),
    C_ADAPTER("announcing_pg", TRAIT_POSTGRESQL | TRAIT_STEPS | TRAIT_NOTES),
    C_ADAPTER("steps_pg_plain", TRAIT_POSTGRESQL | TRAIT_STEPS | TRAIT_BLIND),
    C_ADAPTER("steps_mariadb", TRAIT_MARIADB | TRAIT_RETURNS_ERRORS | TRAIT_STEPS | TRAIT_BLIND),
    C_ADAPTER("counting_mariadb",
              TRAIT_MARIADB | TRAIT_RAISES_ERRORS | TRAIT_STEPS | TRAIT_BLIND | TRAIT_COUNTS),
    C_ADAPTER("announcing_mariadb", TRAIT_MARIADB | TRAIT_RAISES_ERRORS | TRAIT_STEPS | TRAIT_BLIND),
    C_ADAPTER("checking_mariadb", TRAIT_MARIADB | TRAIT_RAISES_ERRORS | TRAIT_HANDLES | TRAIT_VOUCHES),
};

static struct pairing {
    char name[TEST_NAME_SIZE];
    struct adapter *adapter;
    const struct scenario *scenario;
    bool has_passed;
} pairings[TEST_LIMIT];
static size_t n_pairings;

FIXTURE(open_group)
{
    harness_open();
}

FIXTURE(close_group)
{
    harness_close();
    for (const struct pairing *p = pairings; p < pairings + n_pairings; p++) {
        for (int i = 0; i < 2; i++) {
            struct world_process *process = p->adapter->processes[i];

            if (process != NULL && world_process_running(process))
                program_quit(process);
        }
    }
}

static void set_up_program(struct program *p, struct adapter *a, int i, const struct scenario *s)
{
    static const enum bank_id first[] = {[ROUTE_DIRECT] = BANK_PG_1,
                                         [ROUTE_REPLICATED] = BANK_REPLICATED,
                                         [ROUTE_POOLED] = BANK_POOLED,
                                         [ROUTE_PGPOOL] = BANK_PGPOOL};
    bool is_mariadb = (a->traits & TRAIT_MARIADB) != 0;
    char name[WORLD_NAME_SIZE];

    snprintf(name, sizeof name, "%s_%d", a->name, i);
    if (a->processes[i] == NULL)
        a->processes[i] = world_client_new(harness_kit.world, name, a->argv);
    p->is_warm = s->is_warm;
    p->skips_counters = is_mariadb && (a->traits & (TRAIT_RETURNS_ERRORS | TRAIT_COUNTS | TRAIT_TESTING)) == 0;
    p->process = a->processes[i];
    p->banks[0] = harness_open_bank(is_mariadb ? BANK_MARIADB_1 : first[s->route]);
    p->banks[1] = harness_open_bank(is_mariadb ? BANK_MARIADB_2 : BANK_PG_2);
}

static void run_pairing(void **state)
{
    struct pairing *pairing = *state;
    struct scene scene = {.adapter = pairing->adapter->name, .traits = pairing->adapter->traits};

    for (int i = 0; i < 2; i++)
        set_up_program(&scene.programs[i], pairing->adapter, i, pairing->scenario);
    pairing->scenario->run(&scene);
    for (int i = 0; i < 2; i++)
        program_close(&scene.programs[i]);
    harness_assert_disconnected();
    pairing->has_passed = true;
}

FIXTURE(tear_down)
{
    const struct pairing *pairing = *state;

    for (int i = 0; i < 2 && !pairing->has_passed; i++)
        world_process_kill(pairing->adapter->processes[i]);
    harness_settle();
}

static bool uses_savepoint(const struct scenario *s)
{
    return strstr(s->name, "savepoint") != NULL;
}

/* Returns why the scenario does not apply, or NULL. */
static const char *find_exclusion(const struct scenario *s, unsigned traits)
{
    if (s->needs_daemons && (traits & TRAIT_TESTING) != 0)
        return "a testing client has no daemons";
    if (!s->involves_orm && (traits & TRAIT_ORM) != 0)
        return "an ORM has no part in it";
    if (uses_savepoint(s) && (traits & TRAIT_BORROWS) != 0)
        return "each statement has its own connection, which cannot roll back to another's savepoint";
    if (s->is_warm && (traits & TRAIT_REPEATS) != 0)
        return "libtx's shortcuts have been tested with the driver's other version";
    return s->exclusion != NULL && (s->exclusion->traits & traits) != 0 ? s->exclusion->reason : NULL;
}

/* Returns the scenario after `s` in all lists, or NULL. The first one is scenarios_work. */
static const struct scenario *next_scenario(const struct scenario *s)
{
    s++;
    return s->name != NULL ? s : s->next_list;
}

static void add_pairings(struct adapter *a)
{
    for (const struct scenario *s = scenarios_work; s != NULL; s = next_scenario(s)) {
        struct pairing *pairing = &pairings[n_pairings];

        if (find_exclusion(s, a->traits) != NULL) {
            printf("# %s.%s does not apply: %s\n", a->name, s->name, find_exclusion(s, a->traits));
            continue;
        }
        assert_true(n_pairings < TEST_LIMIT);
        *pairing = (struct pairing){.adapter = a, .scenario = s};
        snprintf(pairing->name, sizeof pairing->name, "%s.%s", a->name, s->name);
        n_pairings++;
    }
}

static unsigned parse_word(const char *word, size_t length)
{
    static const struct {
        const char *name;
        unsigned traits;
    } words[] = {
        {"postgresql", TRAIT_POSTGRESQL}, {"mariadb", TRAIT_MARIADB}, {"raising", TRAIT_RAISES_ERRORS},
        {"strict", TRAIT_STRICT},         {"testing", TRAIT_TESTING}, {"orm", TRAIT_ORM},
        {"borrowing", TRAIT_BORROWS},     {"again", TRAIT_REPEATS},
    };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strlen(words[i].name) == length && strncmp(word, words[i].name, length) == 0)
            return words[i].traits;
    }
    return 0;
}

/* Returns the traits of a KIND on the command line, such as mariadb-strict-testing, or 0. */
static unsigned parse_kind(const char *kind)
{
    unsigned traits = TRAIT_STEPS;

    do {
        size_t length = strcspn(kind, "-");
        unsigned trait = parse_word(kind, length);

        if (trait == 0)
            return 0;
        traits |= trait;
        kind += length;
    } while (*kind++ != 0);
    if ((traits & (TRAIT_MARIADB | TRAIT_RAISES_ERRORS | TRAIT_STRICT)) == TRAIT_MARIADB)
        traits |= TRAIT_RETURNS_ERRORS;
    return ((traits & TRAIT_POSTGRESQL) != 0) != ((traits & TRAIT_MARIADB) != 0) ? traits : 0;
}

/* Reads NAME KIND PROGRAM [ARGUMENT…], several times with "--" between them. Each "--" becomes the NULL that
 * ends the arguments. */
static bool add_given_adapters(char **args)
{
    static struct adapter given[ADAPTER_LIMIT];

    for (struct adapter *a = given; *args != NULL; a++) {
        size_t n = 0;

        while (args[n] != NULL && strcmp(args[n], "--") != 0)
            n++;
        if (a == given + ADAPTER_LIMIT || n < 3 || parse_kind(args[1]) == 0)
            return false;
        *a = (struct adapter){
            .name = args[0], .traits = parse_kind(args[1]), .argv = (const char *const *)args + 2};
        add_pairings(a);
        if (args[n] != NULL)
            args[n++] = NULL;
        args += n;
    }
    return true;
}

static void list_scenarios(unsigned traits)
{
    for (const struct scenario *s = scenarios_work; s != NULL; s = next_scenario(s)) {
        if (find_exclusion(s, traits) == NULL)
            puts(s->name);
    }
}

CLIENT("adapter", adapter_run);

ON_START(read_arguments)
{
    if (argc == 1) {
        for (size_t i = 0; i < sizeof c_adapters / sizeof *c_adapters; i++)
            add_pairings(&c_adapters[i]);
    } else if (argc == 2 && strcmp(argv[1], "--adapters") == 0) {
        for (size_t i = 0; i < sizeof c_adapters / sizeof *c_adapters; i++)
            puts(c_adapters[i].name);
        exit(0);
    } else if (argc == 3 && strcmp(argv[1], "--list") == 0 && parse_kind(argv[2]) != 0) {
        list_scenarios(parse_kind(argv[2]));
        exit(0);
    } else if (!add_given_adapters(argv + 1)) {
        fputs("usage: test_drivers [NAME KIND /PATH/TO/PROGRAM [ARGUMENT...] [-- NAME ...]]\n"
              "       test_drivers --list KIND\n"
              "       test_drivers --adapters\n"
              "KIND is postgresql, mariadb, or another one of tests/e2e/drivers/README.md.\n",
              stderr);
        exit(2);
    }
}

SUITE(.open = open_group, .close = close_group, .tear_down = tear_down);

MORE_TESTS(add_tests)
{
    for (const struct pairing *p = pairings; p < pairings + n_pairings; p++)
        test_add(&(struct test){.name = p->name, .run = run_pairing, .state = p});
}
