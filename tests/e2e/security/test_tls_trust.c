/* test_tls_trust: which settings for TLS connect, and what both ends say of a refusal. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/net/tls/config.h"
#include "tests/lib/kits/tls_kit.h"

TLS_KIT();

static const struct tls_kit_settings require = {"require", NULL, NULL};

/* Pairs of settings */

static const struct accepted {
    const char *name;
    struct tls_kit_settings server, client;
} accepted[] = {
    {"no settings", {0}, {0}},
    {"prefer with require", {.mode = "prefer"}, {.mode = "require"}},
    {"an authority at both ends", {NULL, "right", "server"}, {NULL, "right", "client"}},
    {"only the server has the authority yet", {"prefer", "right", NULL}, {0}},
    {"only the client has the authority yet", {0}, {"prefer", "right", NULL}},
    {"only the server has its certificate yet", {"prefer", "right", "server"}, {"prefer", "right", NULL}},
    {"only the client has its certificate yet", {"prefer", "right", NULL}, {"prefer", "right", "client"}},
    {"only the server requires it yet", {"require", "right", "server"}, {"prefer", "right", "client"}},
};

static void check_accepted(void **state)
{
    const struct accepted *row = *state;

    tls_kit_connect(row->server, row->client);
    tls_kit_echo(100);
}

TEST_ROWS(accepted, check_accepted);

static const struct refused {
    const char *name;
    struct tls_kit_settings server, client;
    const char *reason, *logged; /* at the client, and at the server */
} refused[] = {
    {"a server of another authority",
     {"require", "right", "foreign"},
     {"require", "right", "client"},
     "not from an authority in tls_ca",
     "does not know the authority"},
    {"a client of another authority",
     {"require", "right", "server"},
     {"require", "right", "foreign"},
     "does not know the authority",
     "not from an authority in tls_ca"},
    {"a client with only its identity",
     {"require", "right", "server"},
     {"prefer", "right", NULL},
     "does not know the authority",
     "not from an authority in tls_ca"},
    {"a server with only its identity",
     {.mode = "require"},
     {"require", "right", "client"},
     "not from an authority in tls_ca",
     "does not know the authority"},
    {"a client without tls_ca",
     {"require", "right", "server"},
     {.mode = "require"},
     "set tls_ca",
     "set its tls_ca"},
    {"a server without tls_ca",
     {.mode = "require"},
     {"prefer", "right", "client"},
     "set its tls_ca",
     "set tls_ca"},
    {"an expired server",
     {"require", "right", "expired"},
     {"require", "right", "client"},
     "its certificate has expired",
     "this program's certificate has expired"},
    {"an expired client",
     {"require", "right", "server"},
     {"require", "right", "expired"},
     "this program's certificate has expired",
     "its certificate has expired"},
    {"a server with another name",
     {"require", "right", "elsewhere"},
     {"require", "right", "client"},
     "is for another host",
     "certificate does not name"},
    {"prefer excuses no expired certificate",
     {"prefer", "right", "expired"},
     {"prefer", "right", "client"},
     "its certificate has expired",
     "this program's certificate has expired"},
    {"prefer excuses no other authority",
     {"prefer", "right", "server"},
     {"prefer", "right", "foreign"},
     "does not know the authority",
     "not from an authority in tls_ca"},
};

static void check_refused(void **state)
{
    const struct refused *row = *state;

    tls_kit_connect(row->server, row->client);
    tls_kit_await_refusal(row->reason);
    tls_kit_await_log(row->logged);
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
}

TEST_ROWS(refused, check_refused);

static void connect_with_authority(const char *server)
{
    tls_kit_connect((struct tls_kit_settings){NULL, "right", server},
                    (struct tls_kit_settings){NULL, "right", "client"});
}

TEST(test_a_certificate_must_name_the_address_that_is_called)
{
    tls_kit_run("issue numeric right subjectAltName=IP:127.0.0.1");
    connect_with_authority("numeric");
    tls_kit_await_refusal("is for another host; add localhost");
    snprintf(tls_kit.address, sizeof tls_kit.address, "tcp://127.0.0.1:%u", tls_kit.port);
    tls_kit_dial();
    tls_kit_echo(100);
}

TEST(test_a_certificate_for_clients_only_passes_for_no_server)
{
    tls_kit_run("issue calling right \"$SERVER\\nextendedKeyUsage=clientAuth\"");
    connect_with_authority("calling");
    tls_kit_await_refusal("lacks the usage serverAuth");
    tls_kit_await_log("serverAuth");
}

TEST(test_a_unix_socket_needs_no_name_in_the_certificate)
{
    snprintf(tls_kit.address, sizeof tls_kit.address, "ipc://%s/s", world_dir(tls_kit.world));
    connect_with_authority("elsewhere");
    tls_kit_echo(100);
}

/* Keys */

TEST(test_a_server_with_an_unknown_key_is_refused)
{
    tls_kit_connect(require, require);
    tls_kit.client.distrusts = true;
    tls_kit_await_log("it does not trust this program's key");
    tls_kit_await_refusal("is not in the keys file");
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
}

TEST(test_an_authority_does_not_replace_the_servers_key)
{
    connect_with_authority("server");
    tls_kit.client.distrusts = true;
    tls_kit_await_refusal("is not in the keys file");
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
}

TEST(test_an_authority_does_not_replace_the_callers_key)
{
    connect_with_authority("server");
    tls_kit.server.distrusts = true;
    tls_kit_await_refusal("key");
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
}

/* Daemons */

static struct world_process *start_node_with_own_files(const char *name)
{
    char paths[3][WORLD_PATH_SIZE];
    struct world *w = tls_kit.world;
    struct world_process *node =
        world_coordinator_new(w, name,
                              WORLD_ARGS("--tls-ca", world_tls_file(w, "right", "crt", paths[0]), "--tls-cert",
                                         world_tls_file(w, name, "crt", paths[1]), "--tls-key",
                                         world_tls_file(w, name, "key", paths[2])));

    world_process_start(node, NULL);
    world_process_await(node, "event=waiting", KIT_SETTLE_MS);
    return node;
}

TEST(test_a_node_starts_with_a_certificate_for_another_host_and_says_so)
{
    struct world_process *node = start_node_with_own_files("elsewhere");

    assert_true(world_process_logged(node, "event=tls_certificate state=faulty"));
    assert_true(world_process_logged(node, "add 127.0.0.1 to the subjectAltName"));
}

/* Wrong settings */

static const struct wrong {
    const char *name;
    struct tls_settings settings;
    const char *error;
} wrong[] = {
    {"an unknown mode", {.mode = "on"}, "write require or prefer"},
    {"a certificate without its key", {"prefer", "a", "b", NULL}, "set both"},
    {"a certificate without an authority", {"prefer", NULL, "b", "c"}, "also set tls_ca"},
    {"an authority without a certificate", {"require", "a", NULL, NULL}, "also set tls_cert"},
};

static void check_wrong(void **state)
{
    const struct wrong *row = *state;
    struct tls_config *config;
    struct identity self;
    struct tx_error e;

    identity_generate(&self);
    assert_int_equal(tls_config_open(&config, &row->settings, &self, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, row->error));
}

TEST_ROWS(wrong, check_wrong);

TEST(test_tls_and_insecure_exclude_each_other)
{
    struct security s;
    struct tx_error e;

    assert_int_equal(security_open(&s, &(struct security_options){.insecure = true, .tls.mode = "prefer"}, &e),
                     TX_EINVAL);
    assert_non_null(strstr(e.msg, "insecure"));
}
