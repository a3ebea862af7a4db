/* test_lost_machines: the keepalive of docs/operations/resources.md frees a lost machine's rows, and spares
 * healthy work. Without the recipe the locks last for 15 minutes or more, far beyond the tests' patience.
 *
 * Only the first case runs, unless ASSENT_LOST_MACHINES is set, as by `make test-lost-machines`. */
#include <signal.h>
#include <stdlib.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/test.h"
#include "tests/lib/world/vanish.h"

enum { BEYOND_RECIPE_MS = 18000 /* longer than any of its timers */, SHORT_CUT_MS = 2000 };

struct trial {
    const char *name, *kind, *fault;
    enum vanish_settings settings;
};

static struct vanish v;

ON_START(run_program)
{
    vanish_program_main(argc, argv);
}

static bool wants_all(void)
{
    return getenv("ASSENT_LOST_MACHINES") != NULL;
}

static void open_trial(const struct trial *t)
{
    v = (struct vanish){
        .kind = t->kind, .settings = t->settings, .fault = vanish_find_fault(t->fault), .fail = kit_fail};
    vanish_open(&v);
}

FIXTURE(close_trial)
{
    assert_true(world_free_all(test_has_failed()));
}

SUITE(.tear_down = close_trial);

static void check_rows_are_freed(void **state)
{
    long wait_ms;

    open_trial(*state);
    wait_ms = vanish_measure_ms(&v, VANISH_PATIENCE_MS);
    if (wait_ms < 0)
        fail_msg("the rows stay locked");
    print_message("# the bystander waited %ld ms\n", wait_ms);
    vanish_check_books(&v);
}

/* bank_b is PostgreSQL, so this needs the settings of both servers. */
static const struct trial short_loss[] = {{"mariadb.lost_open_branches", "mariadb", "open", VANISH_RECIPE}};
TEST_ROWS(short_loss, check_rows_are_freed);

static const struct trial losses[] = {
    {"postgresql.lost_open_branches", "postgresql", "open", VANISH_RECIPE},
    {"postgresql.lost_prepared_branches", "postgresql", "prepared", VANISH_RECIPE},
    {"postgresql.lost_waiter", "postgresql", "waiter", VANISH_RECIPE},
    {"postgresql.lost_agent", "postgresql", "agent", VANISH_INSTALLED},
    {"postgresql.lost_busy_machine", "postgresql", "busy", VANISH_RECIPE},
    {"only_postgresql.lost_first_host", "postgresql", "database", VANISH_RECIPE},
    {"only_postgresql.lost_first_host_in_use", "postgresql", "connected", VANISH_RECIPE},
    {"only_postgresql.lost_behind_pooler", "postgresql", "pooled", VANISH_RECIPE},
    {"mariadb.lost_prepared_branches", "mariadb", "prepared", VANISH_RECIPE},
    {"mariadb.lost_waiter", "mariadb", "waiter", VANISH_RECIPE},
    {"mariadb.lost_agent", "mariadb", "agent", VANISH_RECIPE},
    {"mariadb.lost_busy_machine", "mariadb", "busy", VANISH_RECIPE},
    {"mysql.lost_open_branches", "mysql", "open", VANISH_RECIPE},
    {"mysql.lost_prepared_branches", "mysql", "prepared", VANISH_RECIPE},
    {"mysql.lost_waiter", "mysql", "waiter", VANISH_RECIPE},
    {"mysql.lost_agent", "mysql", "agent", VANISH_RECIPE},
    {"mysql.lost_busy_machine", "mysql", "busy", VANISH_RECIPE},
};
TEST_ROWS(losses, check_rows_are_freed, .only_if = wants_all);

/* The controls show that the settings free the rows, and that the fault closes no connection. */
static void check_rows_stay_locked(void **state)
{
    open_trial(*state);
    assert_true(vanish_measure_ms(&v, BEYOND_RECIPE_MS) < 0);
}

static const struct trial controls[] = {
    {"postgresql.keeps_an_agents_locks_without_keepalive", "postgresql", "agent", VANISH_KEEPALIVE_OFF},
    {"mariadb.keeps_prepared_locks_by_default", "mariadb", "prepared", VANISH_INSTALLED},
    {"mysql.keeps_an_agents_locks_by_default", "mysql", "agent", VANISH_INSTALLED},
};
TEST_ROWS(controls, check_rows_stay_locked, .only_if = wants_all);

/* Each program has its own rows, and must commit at its first attempt. */
static void check_healthy_work_survives(void **state)
{
    enum { SLOW_READER, LONG, LONG_REMOTE, FROZEN, CUT, PROGRAMS };
    struct world_process *programs[PROGRAMS];

    open_trial(*state);
    for (unsigned i = 0; i < PROGRAMS; i++)
        programs[i] = vanish_start_program(&v, NULL, i == LONG_REMOTE ? "remote" : "direct", i + 1);
    for (unsigned i = 0; i < PROGRAMS; i++) {
        world_client_tell(programs[i], i == SLOW_READER ? "read" : "hold");
        vanish_expect(&v, programs[i], "paused");
    }
    world_process_signal(programs[FROZEN], SIGSTOP);
    /* Begin the cuts shortly before the first probe, so that they swallow two. */
    world_sleep_ms(SHORT_CUT_MS * 3 / 4);
    world_host_interrupt(world_process_host(programs[CUT]), SHORT_CUT_MS);
    world_host_interrupt(world_process_host(v.agent), SHORT_CUT_MS);
    world_sleep_ms(BEYOND_RECIPE_MS);
    world_process_signal(programs[FROZEN], SIGCONT);
    for (unsigned i = 0; i < PROGRAMS; i++) {
        world_client_tell(programs[i], "resume");
        vanish_expect(&v, programs[i], "committed");
    }
    vanish_check_books(&v);
}

static const struct trial healthy[] = {
    {"postgresql.keeps_healthy_work", "postgresql", "none", VANISH_RECIPE},
    {"mariadb.keeps_healthy_work", "mariadb", "none", VANISH_RECIPE},
    {"mysql.keeps_healthy_work", "mysql", "none", VANISH_RECIPE},
};
TEST_ROWS(healthy, check_healthy_work_survives, .only_if = wants_all);
