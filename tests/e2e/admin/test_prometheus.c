/* test_prometheus: a real Prometheus watches a group with the configuration, the rules and the dashboard
 * that are installed. Run it from the root of the source. */
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/until.h"
#include "tests/lib/world/monitored.h"

/* Leaves out the disk, which may really be full on this machine. */
#define FIRING "/api/v1/query?query=ALERTS{alertstate='firing',alertname!='AssentDiskNearlyFull'}"
#define NOTHING "\"result\":[]"

enum {
    SCRAPE_MS = 1000,
    PATIENCE_MS = 90000,
    SYNC_MS = 20, /* with a fast disk the event loop writes by itself, and a hang silences the node */
};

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

    if (!world_wait(PATIENCE_MS, dashboard_is_filled, &o))
        fail_msg("%s", o.error);
    world_output_release(&o);
}

static bool admin_says(const char *const *args, const char *text)
{
    struct world_output o = world_admin(group.world, args);
    bool has_text = o.code == 0 && strstr(o.text, text) != NULL;

    world_output_release(&o);
    return has_text;
}

static void await_admin(const char *const *args, const char *text)
{
    UNTIL (admin_says(args, text), PATIENCE_MS)
        world_sleep_ms(100);
}

static void await_alert(const char *name)
{
    monitored_await(&prometheus, FIRING, name);
}

static void commit_in_both_banks(void)
{
    char key[WORLD_PATH_SIZE];

    world_identity(group.world, "client", key);
    await_admin(WORLD_ARGS("exec", "--identity", key, "--on", "bank_a", "-c",
                           "UPDATE accounts SET balance = balance - 1", "--on", "bank_b", "-c",
                           "UPDATE accounts SET balance = balance + 1"),
                "");
}

TEST(test_only_a_failover_that_loses_commits_fires)
{
    struct world_server *first = world_server_new(group.world, "bank_b", NULL), *complete, *stale;

    world_accounts(group.bank, 1, 100);
    world_accounts(first, 1, 100);
    world_process_start_ready(
        world_agent_new(group.world, "agent_b", &first, 1, WORLD_ARGS("--scan_interval=200ms")), NULL);
    stale = world_standby_new(group.world, "stale", first, false);
    world_standby_cut(stale);
    complete = world_standby_new(group.world, "complete", first, false);
    commit_in_both_banks();
    world_standby_await(complete, first);
    world_server_stop(first);
    world_standby_promote(complete);
    world_server_take_over(complete, first);
    commit_in_both_banks();
    monitored_await(&prometheus,
                    "/api/v1/query?query=max_over_time(assent_resource_lacks_commits{resource='bank_b'}[1h])",
                    ",\"0\"]");
    assert_false(admin_says(WORLD_ARGS("status"), "lack commits"));

    world_server_kill(complete);
    world_standby_promote(stale);
    world_server_take_over(stale, complete);
    await_alert("AssentServerLacksCommits");
    await_admin(WORLD_ARGS("status"), "1 resource may lack commits");
    await_admin(WORLD_ARGS("resource", "accept", "bank_b", "--yes"), "accepted");
    monitored_await(&prometheus, FIRING, NOTHING);
}

static void delay_followers(unsigned second_ms, unsigned third_ms)
{
    world_process_delay_syncs(group.node[2].process, second_ms);
    world_process_delay_syncs(group.node[3].process, third_ms);
}

/* Appends a log entry. Returns whether the group has committed it. */
static bool add_key(const char *name)
{
    char key[WORLD_LINE_SIZE];

    world_identity_make(group.world, name, key);
    return admin_says(WORLD_ARGS("key", "add", name, "observer", key), "");
}

