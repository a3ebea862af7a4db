/* test_corrupted_messages: under load, a man in the middle (tests/lib/middle.h) corrupts, drops, duplicates,
 * delays and misroutes messages, and silences connections without closing them. Transactions must stay atomic,
 * and every reported outcome must be true. */
#include "tests/lib/middle.h"

static struct middle middle;
static struct kit *const kit = &middle.kit;

enum {
    DISTURBED_MS = 1000,
    MIN_DISTURBED = 2, /* at least this many messages must be disturbed in that time */
};

static int set_up(void **state)
{
    (void)state;
    middle_settle(&middle);
    return 0;
}

/* Diverts every fifth message into another connection of the same relay. */
static bool cross(void *ctx, struct relay *r, struct relay_message *m)
{
    unsigned *count = ctx;

    if (++*count % 5 != 0)
        return true;
    for (unsigned other = m->connection + 8; other > 0; other--) {
        if (other != m->connection && relay_say(r, other, m->way, m->body, m->len))
            return false;
    }
    return true;
}

/* Applies the plan to the relays from `first` to `last`, under load. The nodes' client and peer relays
 * alternate, so it takes every second one of those. */
static void disturb(const struct relay_plan *plan, int first, int last, enum kit_mode mode)
{
    size_t before = middle_disturbed(&middle);

    kit_load_begin(kit, mode);
    for (int i = first; i <= last; i += first < MIDDLE_FIRST_AGENT ? 2 : 1)
        relay_plan(middle.relays[i], plan);
    kit_hear(kit->load.client, &kit->load.account, DISTURBED_MS);
    if (middle_disturbed(&middle) - before < MIN_DISTURBED)
        fail_msg("%zu messages alone were disturbed", middle_disturbed(&middle) - before);
    middle_plan(&middle, NULL);
    kit_load_end_mixed(kit);
}

/* `flips` corrupts messages and nanomsg's length prefixes. `flips_alone` spares the prefixes, for Unix sockets:
 * nanomsg 1.1.5 aborts on a bad prefix there, so anyone who can write to the socket can end the program. */
static const struct relay_plan flips = {.flip = 150, .break_frame = 30};
static const struct relay_plan flips_alone = {.flip = 150};

static void test_bits_to_callers(void **state)
{
    (void)state;
    disturb(&flips, 0, MIDDLE_FIRST_AGENT - 2, KIT_CROWD);
}

static void test_bits_between_peers(void **state)
{
    (void)state;
    disturb(&flips, 1, MIDDLE_FIRST_AGENT - 1, KIT_DIRECT);
}

static void test_bits_to_agents(void **state)
{
    (void)state;
    disturb(&flips_alone, MIDDLE_FIRST_AGENT, MIDDLES - 1, KIT_REMOTE);
}

/* Existing connections stay open but drop all requests, while new connections work */

static unsigned last[MIDDLES];

static bool swallow(void *ctx, struct relay *r, struct relay_message *m)
{
    (void)r;
    return m->connection > *(unsigned *)ctx || m->way == RELAY_TO_CALLER;
}

static void swallow_all(int first, int step, int limit)
{
    for (int i = first; i < limit; i += step) {
        const struct relay_plan plan = {.hook = swallow, .ctx = &last[i]};

        last[i] = relay_connection(middle.relays[i]);
        relay_plan(middle.relays[i], &plan);
    }
}

static void test_dead_lines_between_peers(void **state)
{
    (void)state;
    kit_load_begin(kit, KIT_DIRECT);
    for (int i = 1; i < MIDDLE_FIRST_AGENT; i += 2) {
        swallow_all(i, 2, i + 1);
        kit_load_progress(kit, KIT_LOAD_PROGRESS);
        (void)kit_await_group(kit);
    }
    kit_load_end_mixed(kit);
}

static void test_dead_lines_to_callers(void **state)
{
    (void)state;
    kit_load_begin(kit, KIT_REMOTE);
    swallow_all(0, 2, MIDDLE_FIRST_AGENT);
    kit_load_progress(kit, KIT_LOAD_PROGRESS);
    kit_load_end_mixed(kit);
}

static void test_dead_lines_to_agents(void **state)
{
    (void)state;
    kit_load_begin(kit, KIT_REMOTE);
    swallow_all(MIDDLE_FIRST_AGENT, 1, MIDDLES);
    kit_load_progress(kit, KIT_LOAD_PROGRESS);
    kit_load_end_mixed(kit);
}

static void test_rough(void **state)
{
    static const struct relay_plan plan = {.lose = 50, .twice = 200, .late = 300};

    (void)state;
    disturb(&plan, 0, MIDDLE_FIRST_AGENT - 2, KIT_CROWD);
}

static void test_rough_to_agents(void **state)
{
    static const struct relay_plan plan = {.lose = 50, .twice = 200, .late = 300};

    (void)state;
    disturb(&plan, MIDDLE_FIRST_AGENT, MIDDLES - 1, KIT_REMOTE);
}

/* Four requests are open at once, and answers arrive under the id of the wrong request. */
static void test_answers_misplaced(void **state)
{
    static const struct relay_plan plan = {.misplace = 500};

    (void)state;
    kit_load_begin(kit, KIT_CROWD);
    middle_plan(&middle, &plan);
    kit_load_progress(kit, 10 * KIT_LOAD_PROGRESS);
    middle_plan(&middle, NULL);
    assert_true(middle_disturbed(&middle) > 0);
    kit_load_end(kit);
}

static void test_connections_crossed(void **state)
{
    static unsigned count;
    static const struct relay_plan plan = {.hook = cross, .ctx = &count};

    (void)state;
    disturb(&plan, 0, MIDDLE_FIRST_AGENT - 2, KIT_CROWD);
}

/* The group */

static int open_group(void **state)
{
    (void)state;
    middle_open(&middle, "disturbed");
    return 0;
}

#define TEST(f) cmocka_unit_test_setup(f, set_up)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(test_answers_misplaced),    TEST(test_connections_crossed),      TEST(test_bits_to_callers),
        TEST(test_bits_between_peers),   TEST(test_bits_to_agents),           TEST(test_rough),
        TEST(test_rough_to_agents),      TEST(test_dead_lines_between_peers), TEST(test_dead_lines_to_callers),
        TEST(test_dead_lines_to_agents),
    };

    kit_main(argc, argv);
    return middle_close(&middle, cmocka_run_group_tests(tests, open_group, NULL));
}
