/* test_tls_doctor: doctor and the metrics show the daemons' modes of TLS and their certificates. */
#include <math.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/util/json.h"
#include "tests/lib/kits/authority_kit.h"
#include "tests/lib/kits/banks_kit.h"

enum { DONE = 0, FINDINGS = 3 };

static void begin_world(bool is_insecure)
{
    certificate_export(NULL);
    kit = (struct kit){0};
    kit.world = world_new(&(struct world_options){
        .name = "tls-doctor", .insecure = is_insecure, .no_fsync = true, .fail = kit_fail});
}

SUITE(.tear_down = close_kit);

static void await_doctor(int code, const char *text)
{
    kit_await_admin(&kit, WORLD_ARGS("doctor"), code, text);
}

static void assert_json(const char *expected)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("doctor", "--json"));
    cJSON *answer = json_parse(o.text);
    char *text = cJSON_PrintUnformatted(json_member(answer, "tls"));

    assert_string_equal(text, expected);
    cJSON_free(text);
    cJSON_Delete(answer);
    world_output_release(&o);
}

TEST(test_an_insecure_node_ignores_off_and_shows_it)
{
    begin_world(true);
    world_process_start_ready(world_coordinator_new(kit.world, "coordinator", WORLD_ARGS("--tls", "off")),
                              NULL);
    await_doctor(DONE, "  ok       tls                       off\n");
}

TEST(test_a_daemon_with_a_key_refuses_off)
{
    struct world_process *daemons[2];

    begin_world(false);
    daemons[0] = world_coordinator_new(kit.world, "coordinator", WORLD_ARGS("--tls", "off"));
    daemons[1] = world_agent_new(kit.world, "agent", NULL, 0,
                                 WORLD_ARGS("--tls", "off", "--resource.bank=postgresql host=/nonexistent"));
    for (size_t i = 0; i < 2; i++) {
        world_process_start(daemons[i], NULL);
        assert_int_not_equal(world_process_wait(daemons[i], KIT_SETTLE_MS), 0);
        assert_true(world_process_logged(daemons[i], "always uses TLS. Remove the setting"));
    }
}

TEST(test_each_daemon_shows_its_mode)
{
    struct world_process *second, *third;
    struct world_server *bank;
    struct monitored first;
    struct channel plain;

    begin_world(false);
    bank = world_server_new(kit.world, "bank", NULL);
    monitored_init(&first, kit.world);
    first.process = world_node_new(kit.world, 1, true, WORLD_ARGS(MONITORED_FLAGS(&first)));
    second = world_node_new(kit.world, 2, false, WORLD_ARGS("--tls", "prefer"));
    third = world_node_new(kit.world, 3, false, WORLD_ARGS("--tls", "require"));
    world_node_begin(kit.world, first.process, 1);
    world_node_add(kit.world, second, 2);
    world_node_add(kit.world, third, 3);
    await_doctor(DONE, "node 1: require, node 2: prefer, node 3: require");
    assert_true(isnan(monitored_value(&first, EXPIRY_METRIC)));

    world_process_start_ready(world_agent_new(kit.world, "a", &bank, 1, NULL), NULL);
    world_process_start_ready(world_agent_new(kit.world, "b", &bank, 1, WORLD_ARGS("--tls", "prefer")), NULL);
    await_doctor(DONE, "agent a: require");
    await_doctor(DONE, "agent b: prefer");

    world_process_kill(third);
    await_doctor(DONE, "node 3: unknown");
    assert_json("{\"mode\":\"require\",\"nodes\":[{\"node\":1,\"mode\":\"require\"},"
                "{\"node\":2,\"mode\":\"prefer\"},{\"node\":3,\"mode\":\"unknown\"}]}");

    /* A node of 0.12.0 answers a handshake as an insecure port does. */
    assert_int_equal(channel_listen(&plain, world_node_peer(kit.world, 3), 100, NULL, NULL), TX_OK);
    await_doctor(DONE, "cannot connect to node 3: it sends clear text");
    channel_close(&plain);
}

static void await_days_left(const struct monitored *m, int days)
{
    const double expected_s = (double)time(NULL) + days * DAY_S;
    const double margin_s = (double)DAY_S / 2;

    monitored_await_value(m, EXPIRY_METRIC, expected_s - margin_s, expected_s + margin_s);
}

TEST(test_doctor_and_metrics_follow_the_certificates)
{
    struct certificate of_first, of_second, of_agent;
    struct monitored first, agent;
    struct world_process *second;
    struct world_server *bank;

    begin_world(false);
    bank = world_server_new(kit.world, "bank", NULL);
    world_tls_authority(kit.world, "ca");
    certificate_issue(kit.world, &of_first, "first", 31 * DAY_S);
    certificate_issue(kit.world, &of_second, "second", 29 * DAY_S);
    certificate_issue(kit.world, &of_agent, "agent", 20 * DAY_S);
    certificate_export(&of_first);
    monitored_init(&first, kit.world);
    monitored_init(&agent, kit.world);
    first.process =
        world_node_new(kit.world, 1, true, WORLD_ARGS(MONITORED_FLAGS(&first), CERTIFICATE_FLAGS(&of_first)));
    second = world_node_new(kit.world, 2, false, WORLD_ARGS("--tls", "prefer", CERTIFICATE_FLAGS(&of_second)));
    world_node_begin(kit.world, first.process, 1);
    world_node_add(kit.world, second, 2);
    agent.process = world_agent_new(kit.world, "a", &bank, 1,
                                    WORLD_ARGS(MONITORED_FLAGS(&agent), CERTIFICATE_FLAGS(&of_agent)));
    world_process_start_ready(agent.process, NULL);

    await_doctor(DONE, "ok       certificate               the certificate of node 1 is valid until");
    await_doctor(DONE, "warning  certificate               the certificate of node 2 expires on");
    await_doctor(DONE, "warning  tls                       node 2 has tls = prefer");
    await_doctor(DONE, "warning  certificate               the certificate of agent a expires on");
    await_doctor(DONE, "Renew certificates");
    await_days_left(&first, 31);
    await_days_left(&agent, 20);

    /* A restart would lose the files that they keep. */
    certificate_renew(kit.world, &of_second, "DNS:other.example", LONG_LIFE_S);
    certificate_renew(kit.world, &of_agent, "DNS:other.example", LONG_LIFE_S);
    await_doctor(DONE, "warning  certificate               node 2 does not use its changed files");
    await_doctor(DONE, "warning  certificate               agent a does not use its changed files");

    /* The agent's own connections work with this certificate, but its callers check the name. */
    assert_int_equal(world_process_stop(agent.process), 0);
    world_process_start_ready(agent.process, NULL);
    await_doctor(FINDINGS, "error    certificate               agent a: others would refuse");

    certificate_renew(kit.world, &of_agent, LOOPBACK_NAME, LONG_LIFE_S);
    await_doctor(DONE, "the certificate of agent a is valid until");
    await_days_left(&agent, 90);
}
