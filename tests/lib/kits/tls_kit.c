/* tls_kit: see tls_kit.h. */
#include "tests/lib/kits/tls_kit.h"
#include "libtx/shared/util/log.h"

#include <poll.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

struct tls_kit tls_kit;

static struct channel_message answer; /* its data is NULL until one has arrived */

/* Uses `openssl ca`, because only that command takes dates. */
static const char prelude[] =
    "cd \"$0\"; umask 077\n"
    "AUTHORITY='basicConstraints=critical,CA:TRUE' SERVER='subjectAltName=DNS:localhost'\n"
    "day() { date -u -d \"$1 days\" +%Y%m%d%H%M%SZ; }\n"
    "issue() {\n"
    "  [ -f tls-$1.key ] || openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out tls-$1.key\n"
    "  by=\"-cert tls-$2.crt\"; [ $1 != $2 ] || by=-selfsign\n"
    "  : > tls-index\n"
    "  printf '%b\\n' '[ca]\\nserial=tls-serial\\ndatabase=tls-index\\nnew_certs_dir=.\\npolicy=names' \\\n"
    "    \"[names]\\nCN=supplied\\n[extensions]\\n$3\" > tls-ca.cnf\n"
    "  openssl req -new -key tls-$1.key -subj \"/CN=${CN:-$1}\" -config tls-openssl.cnf -out tls-request\n"
    "  openssl ca -batch -notext -config tls-ca.cnf -name ca -extensions extensions -create_serial $by \\\n"
    "    -keyfile tls-$2.key -md ${MD:-sha256} -startdate $(day ${FROM:--2}) -enddate $(day ${UNTIL:-30}) \\\n"
    "    -in tls-request -out tls-$1.crt\n"
    "}\n"
    "eval \"$1\"";

void tls_kit_run(const char *script)
{
    struct world_output o =
        world_run(tls_kit.world, WORLD_ARGS("/bin/sh", "-ec", prelude, world_dir(tls_kit.world), script));

    if (o.code != 0)
        fail_msg("%s", o.error);
    world_output_release(&o);
}

int tls_kit_open(void **state)
{
    struct world *w = tls_kit.world = world_new(&(struct world_options){.name = "tls", .fail = kit_fail});

    (void)state;
    world_tls_authority(w, "right");
    world_tls_authority(w, "wrong");
    world_tls_certificate(w, "right", "server", "localhost");
    world_tls_certificate(w, "right", "elsewhere", "elsewhere.test");
    world_tls_certificate(w, "right", "client", "shop");
    world_tls_certificate(w, "wrong", "foreign", "localhost");
    tls_kit_run("UNTIL=-1 issue expired right $SERVER");
    return 0;
}

int tls_kit_close(void **state)
{
    (void)state;
    return !world_free(tls_kit.world, test_has_failed());
}

static void take_line(void *arg, const char *line)
{
    size_t n = strlen(tls_kit.log);

    (void)arg;
    snprintf(tls_kit.log + n, sizeof tls_kit.log - n, "%s\n", line);
}

int tls_kit_set_up(void **state)
{
    struct world *w = tls_kit.world;

    (void)state;
    tls_kit = (struct tls_kit){
        .world = w, .server.channel.socket = -1, .client.channel.socket = -1, .port = world_port(w)};
    snprintf(tls_kit.address, sizeof tls_kit.address, "tcp://localhost:%u", tls_kit.port);
    log_divert(take_line, NULL);
    return 0;
}

int tls_kit_tear_down(void **state)
{
    (void)state;
    if (test_has_failed())
        print_error("%.900s\nreason: %s\n", tls_kit.log, channel_why(&tls_kit.client.channel));
    channel_close(&tls_kit.client.channel);
    channel_close(&tls_kit.server.channel);
    security_release(&tls_kit.client.security);
    security_release(&tls_kit.server.security);
    log_divert(NULL, NULL);
    return 0;
}