TEST(test_disks_hang)
{
    for (unsigned id = 2; id <= 3; id++) {
        world_process_kill(group.node[id].process);
        world_process_watch(group.node[id].process);
        world_process_delay_syncs(group.node[id].process, SYNC_MS);
        world_process_start_ready(group.node[id].process, NULL);
        monitored_await_value(&group.node[id], "assent_ready", 1, 1);
    }
    assert_true(add_key("both"));
    delay_followers(SYNC_MS, UINT_MAX);
    assert_true(add_key("one"));
    await_alert("AssentNodeStalled");
    monitored_await_value(&group.node[1], "assent_log_stalled", 0, 0);
    delay_followers(UINT_MAX, UINT_MAX);
    assert_false(add_key("none"));
    await_alert("AssentLogStalled");
    delay_followers(0, 0);
    monitored_await(&prometheus, FIRING, NOTHING);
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

/* A second group, because these alerts outlast their causes. */
SUITE(.open = start_prometheus);

TEST(test_agents_have_wrong_settings)
{
    struct world_process *twin =
        world_agent_new(group.world, "twin", &group.bank, 1, WORLD_ARGS("--name=agent", "--serve=undeclared"));

    world_process_start(twin, NULL);
    await_alert("AssentAgentNameClash");
    await_alert("AssentResourceRefused");
    world_process_kill(twin);
}

TEST(test_a_key_is_unknown)
{
    char key[WORLD_LINE_SIZE], file[WORLD_PATH_SIZE];

    world_identity_make(group.world, "unknown", key);
    assert_false(
        admin_says(WORLD_ARGS("status", "--identity", world_identity(group.world, "unknown", file)), ""));
    await_alert("AssentKeyRefused");
}

TEST(test_a_node_is_removed_and_not_replaced)
{
    world_process_kill(group.node[3].process);
    await_admin(WORLD_ARGS("node", "remove", "3"), "");
    await_alert("AssentEvenVoters");
    world_node_wipe(group.world, 3);
    world_process_start(group.node[3].process, NULL);
    await_alert("AssentNodeNotReady");
}

TEST(test_a_limit_is_reached)
{
    struct monitored *m = &group.node[3];
    char key[WORLD_PATH_SIZE];
    tx_client *client;

    world_process_kill(m->process);
    m->process = world_node_new(group.world, 4, false,
                                WORLD_ARGS(MONITORED_FLAGS(m), "--election=2s", "--max_sessions=1"));
    world_node_add(group.world, m->process, 4);
    await_admin(WORLD_ARGS("node", "transfer", "4"), "");
    client = kit_open_client(group.world, (struct tx_client_options){0});
    txn_free(kit_begin(client));
    monitored_await_value(m, "assent_open_sessions", 1, 1);
    monitored_await_value(m, "assent_limit_reached", 0, 0);
    world_identity(group.world, "client", key);
    assert_false(admin_says(WORLD_ARGS("exec", "--identity", key, "--on", "bank_a", "-c", "SELECT 1"), ""));
    await_alert("AssentLimitReached");
    tx_client_close(client);
}

TEST(test_the_group_is_restored_and_then_loses_its_data)
{
    struct world_process *node = group.node[1].process;
    char file[WORLD_PATH_SIZE], old_image[WORLD_PATH_SIZE + 16];

    snprintf(file, sizeof file, "%s/backup", world_dir(group.world));
    await_admin(WORLD_ARGS("backup", file), "");
    for (unsigned id = 1; id <= 3; id++)
        world_process_kill(group.node[id].process);
    world_node_restore(group.world, node, 1, file);
    await_alert("AssentRestoreUnconfirmed");
    assert_null(strstr(monitored_get(&prometheus, FIRING), "AssentGroupChanged"));

    assert_null(strstr(monitored_get(&prometheus, FIRING), "AssentOldImage"));
    world_process_kill(node);
    snprintf(old_image, sizeof old_image, "%s/old-image", world_node_data(group.world, 1, file));
    assert_int_equal(mknod(old_image, S_IFREG | 0600, 0), 0);
    world_process_start_ready(node, NULL);
    await_alert("AssentOldImage");

    world_process_kill(node);
    world_node_wipe(group.world, 1);
    /* Pause the agent, because a node that hears of an earlier group creates no new one. */
    world_process_signal(group.agent.process, SIGSTOP);
    world_node_begin(group.world, node, 1);
    world_process_signal(group.agent.process, SIGCONT);
    await_alert("AssentGroupChanged");
    await_alert("AssentAgentNotReady");
    await_alert("AssentOtherGroup");
}
