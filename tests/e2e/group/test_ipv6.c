/* test_ipv6: a group, its agents and their clients use only IPv6 addresses, and a coordinator listens on a host
 * name. */
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libtx/libtx_participant.h"
#include "tests/lib/kits/banks_kit.h"

enum { TRANSFERS = 5, ENDED_MS = 60000 };

static struct kit_account account;

static bool has_ipv6(void)
{
    const struct sockaddr_in6 a = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int s = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool yes = s >= 0 && bind(s, (const struct sockaddr *)&a, sizeof a) == 0;

    if (s >= 0)
        close(s);
    return yes;
}

/* Each client finds the group, and through it the agents; the nodes find each other. */
TEST(test_a_group)
{
    static const struct kit_options options = {.nodes = 2, .host = "[::1]"};
    struct world_process *client;

    if (!has_ipv6())
        skip();
    kit_open(&kit, "ipv6", &options);
    kit_await_agents(&kit);
    client = kit_start_transfers(&kit, KIT_REMOTE, TRANSFERS, NULL);
    kit_hear(client, &account, ENDED_MS);
    assert_int_equal(account.n, TRANSFERS);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
    kit_assert_results(&kit, &account);
    kit_assert_admin(&kit, WORLD_ARGS("node", "list"), 0, "tcp://[::1]:");
}

static int answer(void *arg, const char *branch)
{
    (void)arg;
    (void)branch;
    return TX_OK;
}

static int list_none(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    (void)arg;
    (void)found;
    (void)list;
    return TX_OK;
}

static void open_participant(struct world *w)
{
    static const struct tx_participant_callbacks callbacks = {
        .prepare = answer, .commit = answer, .rollback = answer, .list_in_doubt = list_none};
    char listen[64];
    struct tx_participant_options options = {
        .resource = "stock", .coordinators = world_coordinators(w), .insecure = 1, .listen = listen};
    tx_participant *p;
    struct tx_error e;

    snprintf(listen, sizeof listen, "tcp://localhost:%u", world_port(w));
    if (tx_participant_open(&p, &options, &callbacks, &e) != TX_OK)
        fail_msg("%s", e.msg);
    tx_participant_close(p);
}

/* Uses clear text, which is allowed only on loopback addresses. */
TEST(test_a_name)
{
    const struct world_options options = {
        .name = "name", .fail = kit_fail, .insecure = true, .host = "localhost"};
    struct world *w = world_new(&options);
    struct world_process *p = world_coordinator_new(w, "coordinator", NULL);
    struct tx_client_options to = {.coordinators = world_coordinators(w), .insecure = 1};
    struct tx_error e;
    tx_client *client;

    world_process_start_ready(p, NULL);
    if (tx_client_open(&client, &to, &e) != TX_OK)
        fail_msg("%s", e.msg);
    tx_client_close(client);
    open_participant(w);
    assert_true(world_free(w, false));
}
