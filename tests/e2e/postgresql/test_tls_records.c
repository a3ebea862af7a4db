/* test_tls_records: replies arrive in TLS records of 16 kB, as from Aurora or a proxy. Some versions of libpq
 * read only a part of such a record, and the empty socket then does not announce the rest. */
#include <arpa/inet.h>
#include <gnutls/gnutls.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/kits/exec_kit.h"

enum { MAX_PIECES = 8, REPLY_BYTES = 1 << 17, SILENCE_MS = 200 };

/* A row with n in its balance makes the commit send n warnings of 6 kB. */
#define NOISE_SQL                                                                                       \
    "CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN FOR i IN 1..NEW.balance LOOP"  \
    " RAISE WARNING '%%', repeat('x', 6000); END LOOP; RETURN NULL; END $$;"                            \
    "CREATE CONSTRAINT TRIGGER noise AFTER UPDATE ON accounts INITIALLY DEFERRED FOR EACH ROW EXECUTE " \
    "FUNCTION warn()"

static gnutls_certificate_credentials_t credentials;
static char conninfo[128]; /* of bank_a behind the proxy, without a user */
static unsigned server_port;
static int listener;
static pthread_t acceptor;

/* The proxy */

static struct sockaddr_in loopback(unsigned port)
{
    return (struct sockaddr_in){AF_INET, htons((uint16_t)port), {htonl(INADDR_LOOPBACK)}, {0}};
}

/* Gathers the reply up to ReadyForQuery, and sends it in full records. */
static bool relay_reply(int server, gnutls_session_t client, char bytes[REPLY_BYTES])
{
    struct pollfd more = {server, POLLIN, 0};
    ssize_t size = 0, n;

    do {
        if ((n = read(server, bytes + size, (size_t)(REPLY_BYTES - size))) <= 0)
            return false;
        size += n;
    } while ((size < 6 || memcmp(bytes + size - 6, "Z\0\0\0\5", 5) != 0) && poll(&more, 1, SILENCE_MS) > 0);
    for (ssize_t at = 0; at < size && n > 0; at += n)
        n = gnutls_record_send(client, bytes + at, (size_t)(size - at));
    return n > 0;
}

static bool relay_request(gnutls_session_t client, int server, char bytes[REPLY_BYTES])
{
    ssize_t n = gnutls_record_recv(client, bytes, REPLY_BYTES);

    return n > 0 && send(server, bytes, (size_t)n, MSG_NOSIGNAL) == n;
}

static void *relay(void *arg)
{
    int client = (int)(intptr_t)arg, server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct pollfd fds[2] = {{client, POLLIN, 0}, {server, POLLIN, 0}};
    struct sockaddr_in address = loopback(server_port);
    char bytes[REPLY_BYTES];
    gnutls_session_t tls;
    bool is_open;

    gnutls_init(&tls, GNUTLS_SERVER | GNUTLS_NO_SIGNAL);
    gnutls_set_default_priority(tls);
    gnutls_credentials_set(tls, GNUTLS_CRD_CERTIFICATE, credentials);
    gnutls_transport_set_int(tls, client);
    is_open = read(client, bytes, 8) == 8 && send(client, "S", 1, MSG_NOSIGNAL) == 1 &&
              gnutls_handshake(tls) == 0 && connect(server, (struct sockaddr *)&address, sizeof address) == 0;
    while (is_open && poll(fds, 2, -1) > 0)
        is_open = fds[0].revents != 0 ? relay_request(tls, server, bytes) : relay_reply(server, tls, bytes);
    gnutls_deinit(tls);
    close(client);
    close(server);
    return NULL;
}

static void *accept_clients(void *arg)
{
    pthread_t thread;

    for (intptr_t fd; (fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;) {
        if (pthread_create(&thread, NULL, relay, (void *)fd) == 0)
            pthread_detach(thread);
    }
    return arg;
}

static void start_proxy(unsigned port)
{
    char certificate[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];

    world_tls_authority(kit.world, "proxy");
    assert_int_equal(gnutls_certificate_allocate_credentials(&credentials), 0);
    assert_int_equal(gnutls_certificate_set_x509_key_file(
                         credentials, world_tls_file(kit.world, "proxy", "crt", certificate),
                         world_tls_file(kit.world, "proxy", "key", key), GNUTLS_X509_FMT_PEM),
                     0);
    listener = world_listen(kit.world, port, SOMAXCONN);
    assert_int_equal(pthread_create(&acceptor, NULL, accept_clients, NULL), 0);
}

FIXTURE(open_banks)
{
    char resource[256];
    unsigned port;

    kit_open(&kit, "tls_records", &(struct kit_options){.no_agents = true});
    world_sql(kit.bank[0], NOISE_SQL);
    server_port = world_server_port(kit.bank[0]);
    start_proxy(port = world_port(kit.world));
    snprintf(conninfo, sizeof conninfo, "host=127.0.0.1 port=%u sslmode=require gssencmode=disable dbname=bank",
             port);
    snprintf(resource, sizeof resource, "--resource.bank_a=postgresql %s user=assent_agent", conninfo);
    world_process_start_ready(world_agent_new(kit.world, "agent", &kit.bank[1], 1, WORLD_ARGS(resource)), NULL);
    kit_await_agents(&kit);
    strcat(conninfo, " user=app");
}

FIXTURE(stop_proxy)
{
    shutdown(listener, SHUT_RDWR);
    pthread_join(acceptor, NULL);
    close(listener);
}

SUITE(.open = open_banks, .close = stop_proxy);

/* The readers */

TEST(test_the_agent_returns_all_rows)
{
    assert_shell("for n in {1..8}; do x --on bank_a -c \"SELECT repeat('x', 6000), 'row ' || n"
                 " FROM generate_series(1, $n) n\" | tr -d x | tail -n 3; done",
                 WORLD_ARGS("row 1", "row 2", "row 3", "row 4", "row 5", "row 6", "row 7", "row 8"));
}

static void ignore_notice(void *arg, const char *message)
{
    (void)arg, (void)message;
}

/* The timeouts are long, because libtx also reads when one ends. */
TEST(test_libtx_reads_a_long_reply_to_its_prepare)
{
    tx_client *client = kit_open_client(
        kit.world, (struct tx_client_options){.transaction_timeout_ms = 3600000, .commit_timeout_ms = 3600000});
    PGconn *a = PQconnectdb(conninfo), *b = kit_connect(&kit, 1);
    char sql[64];

    PQsetNoticeProcessor(a, ignore_notice, NULL);
    for (int n = 1; n <= MAX_PIECES; n++) {
        txn *t = kit_begin(client);

        snprintf(sql, sizeof sql, "UPDATE accounts SET balance = %d WHERE id = 1", n);
        kit_enlist(t, "bank_a", a);
        kit_enlist(t, "bank_b", b);
        kit_exec(a, sql);
        kit_exec(b, sql);
        kit_commit(t, TXN_COMPLETED);
    }
    PQfinish(a);
    PQfinish(b);
    tx_client_close(client);
}

TEST(test_the_event_loop_example_does_too)
{
    char program[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];
    struct world_output o;

    world_sql(kit.bank[0], "SET session_replication_role = replica; UPDATE accounts SET balance = id + 1");
    o = world_run(kit.world, WORLD_ARGS(world_program(kit.world, "examples/event_loop", program), conninfo,
                                        world_server_conninfo(kit.bank[1], "app", b), "8", "8"));
    if (o.code != 0)
        fail_msg("%s", o.text);
    world_output_release(&o);
}