static bool accepts(void *ctx, const uint8_t key[KEY_SIZE])
{
    const struct tls_kit_end *end = ctx;

    return !end->distrusts && keyring_find(&end->security.ring, key) != NULL;
}

static const char *find_file(const char *name, const char *type, char out[WORLD_PATH_SIZE])
{
    return name != NULL ? world_tls_file(tls_kit.world, name, type, out) : NULL;
}

int tls_kit_load(struct tls_kit_end *end, const char *who, struct tls_kit_settings s, struct tx_error *e)
{
    char paths[5][WORLD_PATH_SIZE];
    const struct security_options options = {.identity = world_identity(tls_kit.world, who, paths[0]),
                                             .keys = world_keys(tls_kit.world, paths[1]),
                                             .purpose = "the test",
                                             .tls = {s.mode, find_file(s.ca, "crt", paths[2]),
                                                     find_file(s.cert, "crt", paths[3]),
                                                     find_file(s.cert, "key", paths[4])}};
    int rc;

    security_release(&end->security);
    rc = security_open(&end->security, &options, e);
    end->trust = (struct channel_security){.accept = accepts, .ctx = end, .tls = end->security.tls};
    return rc;
}

void tls_kit_listen(void)
{
    struct tx_error e;

    if (channel_listen(&tls_kit.server.channel, tls_kit.address, TLS_KIT_LIMIT, &tls_kit.server.trust, &e) != 0)
        fail_msg("%s", e.msg);
}

void tls_kit_dial(void)
{
    struct tls_kit_end *end = &tls_kit.client;

    channel_close(&end->channel);
    assert_int_equal(channel_dial(&end->channel, tls_kit.address, TLS_KIT_LIMIT, &end->trust, NULL), TX_OK);
}

void tls_kit_connect(struct tls_kit_settings server, struct tls_kit_settings client)
{
    struct tx_error e;

    if (tls_kit_load(&tls_kit.server, "node_0", server, &e) != TX_OK ||
        tls_kit_load(&tls_kit.client, "client", client, &e) != TX_OK)
        fail_msg("%s", e.msg);
    tls_kit_listen();
    tls_kit_dial();
}

void tls_kit_turn(void)
{
    struct channel *server = &tls_kit.server.channel, *client = &tls_kit.client.channel;
    struct pollfd ends[] = {{.fd = channel_fd(server), .events = POLLIN}, {.fd = -1, .events = POLLIN}};
    struct channel_message m;

    if (client->socket >= 0)
        ends[1].fd = channel_fd(client);
    (void)poll(ends, 2, 10);
    while (channel_receive(server, &m) == 1) {
        tls_kit.n_requests++;
        assert_int_equal(channel_reply(server, &m.origin, m.data, m.len), TX_OK);
        channel_release(&m);
    }
    if (client->socket < 0)
        return;
    channel_keep(client);
    if (answer.data == NULL && channel_receive(client, &m) == 1)
        answer = m;
}

void tls_kit_echo(size_t len)
{
    static uint32_t id;
    uint8_t *request = test_malloc(len);

    randombytes_buf(request, len);
    id++;
    UNTIL (channel_send(&tls_kit.client.channel, id, request, len) == TX_OK, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    UNTIL (answer.data != NULL, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    assert_int_equal(answer.len, len);
    assert_memory_equal(answer.data, request, len);
    channel_release(&answer);
    answer.data = NULL;
    test_free(request);
}

void tls_kit_await_log(const char *text)
{
    UNTIL (strstr(tls_kit.log, text) != NULL, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
}

/* localhost has two addresses, and the client may set the reason while it still tries the second one. So this
 * also waits for the channel's state. */
void tls_kit_await_refusal(const char *text)
{
    const struct channel *c = &tls_kit.client.channel;

    UNTIL (strstr(channel_why(c), text) != NULL && channel_get_state(c).refused, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
}
