/* test_progress: what `status` and `doctor` say about a recovery. The test reports in place of an agent, so the
 * figures do not depend on the machine. */
#include <string.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/load/decisions.h"

static struct world *world;
static struct wire_resource banks[2] = {
    {.name = "bank_a", .kind = "postgresql", .up = 1, .found = 9000, .resolved = 1000, .rate = 2000},
    {.name = "bank_b", .kind = "postgresql", .up = 1, .found = 5000, .resolved = 1000, .rate = 100},
};

struct expected {
    const char *verb, *text;
    struct world_output output;
};

static bool is_shown(void *arg)
{
    struct expected *x = arg;

    assert_int_equal(decisions_report(world, banks, NULL), TX_OK);
    world_output_release(&x->output);
    x->output = world_admin(world, WORLD_ARGS(x->verb));
    return strstr(x->output.text, x->text) != NULL;
}

static void assert_shown(const char *verb, const char *text)
{
    struct expected x = {.verb = verb, .text = text};

    if (!world_wait(KIT_SETTLE_MS, is_shown, &x))
        fail_msg("expected \"%s\" in:\n%s", text, x.output.text);
    world_output_release(&x.output);
}

FIXTURE(open_world)
{
    world = world_new(&(struct world_options){.name = "progress", .no_fsync = true});
    world_process_start_ready(world_coordinator_new(world, "coordinator", NULL), NULL);
}

SUITE(.open = open_world);

TEST(test_the_slowest_resource_sets_the_remaining_time)
{
    assert_shown("status", "2000 of 14000 resolved, 12000 remaining, 2100/s, about 40s to go");
    assert_shown(
        "doctor",
        "1000 of 9000 branches in doubt are resolved, 2000 per second; the remaining ones take about 5 s");
}

TEST(test_a_stuck_resource_leaves_the_time_open)
{
    banks[1].rate = 0;
    assert_shown("status", "12000 remaining, 2000/s\n");
    assert_shown("doctor", "1000 of 5000 branches in doubt are resolved, with no recent progress");
}
