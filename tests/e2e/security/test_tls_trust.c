/* test_tls_trust: which settings for TLS connect, what both ends say of a refusal, and how the files renew. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "libtx/shared/net/tls/config.h"
#include "tests/lib/kits/tls_kit.h"

TLS_KIT();

static const struct tls_kit_settings require = {"require", NULL, NULL};

/* Pairs of settings */

static const struct accepted {
    const char *name;
    struct tls_kit_settings server, client;
    bool lacks_tls;
} accepted[] = {
    {"off with off", {.mode = "off"}, {.mode = "off"}, true},
    {"prefer falls back to a server with off", {.mode = "off"}, {.mode = "prefer"}, true},
    {"a server with prefer takes off", {.mode = "prefer"}, {.mode = "off"}, true},
    {"prefer with prefer", {.mode = "prefer"}, {.mode = "prefer"}, false},
    {"a server with prefer takes require", {.mode = "prefer"}, {.mode = "require"}, false},
    {"a server with require takes prefer", {.mode = "require"}, {.mode = "prefer"}, false},
    {"require with require", {.mode = "require"}, {.mode = "require"}, false},
    {"an authority at both ends", {"require", "right", "server"}, {"require", "right", "client"}, false},
    {"only the server has its certificate yet",
     {"prefer", "right", "server"},
     {"prefer", "right", NULL},
     false},
    {"only the client has its certificate yet",
     {"prefer", "right", NULL},
     {"prefer", "right", "client"},
     false},
    {"only the server has the authority yet", {"prefer", "right", NULL}, {.mode = "prefer"}, false},
};

static void check_accepted(void **state)
{
    const struct accepted *row = *state;

    tls_kit_connect(row->server, row->client);
    tls_kit_echo(100);
    assert_int_equal(tls_kit.lacks_tls, row->lacks_tls);
    assert_int_equal(strstr(tls_kit.log, "event=no_tls") != NULL,
                     row->lacks_tls && strcmp(row->server.mode, "prefer") == 0);
}

TEST_ROWS(accepted, check_accepted);

static const struct refused {
    const char *name;
    struct tls_kit_settings server, client;
    const char *reason, *logged; /* at the client, and at the server; a server with off logs nothing */
} refused[] = {
    {"require refuses a server with off", {.mode = "off"}, {.mode = "require"}, "does not offer TLS", ""},
    {"require refuses a client with off",
     {.mode = "require"},
     {.mode = "off"},
     "it requires TLS",
     "it does not use TLS"},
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
    {"prefer does not fall back after refusing",
     {"prefer", "right", "expired"},
     {"prefer", "right", "client"},
     "its certificate has expired",
     "this program's certificate has expired"},
    {"prefer does not fall back after being refused",
     {"prefer", "right", "server"},
     {"prefer", "right", "foreign"},
     "does not know the authority",
     "not from an authority in tls_ca"},
};

static unsigned count_refusals(void)
{
    unsigned n = 0;

    for (const char *at = tls_kit.log; (at = strstr(at, "event=tls_refused")) != NULL; at++)
        n++;
    return n;
}

