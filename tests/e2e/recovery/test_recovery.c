/* test_recovery: an agent starts with ten thousand branches in doubt. Each must get the right outcome, with
 * bounded memory and at the database's pace. The operator can see the progress. */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/load/doubts.h"

enum {
    COMMITS = 5000,
    ABORTS = 5000,
    MANY = COMMITS + ABORTS,
    LOG_LINES = 100,     /* far fewer than one line per branch */
    PEAK_KIB = 64 << 10, /* a daemon's base memory plus 1 to 2 KiB per branch */
};

static struct world *world;
static struct world_server *bank;
static struct world_process *coordinator, *agent;

/* The agent's first start registers the resource. */
FIXTURE(open_group)
{
    struct world_options options = {.name = "recovery", .no_fsync = true, .fail = kit_fail};
    struct world_server_options server = {.max_prepared_transactions = MANY + 100};

    world = world_new(&options);
    coordinator = world_coordinator_new(world, "coordinator", NULL);
    world_process_start_ready(coordinator, NULL);
    bank = world_server_new(world, "bank", &server);
    agent = world_agent_new(world, "agent", &bank, 1, NULL);
}

static cJSON *the_resource(cJSON *answer)
{
    return cJSON_GetArrayItem(cJSON_GetObjectItem(answer, "resources"), 0);
}

static bool resource_is_up(void *arg)
{
    (void)arg;
    return world_resources_up(world, NULL) > 0;
}

/* Runs the agent until the resource is up, then stops it so that the test can leave branches in doubt. */
FIXTURE(set_up)
{
    if (!world_process_running(coordinator))
        world_process_start_ready(coordinator, NULL);
    world_process_start_ready(agent, NULL);
    assert_true(world_wait(KIT_SETTLE_MS, resource_is_up, NULL));
    assert_int_equal(world_process_stop(agent), 0);
}

FIXTURE(tear_down)
{
    if (world_process_running(agent))
        assert_int_equal(world_process_stop(agent), 0);
}

/* What the operator sees of a recovery under way. */
struct seen {
    const struct doubts *doubts;
    bool in_json, in_tables;
};

static void look(struct seen *s)
{
    cJSON *answer = world_admin_json(world, WORLD_ARGS("resources"), NULL);
    cJSON *v = cJSON_GetObjectItem(the_resource(answer), "recovery");
    struct world_output o;

    if (cJSON_IsObject(v)) {
        double found = cJSON_GetNumberValue(cJSON_GetObjectItem(v, "found"));

        s->in_json = true;
        assert_in_range((long)found, MANY - 100, MANY); /* some may be resolved before the first look */
        assert_true(found == cJSON_GetNumberValue(cJSON_GetObjectItem(v, "resolved")) +
                                 cJSON_GetNumberValue(cJSON_GetObjectItem(v, "remaining")));
        assert_true(cJSON_GetNumberValue(cJSON_GetObjectItem(v, "rate")) >= 0);
    }
    cJSON_Delete(answer);
    if (!s->in_json)
        return;
    o = world_admin(world, WORLD_ARGS("status"));
    s->in_tables = s->in_tables || strstr(o.text, "resolved, ") != NULL;
    world_output_release(&o);
}

static bool is_over(void *arg)
{
    struct seen *s = arg;

    if (!s->in_tables)
        look(s);
    return doubts_are_resolved(bank, s->doubts);
}

static cJSON *transactions_of(cJSON *answer)
{
    return cJSON_GetObjectItem(answer, "transactions");
}

static unsigned long sequence_of(const cJSON *transaction)
{
    unsigned long sequence = 0;

    assert_int_equal(
        sscanf(cJSON_GetStringValue(cJSON_GetObjectItem(transaction, "id")), "%*[^-]-%*[^-]-%lu-", &sequence),
        1);
    return sequence;
}

/* Asserts that txadmin lists all decided transactions in order, although they do not fit in one message. */
static void assert_all_listed(void)
{
    cJSON *answer = world_admin_json(world, WORLD_ARGS("transactions"), NULL), *t;
    struct world_output o = world_admin(world, WORLD_ARGS("transactions"));
    unsigned long next = 1;
    size_t lines = 0;

    cJSON_ArrayForEach(t, transactions_of(answer))
    {
        assert_int_equal(sequence_of(t), next++);
    }
    assert_int_equal(next, COMMITS + 1);
    assert_true(cJSON_IsFalse(cJSON_GetObjectItem(answer, "truncated")));
    for (const char *at = o.text; (at = strchr(at, '\n')) != NULL; at++)
        lines++;
    /* Add the header line, and the note that appears once the stopped agent counts as gone. */
    assert_int_equal(lines, COMMITS + 1 + (strstr(o.text, "(this list may be incomplete") != NULL));
    world_output_release(&o);
    cJSON_Delete(answer);
    answer = world_admin_json(world, WORLD_ARGS("transactions", "--limit", "1500"), NULL);
    assert_int_equal(cJSON_GetArraySize(transactions_of(answer)), 1500);
    assert_true(cJSON_IsTrue(cJSON_GetObjectItem(answer, "truncated")));
    assert_true(cJSON_GetNumberValue(cJSON_GetObjectItem(answer, "total")) == (int)COMMITS);
    cJSON_Delete(answer);
}

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_ten_thousand_branches)
{
    const struct doubts d = {.commits = COMMITS, .aborts = ABORTS};
    struct seen seen = {.doubts = &d};

    doubts_make(world, bank, &d);
    assert_int_equal(world_prepared_count(bank), MANY);
    assert_all_listed();
    world_process_start_ready(agent, NULL);
    assert_true(world_wait(2 * KIT_SETTLE_MS, is_over, &seen));
    assert_true(seen.in_json);
    assert_true(seen.in_tables);
    world_process_await(agent, "remaining=0", KIT_SETTLE_MS);
    assert_true(world_process_logged(agent, "event=recovery resource=bank state=begins"));
    assert_true(world_process_logged(agent, "event=recovery resource=bank state=ends"));
    assert_in_range(world_process_log_lines(agent), 1, LOG_LINES);
    print_message("# peak memory: agent %ld KiB, coordinator %ld KiB\n", world_process_peak_kib(agent),
                  world_process_peak_kib(coordinator));
#ifndef __SANITIZE_ADDRESS__
    assert_in_range(world_process_peak_kib(agent), 1, PEAK_KIB);
    assert_in_range(world_process_peak_kib(coordinator), 1, PEAK_KIB);
#endif
}

/* The agent must not look up the owner for each branch: that query gets slower the more branches are
 * prepared. */
TEST(test_the_owner_is_found_out_once)
{
    const struct doubts d = {.commits = 600};
    struct seen seen = {.doubts = &d, .in_tables = true};
    long long failed;

    doubts_make(world, bank, &d);
    failed = world_sql_number(bank, "SELECT xact_rollback FROM pg_stat_database WHERE datname = 'bank'");
    world_process_start_ready(agent, NULL);
    assert_true(world_wait(KIT_SETTLE_MS, is_over, &seen));
    assert_int_equal(world_process_stop(agent), 0); /* backends flush their statistics on exit */
    world_sleep_ms(1000);
    failed =
        world_sql_number(bank, "SELECT xact_rollback FROM pg_stat_database WHERE datname = 'bank'") - failed;
    /* A try under the agent's own role fails at most once per connection and round trip. */
    assert_in_range(failed, 0, 200);
}
