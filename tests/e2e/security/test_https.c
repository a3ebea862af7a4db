/* test_https: the daemons' endpoint with TLS, against OpenSSL's client, and what it refuses without TLS. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/daemon/http.h"
#include "tests/lib/kits/kit.h"
#include "tests/lib/world/monitored.h"
#include "tests/lib/world/world_net.h"

/* `issue NAME ISSUER EXTENSION` makes a key and a certificate. `mount NAME` switches a link, as Kubernetes
 * does. `get PATH TOKEN OPTION…` trusts only the root, so the server must send its chain. */
static const char functions[] =
    "cd \"$0\"; umask 077; host=127.0.0.1 port=$1\n"
    "issue() { mkdir $1; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$1"
    "  ${2:+-CA $2/crt -CAkey $2/key} ${3:+-addext $3} -keyout $1/key -out $1/crt; }\n"
    "server() { issue $1 middle subjectAltName=IP:127.0.0.1 && cat middle/crt >>$1/crt; }\n"
    "mount() { ln -s $1 next && mv -T next live; }\n"
    "get() { printf 'GET %s HTTP/1.0\\r\\nAuthorization: Bearer %s\\r\\n\\r\\n' $1 $2 | { shift 2;"
    "  openssl s_client -ign_eof -connect $host:$port -CAfile root/crt -verify_return_error"
    "  -verify_ip $host -nameopt RFC2253 \"$@\" 2>&1; }; }\n"
    "eval \"$2\"";

static struct world *world;
static struct monitored node;

static void assert_prints(const struct monitored *m, const char *command, const char *part)
{
    struct world_output o;
    char port[8];

    snprintf(port, sizeof port, "%u", m->port);
    o = world_run(world, WORLD_ARGS("/bin/sh", "-c", functions, world_dir(world), port, command));
    if (strstr(o.text, part) == NULL)
        fail_msg("%s printed no \"%s\", but: %s%s", command, part, o.text, o.error);
    world_output_release(&o);
}

/* Formats a flag that names a file of the world. Without a file, the flag is one that changes nothing. */
static const char *flag(const char *name, const char *file, char out[2 * WORLD_PATH_SIZE])
{
    snprintf(out, 2 * WORLD_PATH_SIZE, "--%s=%s/%s", name, world_dir(world), file != NULL ? file : "");
    return file != NULL ? out : "--http_hosts=localhost";
}

static struct world_process *agent_new(const char *name, const struct monitored *m, const char *cert_file,
                                       const char *key_file)
{
    char cert[2 * WORLD_PATH_SIZE], key[2 * WORLD_PATH_SIZE];

    return world_agent_new(world, name, NULL, 0,
                           WORLD_ARGS(MONITORED_FLAGS(m), "--serve=bank_a",
                                      flag("http_tls_cert", cert_file, cert),
                                      flag("http_tls_key", key_file, key)));
}

FIXTURE(open_group)
{
    char cert[2 * WORLD_PATH_SIZE], key[2 * WORLD_PATH_SIZE];

    world = world_new(&(struct world_options){.name = "https", .fail = kit_fail});
    monitored_init(&node, world);
    assert_prints(&node,
                  "issue root && issue middle root && server first && server second && mount first && echo ok",
                  "ok");
    node.process =
        world_coordinator_new(world, "coordinator",
                              WORLD_ARGS(MONITORED_FLAGS(&node), flag("http_tls_cert", "live/crt", cert),
                                         flag("http_tls_key", "live/key", key)));
    world_process_start_ready(node.process, NULL);
}

SUITE(.open = open_group);

TEST(test_the_coordinator_answers_only_with_tls)
{
    assert_prints(&node, "get /metrics " MONITORED_TOKEN " -tls1_3", "\nassent_ready ");
    assert_prints(&node, "get /metrics " MONITORED_TOKEN " -tls1_2", "\nassent_ready ");
    assert_prints(&node, "get / " MONITORED_TOKEN, "</html>");
    assert_prints(&node, "get /metrics wrong", " 401 ");
    assert_prints(&node, "get /healthz wrong", " 200 OK");
    assert_prints(&node, "get /healthz wrong -tls1_1 -cipher DEFAULT@SECLEVEL=0", "Cipher is (NONE)");
    assert_null(strstr(monitored_get(&node, "/healthz"), "HTTP"));
}

