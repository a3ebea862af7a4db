/* test_prometheus: a real Prometheus watches a group with the configuration, the rules and the dashboard
 * that are installed. Run it from the root of the source. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kit.h"
#include "tests/lib/monitored.h"

/* Leaves out the disk, which may really be full on this machine. */
#define FIRING "/api/v1/query?query=ALERTS{alertstate='firing',alertname!='AssentDiskNearlyFull'}"
#define NOTHING "\"result\":[]"

enum { SCRAPE_MS = 1000, DASHBOARD_WAIT_MS = 90000 };

static struct monitored_group group;
static struct monitored prometheus;

static const char *script_path(const char *relative)
{
    static char path[PATH_MAX];

    assert_non_null(realpath(relative, path));
    return path;
}

FIXTURE(start_prometheus)
{
    char nodes[WORLD_LINE_SIZE];

    monitored_group_open(&group,
                         &(struct world_options){.name = "prometheus", .no_fsync = true, .fail = kit_fail});
    monitored_init(&prometheus, group.world);
    snprintf(nodes, sizeof nodes, "%s, %s, %s", group.node[1].listen, group.node[2].listen,
             group.node[3].listen);
    prometheus.process =
        world_process_new(group.world, "prometheus",
                          WORLD_ARGS(script_path("tests/e2e/admin/run-prometheus"), world_dir(group.world),
                                     prometheus.listen, nodes, group.agent.listen));
    world_process_start(prometheus.process, NULL);
    monitored_await(&prometheus, "/api/v1/query?query=sum(up)", ",\"4\"]");
}

SUITE(.open = start_prometheus);

TEST(test_a_database_dies_and_returns)
{
    monitored_await(&prometheus, FIRING, NOTHING);
    world_server_kill(group.bank);
    monitored_await(&prometheus, FIRING, "\"AssentResourceDown\"");
    monitored_await(&prometheus, "/api/v1/alerts", "The agent cannot reach bank_a");
    world_server_start(group.bank);
    monitored_await(&prometheus, FIRING, NOTHING);
}

TEST(test_promtool_and_the_manual_agree_with_the_daemons)
{
    char *of_leader = strdup(monitored_get(monitored_leader(&group), "/metrics"));
    struct world_output o =
        world_run(group.world, WORLD_ARGS(script_path("tests/e2e/admin/check-metrics"), of_leader,
                                          monitored_get(&group.agent, "/metrics")));

    free(of_leader);
    if (o.code != 0)
        fail_msg("%s%s", o.text, o.error);
    world_output_release(&o);
}

static bool dashboard_is_filled(void *arg)
{
    struct world_output *o = arg;

    world_output_release(o);
    *o = world_run(group.world, WORLD_ARGS(script_path("tests/e2e/admin/check-dashboard"), prometheus.listen));
    if (o->code != 0)
        world_sleep_ms(SCRAPE_MS);
    return o->code == 0;
}

/* A rate needs two scrapes, and some metrics appear only after the agent's next scan. */
TEST(test_each_query_of_the_dashboard_has_a_result)
{
    struct world_output o = {0};

    if (!world_wait(DASHBOARD_WAIT_MS, dashboard_is_filled, &o))
        fail_msg("%s", o.error);
    world_output_release(&o);
}

TEST(test_the_daemons_die_one_by_one)
{
    world_process_kill(group.agent.process);
    monitored_await(&prometheus, FIRING, "\"AssentScrapeFails\"");
    world_process_kill(monitored_leader(&group)->process);
    monitored_await(&prometheus, FIRING, "\"AssentNodeDown\"");
    monitored_await(&prometheus, FIRING, "\"AssentAgentMissing\"");
    world_process_kill(monitored_leader(&group)->process);
    monitored_await(&prometheus, FIRING, "\"AssentNoLeader\"");
}
