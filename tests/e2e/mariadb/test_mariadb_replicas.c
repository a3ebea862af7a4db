/* test_mariadb_replicas: doctor and the agent's metrics report a replica whose promotion could lose branches.
 * test_setup covers setup's refusal. */
#include "tests/lib/kits/binlog_kit.h"
#include "tests/lib/world/monitored.h"
#include "tests/lib/world/world_internal.h"

static struct monitored agent;

/* Replaces bank_b's agent with one that has metrics, and `more` in the resource's settings. */
static void replace_agent(const char *name, const char *more)
{
    char resource[WORLD_LINE_SIZE];

    snprintf(resource, sizeof resource,
             "--resource.bank_b=%s host=127.0.0.1 port=%u dbname=bank user=assent_agent %s",
             world_server_kind(kit.bank[1]), world_server_port(kit.bank[1]), more);
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    kit.agent[1] = agent.process = world_agent_new(
        kit.world, name, NULL, 0, WORLD_ARGS(resource, MONITORED_FLAGS(&agent), "--scan_interval=200ms"));
    world_process_start_ready(agent.process, NULL);
    kit_await_agents(&kit);
}

static void assert_verdict(bool is_unsafe, const char *text)
{
    kit_await_admin(&kit, WORLD_ARGS("doctor", "--json"), is_unsafe ? 3 : 0, text);
    monitored_await_value(&agent, "assent_replicas_unsafe{resource=\"bank_b\"}", is_unsafe, is_unsafe);
}

static void set_semi_synchronous(const char *name, const char *value)
{
    world_sql(kit.bank[1], "SET GLOBAL rpl_semi_sync_%s_%s = %s", world_is_mysql() ? "source" : "master", name,
              value);
}

KIT(.mariadb = true, .settings = WORLD_ARGS("log-bin=binlog", "server-id=1", "sync-binlog=1"),
    .no_reset = true);

TEST(test_commits_go_on_beside_an_asynchronous_replica)
{
    tx_client *client = kit_default_client(&kit);
    struct binlog_reader replica;
    txn *t;

    monitored_init(&agent, kit.world);
    replace_agent("declared", "never_promoted=all");
    assert_verdict(false, "none is connected");
    replica = binlog_reader_open(kit.bank[1]);
    assert_verdict(false, world_is_mysql() ? "never_promoted=all" : "after a crash of this server");
    replace_agent("undeclared", "");
    assert_verdict(true, "not semi-synchronous");
    t = kit_begin(client);
    (void)txn_id(t); /* forces two phases */
    assert_int_equal(txn_exec(t, "bank_b", "INSERT INTO receipts VALUES ('on')", 0, NULL, NULL, NULL), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    tx_client_close(client);
    binlog_reader_close(&replica);
    assert_verdict(false, "none is connected");
}

/* The reader acknowledges nothing, so this test must not write. */
TEST(test_each_semi_synchronous_setting_counts)
{
    static const char *const settings[][3] = {{"timeout", "2000000000", "10000"},
                                              {"wait_point", "AFTER_SYNC", "AFTER_COMMIT"},
                                              {"enabled", "ON", "OFF"}};
    struct binlog_reader replica = binlog_reader_open(kit.bank[1]);

    if (world_is_mysql())
        world_sql(kit.bank[1], "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'");
    for (size_t wrong = 0; wrong < 3; wrong++) {
        for (size_t i = 0; i < 3; i++)
            set_semi_synchronous(settings[i][0], settings[i][1]);
        assert_verdict(false, world_is_mysql() ? "is semi-synchronous" : "after a crash of this server");
        set_semi_synchronous(settings[wrong][0], settings[wrong][2]);
        assert_verdict(true, "not semi-synchronous");
    }
    binlog_reader_close(&replica);
}

TEST(test_a_filter_of_the_binary_log_only_mysql)
{
    const char *const *settings = WORLD_ARGS("log-bin=binlog", "binlog-ignore-db=other");
    struct world_server *s = kit.bank[1];
    struct binlog_reader replica;

    world_server_stop(s);
    s->engine->define_process(s, &(struct world_server_options){.mariadb = true, .settings = settings});
    world_server_start(s);
    assert_verdict(false, "none is connected");
    replica = binlog_reader_open(s);
    assert_verdict(true, "can keep XA COMMIT from a replica");
    binlog_reader_close(&replica);
}