TEST(test_the_agent_with_one_file_from_windows)
{
    struct monitored m;

    monitored_init(&m, world);
    assert_prints(&m, "{ printf '\\357\\273\\277'; sed 's/$/\\r/' first/crt first/key; } >both && echo ok",
                  "ok");
    m.process = agent_new("agent", &m, "both", "both");
    world_process_start_ready(m.process, NULL);
    assert_prints(&m, "get /metrics " MONITORED_TOKEN, "\nassent_agent_ready ");
    assert_int_equal(world_process_stop(m.process), 0);
}

TEST(test_renewal_needs_no_restart)
{
    int older = monitored_send(&node, "");

    assert_prints(&node, "mount second; get /healthz wrong", "subject=CN=second");
    assert_true(world_process_logged(node.process, "event=http_certificate state=renewed"));
    assert_prints(&node, "server third; cp third/crt live/; get /healthz wrong", "subject=CN=second");
    assert_true(world_process_logged(node.process, "event=http_certificate state=kept"));
    assert_prints(&node, "cp third/key live/; get /healthz wrong", "subject=CN=third");
    close(older);
}

TEST(test_a_pipe_is_read_only_at_the_start)
{
    struct monitored m;

    monitored_init(&m, world);
    assert_prints(&m, "mkfifo pipe && echo ok", "ok");
    m.process = agent_new("piped", &m, "first/crt", "pipe");
    world_process_start(m.process, NULL);
    assert_prints(&m, "cat first/key >pipe && touch pipe && echo ok", "ok");
    world_process_await(m.process, "event=ready", KIT_SETTLE_MS);
    assert_prints(&m, "touch first/crt; get /healthz wrong", "subject=CN=first");
    assert_true(world_process_logged(m.process, "is a pipe"));
    assert_int_equal(world_process_stop(m.process), 0);
}

TEST(test_unusable_files)
{
    static const char *const cases[][3] = {
        {"first/crt", NULL, "http_tls_cert and http_tls_key: set both"},
        {NULL, "first/key", "http_tls_cert and http_tls_key: set both"},
        {"none", "first/key", "http_tls_cert: cannot read "},
        {"first/crt", "none", "http_tls_key: cannot read "},
        {"first/key", "first/key", "is not a chain of certificates"},
        {"first/crt", "first/crt", "is not a usable private key"},
        {"first/crt", "root/key", "does not belong to the first certificate"},
        {"first/crt", "locked", "is encrypted"},
        {"first/crt", "legacy", "is encrypted"},
        {"first/crt", "open", "others may read"},
        {"large", "first/key", "larger than 64 KiB"},
    };
    struct monitored m;
    char name[16];

    monitored_init(&m, world);
    assert_prints(
        &m,
        "lock='openssl pkey -in first/key -aes128 -passout pass:sesame'; $lock -out locked &&"
        "$lock -traditional -out legacy && install -m 644 first/key open && seq 20000 >large && echo ok",
        "ok");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        snprintf(name, sizeof name, "refused%zu", i);
        m.process = agent_new(name, &m, cases[i][0], cases[i][1]);
        world_process_start(m.process, NULL);
        assert_int_equal(world_process_wait(m.process, KIT_SETTLE_MS), 1);
        if (!world_process_logged(m.process, cases[i][2]))
            fail_msg("no \"%s\" in: %s", cases[i][2], world_process_output(m.process));
    }
}

/* Half of the clients are silent, and half stop within their first record. A daemon also stops while they wait.
 */
