/* test_remote_requests: what an agent sends to each kind of database for one remote branch. The numbers are in
 * tests/e2e/drivers/requests.c. */
#include <stdio.h>

#include "tests/e2e/drivers/requests.h"
#include "tests/lib/kits/banks_kit.h"

enum { POSTGRESQL, MARIADB, REDIS, SERVERS };

static tx_client *client;
static struct request_meter meters[SERVERS];
static struct tcp_proxy *proxies[SERVERS];

struct path {
    const char *name;
    int second; /* the first server is PostgreSQL */
    int last;   /* see txn_exec_all() */
};

static void transfer(void *arg)
{
    const struct path *path = arg;
    const struct txn_statement all[SERVERS] = {
        {"bank_a", "UPDATE accounts SET balance = balance - 1 WHERE id = $1", 1, WORLD_ARGS("1"), NULL},
        {"bank_b", "UPDATE accounts SET balance = balance + 1 WHERE id = ?", 1, WORLD_ARGS("1"), NULL},
        {"jobs", "LPUSH", 2, WORLD_ARGS("mail", "paid"), NULL},
    };
    const struct txn_statement both[] = {all[POSTGRESQL], all[path->second]};
    struct tx_error e;
    txn *t;

    if (txn_begin(client, &t, &e) != TX_OK || txn_exec_all(t, both, 2, path->last, &e) != TX_OK ||
        txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail_msg("%s: %s", path->name, e.msg);
    txn_free(t);
}

static void assert_requests(const char *name, int last)
{
    for (int second = MARIADB; second < SERVERS; second++)
        requests_assert(name, (struct request_meter *[]){&meters[POSTGRESQL], &meters[second]}, transfer,
                        &(struct path){name, second, last});
}

TEST(test_statement_and_then_commit)
{
    assert_requests("remote", 0);
}

TEST(test_last_statement)
{
    assert_requests("remote_last", 1);
}

static bool servers_are_up(void *world)
{
    return world_resources_up(world, NULL) == SERVERS;
}

FIXTURE(open_group)
{
    char settings[SERVERS][WORLD_LINE_SIZE];

    for (int i = 0; i < SERVERS; i++) {
        struct world_server *s = i == REDIS ? kit.redis : kit.bank[i];

        proxies[i] = requests_open_proxy(&meters[i], s, world_server_port(s));
        snprintf(settings[i], sizeof settings[i], "--resource.%s=%s host=127.0.0.1 port=%u %s",
                 world_server_name(s), world_server_kind(s), tcp_proxy_port(proxies[i]),
                 i == REDIS ? "" : "dbname=bank user=assent_agent");
    }
    kit.agent[0] = world_agent_new(kit.world, "agent", NULL, 0,
                                   WORLD_ARGS("--scan_interval=10s", "--statement_cache=64",
                                              settings[POSTGRESQL], settings[MARIADB], settings[REDIS]));
    world_process_start_ready(kit.agent[0], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, servers_are_up, kit.world));
    client = kit_client(&kit);
}

FIXTURE(close_group)
{
    tx_client_close(client);
    close_kit(state);
    for (int i = 0; i < SERVERS && proxies[i] != NULL; i++)
        tcp_proxy_free(proxies[i]);
}

KIT(.mariadb = true, .redis = true, .no_agents = true, .no_reset = true);
SUITE(.open = open_group, .close = close_group);
