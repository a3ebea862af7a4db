/* test_drivers: runs every scenario with each adapter for C, or with the adapter on the command line. See
 * README.md. */
#include <stdio.h>
#include <string.h>

#include "tests/e2e/drivers/adapter.h"
#include "tests/e2e/drivers/scenarios.h"
#include "tests/lib/world_internal.h"

enum { TEST_LIMIT = 256, TEST_NAME_SIZE = 128 };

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
    C_ADAPTER("enlist_mariadb", TRAIT_MARIADB | TRAIT_HANDLES),
    C_ADAPTER("steps_pg", TRAIT_POSTGRESQL | TRAIT_STEPS),
    C_ADAPTER("steps_pg_plain", TRAIT_POSTGRESQL | TRAIT_STEPS),
    C_ADAPTER("steps_mariadb", TRAIT_MARIADB | TRAIT_STEPS),
};

static struct pairing {
    char name[TEST_NAME_SIZE];
    struct adapter *adapter;
    const struct scenario *scenario;
} pairings[TEST_LIMIT];
static struct CMUnitTest tests[TEST_LIMIT];
static size_t n_tests;

static int open_group(void **state)
{
    (void)state;
    harness_open();
    return 0;
}

static void set_up_program(struct program *p, struct adapter *a, int i, enum route route)
{
    static const enum bank_id first[] = {
        [ROUTE_DIRECT] = BANK_PG_1, [ROUTE_REPLICATED] = BANK_REPLICATED, [ROUTE_POOLED] = BANK_POOLED};
    bool is_mariadb = (a->traits & TRAIT_MARIADB) != 0;
    char name[WORLD_NAME_SIZE];

    snprintf(name, sizeof name, "%s_%d", a->name, i);
    if (a->processes[i] == NULL)
        a->processes[i] = world_client_new(harness_kit.world, name, a->argv);
    p->process = a->processes[i];
    p->banks[0] = &harness_banks[is_mariadb ? BANK_MARIADB_1 : first[route]];
    p->banks[1] = &harness_banks[is_mariadb ? BANK_MARIADB_2 : BANK_PG_2];
}

static void run_pairing(void **state)
{
    const struct pairing *pairing = *state;
    struct scene scene = {.traits = pairing->adapter->traits};

    for (int i = 0; i < 2; i++)
        set_up_program(&scene.programs[i], pairing->adapter, i, pairing->scenario->route);
    pairing->scenario->run(&scene);
    for (int i = 0; i < 2; i++) {
        if (world_process_running(scene.programs[i].process))
            program_stop(&scene.programs[i]);
    }
}

static int tear_down(void **state)
{
    const struct pairing *pairing = *state;

    for (int i = 0; i < 2; i++)
        world_process_kill(pairing->adapter->processes[i]);
    harness_settle();
    return 0;
}

static void add_tests(struct adapter *a)
{
    for (const struct scenario *s = scenarios; s->name != NULL; s++) {
        struct pairing *pairing = &pairings[n_tests];

        if (s->exclusion != NULL && (s->exclusion->trait & a->traits) != 0) {
            printf("# %s.%s does not apply: %s\n", a->name, s->name, s->exclusion->reason);
            continue;
        }
        assert_true(n_tests < TEST_LIMIT);
        *pairing = (struct pairing){.adapter = a, .scenario = s};
        snprintf(pairing->name, sizeof pairing->name, "%s.%s", a->name, s->name);
        tests[n_tests++] = (struct CMUnitTest){pairing->name, run_pairing, NULL, tear_down, pairing};
    }
}

/* Reads NAME KIND PROGRAM [ARGUMENT…]. */
static bool parse_adapter(int argc, char **argv, struct adapter *a)
{
    if (argc < 4 || (strcmp(argv[2], "postgresql") != 0 && strcmp(argv[2], "mariadb") != 0))
        return false;
    a->name = argv[1];
    a->traits = TRAIT_STEPS | (strcmp(argv[2], "mariadb") == 0 ? TRAIT_MARIADB : TRAIT_POSTGRESQL);
    a->argv = (const char *const *)argv + 3;
    return true;
}

int main(int argc, char **argv)
{
    static const struct world_job jobs[] = {{"adapter", adapter_run}, {NULL}};
    static struct adapter given;

    world_client_main(argc, argv, jobs);
    if (argc == 1) {
        for (size_t i = 0; i < sizeof c_adapters / sizeof *c_adapters; i++)
            add_tests(&c_adapters[i]);
    } else if (parse_adapter(argc, argv, &given)) {
        add_tests(&given);
    } else {
        fprintf(stderr, "usage: %s [NAME postgresql|mariadb /PATH/TO/PROGRAM [ARGUMENT...]]\n", argv[0]);
        return 2;
    }
    return harness_close(_cmocka_run_group_tests("tests", tests, n_tests, open_group, NULL));
}