TEST(test_unfinished_handshakes_are_limited_and_ended)
{
    int fds[HTTP_PER_ADDRESS_LIMIT];
    struct monitored stranger = node;
    char byte;

    stranger.source = 1;
    for (int i = 0; i < HTTP_PER_ADDRESS_LIMIT; i++)
        fds[i] = monitored_send(&stranger, i % 2 == 0 ? "" : "\x16\x03\x01\x01\x01\x01");
    assert_prints(&node, "get /healthz wrong -bind 127.0.0.2:0", "handshake has read 0 bytes");
    assert_prints(&node, "get /healthz wrong", " 200 OK");
    for (int i = 0; i < HTTP_PER_ADDRESS_LIMIT; i++) {
        assert_int_equal(read(fds[i], &byte, 1), 0);
        close(fds[i]);
    }
    fds[0] = monitored_send(&node, "\x16");
    assert_prints(&node, "get /healthz wrong", " 200 OK");
    assert_int_equal(world_process_stop(node.process), 0);
    close(fds[0]);
}

FIXTURE(open_network)
{
    world = world_new(&(struct world_options){.name = "https_remote", .network = true, .fail = kit_fail});
    world_daemons_at(world, world_host_new(world));
    monitored_init(&node, world);
    snprintf(node.listen, sizeof node.listen, "*:%u", node.port);
}

SUITE(.open = open_network);

/* Sends a request without TLS, from the node's own host or from another one. */
static void assert_plain_answer(bool is_local, const char *path, const char *token, const char *part)
{
    static const char script[] = "exec 3<>/dev/tcp/$0/${1#*:}; printf 'GET %s HTTP/1.0\\r\\nAuthorization: "
                                 "Bearer %s\\r\\n\\r\\n' $2 $3 >&3;"
                                 "cat <&3";
    struct world_output o = world_run_at(
        world, is_local ? world_process_host(node.process) : NULL,
        WORLD_ARGS("/bin/bash", "-c", script, is_local ? "127.0.0.1" : "10.77.0.1", node.listen, path, token));

    if (strstr(o.text, part) == NULL)
        fail_msg("%s got no \"%s\", but: %.300s%s", path, part, o.text, o.error);
    world_output_release(&o);
}

static void start_node(const char *name, const char *const *flags)
{
    node.process = world_coordinator_new(world, name, flags);
    world_process_start_ready(node.process, NULL);
}

TEST(test_another_machine_gets_metrics_but_no_page_without_tls)
{
    start_node("plain", WORLD_ARGS(MONITORED_FLAGS(&node)));
    assert_plain_answer(false, "/api/status", MONITORED_TOKEN, " 403 ");
    assert_plain_answer(false, "/", "wrong",
                        "set http_tls_cert"); /* and a browser does not ask for the token */
    assert_plain_answer(false, "/metrics", MONITORED_TOKEN, "\nassent_ready ");
    assert_plain_answer(false, "/leaderz", MONITORED_TOKEN, " 200 OK");
    assert_plain_answer(false, "/healthz", "wrong", " 200 OK");
    assert_plain_answer(true, "/api/status", MONITORED_TOKEN, " 200 OK");
    assert_int_equal(world_process_stop(node.process), 0);
}

TEST(test_another_machine_gets_the_page_with_tls)
{
    char cert[2 * WORLD_PATH_SIZE], key[2 * WORLD_PATH_SIZE];

    assert_prints(&node, "issue root && issue own root subjectAltName=IP:10.77.0.1 && echo ok", "ok");
    start_node("secure", WORLD_ARGS(MONITORED_FLAGS(&node), flag("http_tls_cert", "own/crt", cert),
                                    flag("http_tls_key", "own/key", key)));
    assert_prints(&node, "host=10.77.0.1; get /api/status " MONITORED_TOKEN, " 200 OK");
    assert_prints(&node, "host=10.77.0.1; get /api/status wrong", " 401 ");
    assert_int_equal(world_process_stop(node.process), 0);
}

TEST(test_an_insecure_page_still_needs_the_token)
{
    start_node("insecure", WORLD_ARGS(MONITORED_FLAGS(&node), "--http_insecure_page=true"));
    assert_plain_answer(false, "/api/status", MONITORED_TOKEN, " 200 OK");
    assert_plain_answer(false, "/api/status", "wrong", " 401 ");
    assert_int_equal(world_process_stop(node.process), 0);
}
