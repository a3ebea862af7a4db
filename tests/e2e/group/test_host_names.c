/* test_host_names: coordinators, agents and applications use host names, and must not block on a silent name
 * server. Also covers a name with two addresses, of which the first is dead.
 *
 * The tests measure no time. A call that returns while its DNS query is unanswered cannot have waited for it.
 */
#include <cjson/cJSON.h>
#include <dirent.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/net/stream.h"
#include "libtx/shared/net/tls/session.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"
#include "tests/lib/world/names.h"

enum { NODES = 3, CLIENTS = 5, CONNECT_MS = 300 };

static const char known[] = "127.0.0.2 assent.test\n";

static const char *why_not; /* why the tests cannot run on this machine, or NULL */

ON_START(open_names)
{
    why_not = names_open();
}

FIXTURE(begin)
{
    static const struct kit_options options = {.nodes = NODES, .host = "assent.test"};

    if (why_not != NULL) {
        print_message("skipped: %s\n", why_not);
        return;
    }
    names_set(known);
    kit_open(&kit, "look_up", &options);
    kit_await_agents(&kit);
}

/* Returns the number of entries in the directory. */
static unsigned count(const char *path)
{
    DIR *d = opendir(path);
    unsigned n = 0;

    assert_non_null(d);
    while (readdir(d) != NULL)
        n++;
    closedir(d);
    return n;
}

struct own {
    unsigned threads, files;
};

static struct own own_now(void)
{
    return (struct own){count("/proc/self/task"), count("/proc/self/fd")};
}

static bool is_as_before(void *arg)
{
    const struct own *before = arg;
    struct own now = own_now();

    return now.threads == before->threads && now.files == before->files;
}

/* Applications */

static int open_client(tx_client **client, const char *coordinators, struct tx_error *e)
{
    const struct tx_client_options options = {.coordinators = coordinators, .connect_timeout_ms = CONNECT_MS};

    return tx_client_open(client, &options, e);
}

SUITE(.open = begin);

/* Neither opening nor closing a client waits for the name server. */
TEST(test_applications)
{
    char both[256];
    struct own before;
    struct tx_error e;
    tx_client *client;

    if (why_not != NULL)
        skip();
    before = own_now();
    assert_int_equal(open_client(&client, "tcp://nobody.test:7401", &e), TX_EUNREACHABLE);
    assert_true(own_now().threads > before.threads);
    snprintf(both, sizeof both, "%s,tcp://nobody.test:7401", world_node_address(kit.world, 1));
    for (int i = 0; i < CLIENTS; i++) {
        if (open_client(&client, both, &e) != TX_OK)
            fail_msg("%s", e.msg);
        tx_client_close(client);
    }
    assert_true(own_now().threads > before.threads);
    assert_true(names_asked() > 0);
    if (!world_wait(KIT_SETTLE_MS, is_as_before, &before))
        fail_msg("%u threads and %u files are left, of %u and %u", own_now().threads, own_now().files,
                 before.threads, before.files);
}

/* Agents */

/* Coordinators */

static double leaders_term(const char *coordinators)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("--coordinators", coordinators, "status"), NULL);
    const cJSON *term = cJSON_GetObjectItem(cJSON_GetObjectItem(status, "log"), "term");
    double n = cJSON_IsNumber(term) ? term->valuedouble : -1;

    cJSON_Delete(status);
    return n;
}

/* A dead node is removed while the other nodes are still resolving its name. */
TEST(test_coordinators)
{
    char leader[64];
    unsigned asked;
    double term;

    if (why_not != NULL)
        skip();
    kit_make_leader(&kit, 1);
    snprintf(leader, sizeof leader, "tcp://127.0.0.2%s", strrchr(world_node_address(kit.world, 1), ':'));
    term = leaders_term(leader);
    assert_true(term > 0);
    kit_load_begin(&kit, KIT_MIXED);
    names_set("");
    asked = names_asked();
    world_process_kill(kit.node[3]);
    while (names_asked() == asked)
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_assert_admin(&kit, WORLD_ARGS("--coordinators", leader, "node", "remove", "3"), 0,
                     "no longer a member");
    kit_load_progress(&kit, 5 * KIT_LOAD_PROGRESS);
    assert_true(leaders_term(leader) == term);
    names_set(known);
    kit.n_nodes = 2;
    kit_load_end(&kit);
}

/* Two addresses */

