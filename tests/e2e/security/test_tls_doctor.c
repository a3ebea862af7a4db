/* test_tls_doctor: doctor and the metrics show the daemons' TLS modes and certificates, and the keys that
 * connect without TLS. Each test chooses every program's mode itself. */
#include <arpa/inet.h>
#include <math.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "libtx/shared/util/json.h"
#include "tests/lib/kits/keys_kit.h"
#include "tests/lib/until.h"
#include "tests/lib/world/monitored.h"

#define EXPIRY_METRIC "assent_tls_certificate_expiry_time_seconds"
#define PREFER "--tls", "prefer"

enum { DAY_S = 86400 };

static void begin_world(void)
{
    unsetenv("ASSENT_TLS");
    world = world_new(&(struct world_options){.name = "tls-doctor", .no_fsync = true, .fail = kit_fail});
}

/* Runs doctor at this address, with this TLS mode in txadmin. */
static struct world_output run_doctor(const char *address, const char *mode, bool wants_json)
{
    struct world_output o;

    setenv("ASSENT_TLS", mode, 1);
    o = world_admin(world, WORLD_ARGS("--coordinators", address, "doctor", wants_json ? "--json" : NULL));
    unsetenv("ASSENT_TLS");
    return o;
}

static bool doctor_says(const char *address, const char *mode, const char *text)
{
    struct world_output o = run_doctor(address, mode, false);
    bool says = strstr(o.text, text) != NULL;

    world_output_release(&o);
    return says;
}

static void await_doctor(const char *address, const char *mode, const char *text)
{
    UNTIL (doctor_says(address, mode, text), KIT_SETTLE_MS)
        world_sleep_ms(50);
}

/* Returns the member "tls" of doctor's answer. The caller frees it. */
static cJSON *ask_for_tls(const char *address, const char *mode)
{
    struct world_output o = run_doctor(address, mode, true);
    cJSON *answer = json_parse(o.text), *tls = cJSON_DetachItemFromObject(answer, "tls");

    assert_true(cJSON_IsArray(json_member(tls, "keys_without_tls")));
    assert_true(json_is_number(json_member(tls, "watched_ms")));
    cJSON_Delete(answer);
    world_output_release(&o);
    return tls;
}

/* Returns the listed keys' names, each between spaces, and with "+" if it has used TLS since. */
static const char *list_keys(const char *address, const char *mode)
{
    static char names[1024];
    cJSON *tls = ask_for_tls(address, mode);
    const cJSON *k;

    *names = '\0';
    cJSON_ArrayForEach(k, json_member(tls, "keys_without_tls"))
    {
        snprintf(names + strlen(names), sizeof names - strlen(names), " %s%s ", json_text(k, "name"),
                 json_is_true(k, "uses_tls_too") ? "+" : "");
    }
    cJSON_Delete(tls);
    return names;
}

TEST(test_off_is_one_line_and_lists_nothing)
{
    struct monitored node;
    struct world_output o;

    begin_world();
    monitored_init(&node, world);
    node.process = world_coordinator_new(world, "coordinator", WORLD_ARGS(MONITORED_FLAGS(&node)));
    world_process_start_ready(node.process, NULL);
    o = run_doctor(world_coordinators(world), "off", false);
    assert_int_equal(o.code, DONE);
    assert_non_null(strstr(o.text, "  ok       tls                       off\n"));
    assert_null(strstr(o.text, "without tls"));
    world_output_release(&o);
    assert_string_equal(list_keys(world_coordinators(world), "off"), "");
    assert_true(isnan(monitored_value(&node, EXPIRY_METRIC)));
    assert_true(world_free(world, false));
}

/* Connects and closes, as a balancer's health check does. */
static void check_health(const char *address)
{
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)strtoul(strrchr(address, ':') + 1, NULL, 10)),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof to), 0);
    close(fd);
}

