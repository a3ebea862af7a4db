/* test_agent_views: txadmin and the metrics show each of a resource's real agents, and doctor names those that
 * fail. The tests build on each other. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"

#define AGENT(metric, name) "assent_resource_agent_" metric "{resource=\"bank_a\",agent=\"" name "\""

static struct monitored leader;
static struct world_process *heavy;

FIXTURE(open_world)
{
    kit.world = world_new(&(struct world_options){.name = "agent_views", .no_fsync = true, .fail = kit_fail});
    monitored_init(&leader, kit.world);
    leader.process = world_coordinator_new(kit.world, "coordinator", WORLD_ARGS(MONITORED_FLAGS(&leader)));
    world_process_start_ready(leader.process, NULL);
    kit.bank[0] = world_server_new(kit.world, "bank_a", NULL);
}

static struct world_process *start_agent(const char *name, const char *weight)
{
    struct world_process *p = world_agent_new(kit.world, name, kit.bank, 1, WORLD_ARGS("--weight", weight));

    world_process_start_ready(p, NULL);
    return p;
}

static bool prints(const char *verb, const char *part)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS(verb));
    bool has_part = strstr(o.text, part) != NULL;

    assert_int_equal(o.code, 0);
    world_output_release(&o);
    return has_part;
}

static void await_output(const char *verb, const char *part)
{
    kit_await_admin(&kit, WORLD_ARGS(verb), 0, part);
}

SUITE(.open = open_world);

TEST(test_a_lone_spare)
{
    start_agent("spare", "0");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "all its healthy agents have weight 0");
    monitored_await(&leader, "/metrics", AGENT("state", "spare") ",state=\"spare\"} 1");
    assert_false(prints("resources", "WEIGHT"));
}

TEST(test_shares_follow_weights)
{
    cJSON *answer;
    const cJSON *agents, *first;

    heavy = start_agent("heavy", "3");
    start_agent("light", "1");
    await_output("resources", "bank_a    heavy  serving       3    75%");
    await_output("resources", "bank_a    spare  spare         0     0%");
    monitored_await_value(&leader, AGENT("share", "light") "}", 0.25, 0.25);
    monitored_await_value(&leader, AGENT("weight", "heavy") "}", 3, 3);
    assert_false(prints("doctor", "weight 0"));
    answer = world_admin_json(kit.world, WORLD_ARGS("resources"), NULL);
    agents = json_member(cJSON_GetArrayItem(json_member(answer, "resources"), 0), "served_by");
    first = cJSON_GetArrayItem(agents, 0);
    assert_int_equal(cJSON_GetArraySize(agents), 3);
    assert_string_equal(json_text(first, "agent"), "heavy");
    assert_int_equal((int)cJSON_GetNumberValue(json_member(first, "weight")), 3);
    cJSON_Delete(answer);
}

TEST(test_a_frozen_agent)
{
    world_process_signal(heavy, SIGSTOP);
    await_output("doctor", "agent heavy has been silent for");
    monitored_await(&leader, "/metrics", AGENT("state", "heavy") ",state=\"silent\"} 1");
    monitored_await_value(&leader, AGENT("share", "light") "}", 1, 1);
    world_process_signal(heavy, SIGCONT);
    monitored_await_value(&leader, AGENT("share", "heavy") "}", 0.75, 0.75);
}

static bool is_heavy_unlisted(void *unused)
{
    (void)unused;
    return !prints("resources", "heavy");
}

TEST(test_a_stopped_agent_leaves_without_a_warning)
{
    assert_int_equal(world_process_stop(heavy), 0);
    assert_true(world_wait(KIT_SETTLE_MS, is_heavy_unlisted, NULL));
    assert_false(prints("doctor", "heavy"));
}

TEST(test_an_agent_that_cannot_log_in)
{
    char conninfo[WORLD_PATH_SIZE], flag[2 * WORLD_PATH_SIZE];

    snprintf(flag, sizeof flag, "--resource.bank_a=postgresql %s",
             world_server_conninfo(kit.bank[0], "nobody", conninfo));
    world_process_start_ready(world_agent_new(kit.world, "locked", NULL, 0, WORLD_ARGS(flag)), NULL);
    await_output("doctor", "agent locked cannot reach it");
    await_output("doctor", "another agent reaches it. txadmin resource test bank_a says");
    await_output("resources", "\"nobody\"");
    monitored_await(&leader, "/metrics", AGENT("state", "locked") ",state=\"down\"} 1");
    monitored_await_value(&leader, "assent_resource_up{resource=\"bank_a\"}", 1, 1);
}