/* Waits for a second attempt, because a fall-back would come before that. */
static void check_refused(void **state)
{
    const struct refused *row = *state;

    tls_kit_connect(row->server, row->client);
    tls_kit_await_refusal(row->reason);
    tls_kit_await_log(row->logged);
    UNTIL (*row->logged == '\0' || count_refusals() >= 2, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
    assert_null(strstr(tls_kit.log, "event=no_tls"));
}

TEST_ROWS(refused, check_refused);

static void connect_to_server_with(const char *extensions)
{
    char script[512];

    snprintf(script, sizeof script,
             "cp -p tls-server.key tls-special.key; printf '%s' > tls-special.cnf;"
             "openssl req -new -key tls-special.key -subj /CN=special -config tls-openssl.cnf |"
             "openssl x509 -req -CA tls-right.crt -CAkey tls-right.key -extfile tls-special.cnf -out "
             "tls-special.crt",
             extensions);
    tls_kit_run(script);
    tls_kit_connect((struct tls_kit_settings){"require", "right", "special"},
                    (struct tls_kit_settings){"require", "right", "client"});
}

TEST(test_a_certificate_must_name_the_address_that_is_called)
{
    connect_to_server_with("subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth\n");
    tls_kit_await_refusal("is for another host");
    snprintf(tls_kit.address, sizeof tls_kit.address, "tcp://127.0.0.1:%u", tls_kit.port);
    tls_kit_dial();
    tls_kit_echo(100);
}

TEST(test_a_certificate_for_clients_only_passes_for_no_server)
{
    connect_to_server_with("subjectAltName=DNS:localhost\nextendedKeyUsage=clientAuth\n");
    tls_kit_await_refusal("serverAuth");
    tls_kit_await_log("serverAuth");
}

/* Keys */

TEST(test_a_server_with_an_unknown_key_is_refused_in_tls)
{
    tls_kit_connect(require, require);
    tls_kit.client.distrusts = true;
    tls_kit_await_log("it does not trust this program's key");
    tls_kit_await_refusal("key");
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
}

TEST(test_a_client_with_an_unknown_key_is_refused_inside)
{
    tls_kit_connect(require, require);
    tls_kit.server.distrusts = true;
    tls_kit_await_refusal("key");
    assert_int_not_equal(channel_get_state(&tls_kit.client.channel).connections, 0);
}

TEST(test_a_request_must_come_from_the_key_that_tls_has_proved)
{
    tls_kit_connect(require, require);
    tls_kit.client.trust.self = world_security(tls_kit.world, "operator")->self;
    tls_kit_dial();
    UNTIL (channel_send(&tls_kit.client.channel, 1, "x", 1) == TX_OK, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    tls_kit_await_log("event=tls_wrong_key");
    assert_int_equal(tls_kit.n_requests, 0);
}

/* Files */

static void copy_server_files(void)
{
    tls_kit_run(
        "rm -f tls-own.* tls-roots.crt; cp tls-server.crt tls-own.crt; cp -p tls-server.key tls-own.key;"
        "cp tls-right.crt tls-roots.crt");
}

static const struct saved {
    const char *name, *script;
    const char *error; /* NULL: the files work */
} saved[] = {
    {"BOM and CRLF", "for f in tls-own.* tls-roots.crt; do sed -i '1s/^/\\xef\\xbb\\xbf/; s/$/\\r/' $f; done",
     NULL},
    {"a chain, and two authorities", "cat tls-right.crt >> tls-own.crt; cat tls-wrong.crt >> tls-roots.crt",
     NULL},
    {"UTF-16", "iconv -t UTF-16 tls-right.crt > tls-roots.crt", "PEM format, as plain ASCII"},
    {"DER", "openssl x509 -in tls-server.crt -outform DER -out tls-own.crt", "PEM format"},
    {"a missing file", "rm tls-own.crt", "No such file"},
    {"a key that others may read", "chmod 644 tls-own.key", "chmod"},
    {"authorities that others may write", "chmod 666 tls-roots.crt", "chmod"},
    {"another certificate's key", "cp tls-client.key tls-own.key", "is not the key of"},
    {"a key with a passphrase", "openssl pkey -in tls-server.key -aes128 -passout pass:x -out tls-own.key",
     "has a passphrase"},
    {"half a certificate", "head -n 4 tls-server.crt > tls-own.crt", "incomplete"},
    {"half an authority", "head -n 4 tls-right.crt > tls-roots.crt", "incomplete"},
    {"a huge file", "truncate -s 1G tls-roots.crt", "is larger than"},
};

static void check_saved(void **state)
{
    const struct tls_kit_settings own = {"require", "roots", "own"};
    const struct saved *row = *state;
    struct tx_error e;

    copy_server_files();
    tls_kit_run(row->script);
    if (row->error == NULL) {
        tls_kit_connect(own, (struct tls_kit_settings){"require", "right", "client"});
        tls_kit_echo(100);
        return;
    }
    assert_int_not_equal(tls_kit_load(&tls_kit.server, "node_0", own, &e), TX_OK);
    if (strstr(e.msg, row->error) == NULL)
        fail_msg("%s", e.msg);
}

TEST_ROWS(saved, check_saved);

static void assert_new_connection_works(void)
{
    tls_kit_dial();
    tls_kit_echo(100);
}

TEST(test_renewed_files_take_effect_and_half_written_ones_stop_nothing)
{
    struct tls_config *config;
    time_t expiry;

    copy_server_files();
    tls_kit_connect((struct tls_kit_settings){"require", "roots", "own"},
                    (struct tls_kit_settings){"require", "right", "client"});
    config = tls_kit.server.security.tls;
    expiry = tls_config_get_expiry(config);
    assert_true(expiry > time(NULL));
    tls_kit_run("head -n 4 tls-expired.crt > tls-own.crt");
    assert_int_equal(tls_config_get_expiry(config), expiry);
    assert_non_null(strstr(tls_kit.log, "event=tls_certificate state=kept"));
    assert_new_connection_works();
    tls_kit_run("cat tls-expired.crt > tls-own.crt");
    assert_new_connection_works();
    tls_kit_run("cat tls-expired.key > tls-own.key");
    tls_kit_echo(100); /* an open connection is not checked again */
    tls_kit_dial();
    tls_kit_await_refusal("its certificate has expired");
    assert_true(tls_config_get_expiry(config) < time(NULL));
    copy_server_files();
    tls_kit_echo(100);
}

/* Wrong settings */

static const struct wrong {
    const char *name;
    struct tls_settings settings;
    const char *error;
} wrong[] = {
    {"an unknown mode", {.mode = "on"}, "write off, prefer or require"},
    {"a certificate without its key", {"prefer", "a", "b", NULL}, "set both"},
    {"a certificate without an authority", {"prefer", NULL, "b", "c"}, "also set tls_ca"},
    {"an authority without a certificate", {"require", "a", NULL, NULL}, "also set tls_cert"},
};

static void check_wrong(void **state)
{
    const struct wrong *row = *state;
    struct tls_config *config;
    struct tx_error e;

    assert_int_equal(
        tls_config_open(&config, &row->settings, world_security(tls_kit.world, "client")->self, &e), TX_EINVAL);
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

TEST(test_files_without_tls_get_a_warning_in_each_program)
{
    struct world_process *node =
        world_coordinator_new(tls_kit.world, "node", WORLD_ARGS("--tls", "off", "--tls-ca", "/nonexistent"));
    char txadmin[WORLD_PATH_SIZE];
    struct world_output o;

    world_process_start_ready(node, NULL);
    assert_true(world_process_logged(node, "event=tls_off"));
    o = world_run(tls_kit.world, WORLD_ARGS("/usr/bin/env", "ASSENT_TLS=off", "ASSENT_TLS_CA=/nonexistent",
                                            world_program(tls_kit.world, "txadmin", txadmin), "status"));
    assert_non_null(strstr(o.error, "have no effect, because TLS is off"));
    world_output_release(&o);
}