TEST(test_the_leader_lists_keys_without_tls)
{
    char key[KEY_TEXT_SIZE];
    const char *at;

    begin_world();
    coordinator = world_coordinator_new(world, "coordinator", WORLD_ARGS(PREFER));
    world_process_start_ready(coordinator, NULL);
    at = world_coordinators(world);
    check_health(at);
    assert_string_equal(list_keys(at, "require"), "");
    assert_true(doctor_says(at, "require", "programs that were idle are missing"));
    assert_false(world_process_logged(coordinator, "event=no_tls"));

    tx_client_close(kit_open_client(world, (struct tx_client_options){0}));
    assert_string_equal(list_keys(at, "require"), " client ");
    tx_client_close(kit_open_client(world, (struct tx_client_options){.tls = "require"}));
    assert_string_equal(list_keys(at, "off"), " client+  operator ");
    assert_admin(WORLD_ARGS("doctor"), DONE,
                 "keys seen without TLS: 2|and with TLS since|require would refuse");

    add_key("shop", "shop", "observer", NULL);
    assert_status_as("shop", DONE, "leader");
    assert_non_null(strstr(list_keys(at, "off"), " shop "));
    assert_admin(WORLD_ARGS("key", "revoke", key_of("shop", key), "--yes"), DONE, "");
    assert_null(strstr(list_keys(at, "off"), " shop "));
    assert_true(world_free(world, false));
}

TEST(test_each_daemon_shows_its_mode)
{
    struct world_process *second, *third;
    struct world_server *bank;
    const char *at;
    cJSON *tls;

    begin_world();
    bank = world_server_new(world, "bank", NULL);
    coordinator = world_node_new(world, 1, true, WORLD_ARGS(PREFER));
    second = world_node_new(world, 2, false, WORLD_ARGS(PREFER));
    third = world_node_new(world, 3, false, NULL);
    world_node_begin(world, coordinator, 1);
    world_node_add(world, second, 2);
    world_node_add(world, third, 3);
    at = world_node_address(world, 1);
    await_doctor(at, "require", "node 1: prefer, node 2: prefer, node 3: off");
    assert_non_null(strstr(list_keys(at, "require"), " node_3 "));
    assert_null(strstr(list_keys(at, "require"), "node_2"));

    world_process_start_ready(world_agent_new(world, "old", &bank, 1, NULL), NULL);
    await_doctor(at, "require", "agent old: off");
    assert_non_null(strstr(list_keys(at, "require"), " agent "));
    world_process_start_ready(world_agent_new(world, "new", &bank, 1, WORLD_ARGS("--tls", "require")), NULL);
    await_doctor(at, "require", "agent new: require");
    await_doctor(at, "require", "agent old: off");

    tls = ask_for_tls(world_node_address(world, 2), "require");
    assert_int_equal(json_number(json_member(tls, "watched_ms"), 1), 0);
    cJSON_Delete(tls);
    world_process_kill(third);
    await_doctor(at, "require", "node 3: unknown");
    assert_true(world_free(world, false));
}

/* Starts two nodes with this mode, and then restarts the second without TLS. */
static void return_to_off(const char *mode)
{
    char conf[WORLD_PATH_SIZE + 16], shown[32];
    struct world_process *second;
    FILE *f;

    begin_world();
    snprintf(conf, sizeof conf, "%s/second.conf", world_dir(world));
    assert_non_null(f = fopen(conf, "w"));
    fprintf(f, "tls = %s\n", mode);
    assert_int_equal(fclose(f), 0);
    coordinator = world_node_new(world, 1, true, WORLD_ARGS("--tls", mode));
    second = world_node_new(world, 2, false, WORLD_ARGS("--config", conf));
    setenv("ASSENT_TLS", mode, 1);
    world_node_begin(world, coordinator, 1);
    world_node_add(world, second, 2);
    snprintf(shown, sizeof shown, "node 2: %s", mode);
    await_doctor(world_node_address(world, 1), mode, shown);
    world_process_kill(second);
    assert_int_equal(truncate(conf, 0), 0);
    world_process_start(second, NULL);
}