static int listen_silently(in_addr_t host, unsigned port)
{
    const struct sockaddr_in a = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(host)};
    int s = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(setsockopt(s, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    assert_int_equal(bind(s, (const struct sockaddr *)&a, sizeof a), 0);
    assert_int_equal(listen(s, 8), 0);
    return s;
}

/* The resolver returns 127.0.0.1 first. That address refuses connections in round one, and is silent in round
 * two. */
TEST(test_two_addresses)
{
    const char *port = strrchr(world_node_address(kit.world, 1), ':') + 1;
    char address[64];
    tx_client *client;
    struct tx_error e;
    int silent = -1;

    if (why_not != NULL)
        skip();
    names_set("127.0.0.1 two.test\n127.0.0.2 two.test assent.test\n");
    snprintf(address, sizeof address, "tcp://two.test:%s", port);
    for (int i = 0; i < 2; i++) {
        const struct tx_client_options options = {.coordinators = address};

        if (tx_client_open(&client, &options, &e) != TX_OK)
            fail_msg("%s", e.msg);
        tx_client_close(client);
        if (silent < 0)
            silent = listen_silently(INADDR_LOOPBACK, (unsigned)strtoul(port, NULL, 10));
    }
    close(silent);
    kit_assert_admin(&kit, WORLD_ARGS("--coordinators", address, "status"), 0, "leader");
}

/* A stream tries all addresses before it reports a refusal, because the client then gives up. */
TEST(test_a_refusal_waits_for_the_other_addresses)
{
    char flag[64], address[64];
    struct world_process *refusing;
    struct pollfd slow;
    struct stream *stream;
    unsigned port;

    if (why_not != NULL)
        skip();
    port = world_port(kit.world);
    names_set("127.0.0.1 two.test\n127.0.0.2 two.test assent.test\n");
    snprintf(flag, sizeof flag, "--listen=tcp://127.0.0.1:%u", port);
    snprintf(address, sizeof address, "tcp://two.test:%u", port);
    refusing = world_coordinator_new(kit.world, "refusing", WORLD_ARGS(flag));
    world_process_start_ready(refusing, NULL);
    slow = (struct pollfd){.fd = listen_silently(INADDR_LOOPBACK + 1, port), .events = POLLIN};
    assert_int_equal(stream_open(&stream, address, 1024, NULL), TX_OK);
    UNTIL (poll(&slow, 1, 0) == 1, KIT_SETTLE_MS)
        stream_keep(stream);
    assert_string_equal(stream_why_refused(stream), "");
    stream_close(stream);

    /* Fill the second address's backlog, so that connect() hangs. The refusal must still be reported. */
    assert_int_equal(listen(slow.fd, 0), 0);
    assert_int_equal(stream_open(&stream, address, 1024, NULL), TX_OK);
    UNTIL (strstr(stream_why_refused(stream), "it requires encryption") != NULL, KIT_SETTLE_MS)
        stream_keep(stream);
    stream_close(stream);
    close(slow.fd);
    world_process_stop(refusing);
}

TEST(test_form_waits_for_a_name)
{
    char address[WORLD_LINE_SIZE], program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *form;

    if (why_not != NULL)
        skip();
    names_set(known);
    snprintf(address, sizeof address, "tcp://late.test%s", strrchr(world_node_address(kit.world, 1), ':'));
    form = world_process_new(kit.world, "form",
                             WORLD_ARGS(world_program(kit.world, "txadmin", program), "--identity",
                                        world_identity(kit.world, "operator", key), "node", "form", address));
    world_process_start(form, NULL);
    world_process_await(form, "waiting: tcp://late.test", KIT_SETTLE_MS);
    names_set("127.0.0.2 assent.test late.test\n");
    assert_int_equal(world_process_wait(form, 4 * KIT_SETTLE_MS), 0);
}

/* A check of the name beside a healthy connection */

static bool stream_has_connected(void *stream)
{
    return stream_is_up(stream);
}

/* An idle connection's descriptor becomes readable only when the check has its answer. */
static bool check_has_answer(void *stream)
{
    stream_check_name(stream);
    return poll(&(struct pollfd){.fd = stream_fd(stream), .events = POLLIN}, 1, 0) == 1;
}

/* Returns whether a connection to node 1 survives a check that finds `hosts`. */
static bool survives(const char *hosts)
{
    char address[64];
    struct stream *s;
    bool is_kept;

    names_set(known);
    snprintf(address, sizeof address, "tcp://assent.test%s", strrchr(world_node_address(kit.world, 1), ':'));
    assert_int_equal(stream_open(&s, address, 1024, NULL), TX_OK);
    stream_use_tls(s, &(struct tls_options){.config = world_client_security()->tls}, NULL);
    assert_true(world_wait(KIT_SETTLE_MS, stream_has_connected, s));
    names_set(hosts);
    assert_true(world_wait(KIT_SETTLE_MS, check_has_answer, s));
    is_kept = stream_is_up(s);
    stream_close(s);
    names_set(known);
    return is_kept;
}

TEST(test_only_a_move_ends_a_connection)
{
    char many[512] = "";

    if (why_not != NULL)
        skip();
    assert_false(survives("127.0.0.3 assent.test\n"));
    assert_true(survives("127.0.0.1 assent.test\n127.0.0.2 assent.test\n"));
    /* More addresses than a look-up keeps. The one in use may be among those that are cut off. */
    for (int i = 3; i <= 11; i++)
        sprintf(many + strlen(many), "127.0.0.%d assent.test\n", i);
    assert_true(survives(many));
    /* Of the two queries, only the one for IPv6 was answered. */
    assert_true(survives("::1 assent.test\n"));
}

/* A daemon's own name */

TEST(test_a_node_waits_for_its_names)
{
    char listen[64], peer_listen[64];
    struct monitored m;

    if (why_not != NULL)
        skip();
    names_set("127.0.0.2 assent.test\n192.0.2.1 own.test peer.test\n");
    monitored_init(&m, kit.world);
    snprintf(listen, sizeof listen, "tcp://own.test:%u", world_port(kit.world));
    snprintf(peer_listen, sizeof peer_listen, "tcp://peer.test:%u", world_port(kit.world));
    m.process = world_node_new(
        kit.world, 4, false, WORLD_ARGS(MONITORED_FLAGS(&m), "--listen", listen, "--peer_listen", peer_listen));
    world_process_start(m.process, NULL);
    world_process_await(m.process, "event=unresolved setting=listen", KIT_SETTLE_MS);
    monitored_await(&m, "/healthz", " 200 ");
    monitored_await(&m, "/readyz", " 503 ");
    world_process_signal(m.process, SIGHUP); /* as from logrotate */
    names_set("127.0.0.2 assent.test own.test\n192.0.2.1 peer.test\n");
    world_process_await(m.process, "event=unresolved setting=peer_listen", KIT_SETTLE_MS);
    monitored_await(&m, "/healthz", " 200 ");
    names_set("127.0.0.2 assent.test own.test peer.test\n");
    world_process_await(m.process, "event=waiting", KIT_SETTLE_MS);
    monitored_await(&m, "/metrics", "assent_is_leader");
    assert_int_equal(world_process_stop(m.process), 0);
}

TEST(test_the_wait_leaves_a_token_in_its_pipe)
{
    struct world_output o;
    struct monitored m;
    char listen[64];

    if (why_not != NULL)
        skip();
    names_set("127.0.0.2 assent.test\n");
    monitored_init(&m, kit.world);
    snprintf(m.token_file, sizeof m.token_file, "%s/pipe", world_dir(kit.world));
    assert_int_equal(mkfifo(m.token_file, 0600), 0);
    snprintf(listen, sizeof listen, "tcp://own.test:%u", world_port(kit.world));
    m.process = world_node_new(kit.world, 6, false, WORLD_ARGS(MONITORED_FLAGS(&m), "--listen", listen));
    world_process_start(m.process, NULL);
    world_process_await(m.process, "event=unresolved", KIT_SETTLE_MS);
    names_set("127.0.0.2 assent.test own.test\n");
    o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", "echo $1 >\"$0\"", m.token_file, MONITORED_TOKEN));
    world_output_release(&o);
    monitored_await(&m, "/metrics", "assent_is_leader");
    assert_int_equal(world_process_stop(m.process), 0);
}

TEST(test_node_add_names_the_cause)
{
    if (why_not != NULL)
        skip();
    names_set(known);
    kit_await_admin(&kit, WORLD_ARGS("node", "add", "5", "tcp://typo.test:7402"), 1,
                    "node 5 did not join: its host name");
}

/* The last resource comes up while the look-ups of all others still hang. */
TEST(test_resources)
{
    struct world_process *agent;
    char good[128];

    if (why_not != NULL)
        skip();
    names_set("127.0.0.2 assent.test\n127.0.0.1 bank.test\n");
    snprintf(good, sizeof good,
             "--resource.bank_a=postgresql host=bank.test port=%u dbname=bank user=assent_agent",
             world_server_port(kit.bank[0]));
    agent = world_agent_new(
        kit.world, "agent_names", NULL, 0,
        WORLD_ARGS("--resource.a=postgresql host=a.test", "--resource.b=postgresql host=b.test",
                   "--resource.c=postgresql host=c.test", "--resource.d=postgresql host=d.test", good));
    world_process_start(agent, NULL);
    world_process_await(agent, "name=bank_a state=up", KIT_SETTLE_MS);
    assert_false(world_process_logged(agent, "state=down"));
    world_process_kill(agent);
}