TEST(test_a_node_that_returns_to_off_shows_so)
{
    return_to_off("prefer");
    await_doctor(world_node_address(world, 1), "off", "node 2: off");
    assert_true(world_free(world, false));
}

TEST(test_a_node_that_lacks_required_tls_shows_as_down)
{
    return_to_off("require");
    world_process_await(coordinator, "event=tls_refused", KIT_SETTLE_MS);
    await_doctor(world_node_address(world, 1), "require", "node 2: unknown");
    await_doctor(world_node_address(world, 1), "require", "is unreachable");
    assert_true(world_free(world, false));
}

/* Certificates of an authority */

struct certificate {
    char ca[WORLD_PATH_SIZE], cert[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
};

#define CERTIFICATE_FLAGS(c) PREFER, "--tls_ca", (c)->ca, "--tls_cert", (c)->cert, "--tls_key", (c)->key

/* Signs the certificate anew, for the loopback address. With 0 days it expires at once. */
static void renew(const struct certificate *c, const char *days)
{
    static const char script[] =
        "openssl req -new -key \"$1\" -subj /CN=daemon -addext subjectAltName=IP:127.0.0.1 | "
        "openssl x509 -req -copy_extensions copy -CA \"$2\" -CAkey \"$3\" -days \"$4\" -out \"$5.new\" && "
        "mv \"$5.new\" \"$5\"";
    char ca_key[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(world, WORLD_ARGS("/bin/sh", "-c", script, "sh", c->key, c->ca,
                                    world_tls_file(world, "ca", "key", ca_key), days, c->cert));

    if (o.code != 0)
        fail_msg("openssl: %s", o.error);
    world_output_release(&o);
}

static void issue(struct certificate *c, const char *name, const char *days)
{
    world_tls_certificate(world, "ca", name, name);
    world_tls_file(world, "ca", "crt", c->ca);
    world_tls_file(world, name, "crt", c->cert);
    world_tls_file(world, name, "key", c->key);
    renew(c, days);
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
    const char *at;

    begin_world();
    bank = world_server_new(world, "bank", NULL);
    world_tls_authority(world, "ca");
    issue(&of_first, "first", "31");
    issue(&of_second, "second", "29");
    issue(&of_agent, "agent", "20");
    monitored_init(&first, world);
    monitored_init(&agent, world);
    first.process =
        world_node_new(world, 1, true, WORLD_ARGS(MONITORED_FLAGS(&first), CERTIFICATE_FLAGS(&of_first)));
    second = world_node_new(world, 2, false, WORLD_ARGS(CERTIFICATE_FLAGS(&of_second)));
    world_node_begin(world, first.process, 1);
    world_node_add(world, second, 2);
    agent.process = world_agent_new(world, "a", &bank, 1,
                                    WORLD_ARGS(MONITORED_FLAGS(&agent), CERTIFICATE_FLAGS(&of_agent)));
    world_process_start_ready(agent.process, NULL);
    at = world_node_address(world, 1);

    await_doctor(at, "off", "ok       certificate               the certificate of node 1 is valid until");
    await_doctor(at, "off", "warning  certificate               the certificate of node 2 expires on");
    await_doctor(at, "off", "warning  certificate               the certificate of agent a expires on");
    assert_admin(WORLD_ARGS("doctor"), DONE, "Renew certificates");
    await_days_left(&first, 31);
    await_days_left(&agent, 20);

    renew(&of_agent, "90");
    await_doctor(at, "off", "the certificate of agent a is valid until");
    await_days_left(&agent, 90);
    renew(&of_second, "0");
    await_doctor(at, "off", "error    certificate               the certificate of node 2 expired on");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "expired on");
    assert_true(world_free(world, false));
}
