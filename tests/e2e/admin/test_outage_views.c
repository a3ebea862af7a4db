/* test_outage_views: while a branch waits for a server, an agent or a service, txadmin's commands, the metrics
 * and the page's data agree, and name what it waits for. test_view_matrix.c has every state. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"

#define ASSERT_ADMIN(code, part, ...) kit_assert_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define AWAIT_ADMIN(code, part, ...) kit_await_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)

static struct monitored node;
static char id[KIT_ID_SIZE]; /* of the stuck transaction */

FIXTURE(restart_with_http)
{
    char program[WORLD_PATH_SIZE], data[2 * WORLD_PATH_SIZE], identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];

    assert_int_equal(world_process_stop(kit.coordinator), 0);
    snprintf(data, sizeof data, "%s/coordinator.data", world_dir(kit.world));
    monitored_init(&node, kit.world);
    kit.coordinator = node.process = world_process_new(
        kit.world, "monitored",
        WORLD_ARGS(world_program(kit.world, "txcoordd", program), "--data_dir", data, MONITORED_FLAGS(&node),
                   "--listen", world_coordinators(kit.world), "--identity",
                   world_identity(kit.world, "node_0", identity), "--keys", world_keys(kit.world, keys)));
    world_process_start_ready(kit.coordinator, NULL);
}

KIT(.mariadb = true, .redis = true, .stock = true);
SUITE(.open = restart_with_http);

static void await_metric(const char *name, const char *resource, double low, double high)
{
    char series[128];

    snprintf(series, sizeof series, "%s{resource=\"%s\"}", name, resource);
    monitored_await_value(&node, series, low, high);
}

/* One branch is left, in this resource. */
static void assert_waiting(const char *resource, const char *next)
{
    AWAIT_ADMIN(0, next, "show", id);
    ASSERT_ADMIN(0, id, "transactions", "--in-doubt", "--resource", resource);
    AWAIT_ADMIN(0, "In doubt      1 prepared and not finished", "status");
    await_metric("assent_in_doubt_branches", resource, 1, 1);
    await_metric("assent_in_doubt_oldest_seconds", resource, 0.001, 900);
    monitored_await(&node, "/api/transactions", next);
    monitored_await(&node, "/api/resources", "\"in_doubt\":1,");
    await_metric("assent_resource_up", resource, 0, 0);
    ASSERT_ADMIN(0, "a resource is down and may have more", "status");
    ASSERT_ADMIN(3, "branches that wait for this resource: 1", "doctor");
}

static void assert_over(void)
{
    AWAIT_ADMIN(0, "No such transaction", "transactions", "--in-doubt");
    AWAIT_ADMIN(0, "In doubt      no branch\n", "status");
    AWAIT_ADMIN(0, "none is known to be in doubt", "doctor");
    kit_assert_sound(&kit);
}

/* Leaves prepared branches in both banks without a decision. */
static void leave_undecided(void)
{
    static struct kit_account heard;
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=kill");

    heard.n = 0;
    kit_hear(client, &heard, KIT_SETTLE_MS);
    kit_await_crash(client, "client.all_prepared");
    snprintf(id, sizeof id, "%s", heard.results[0].id);
    AWAIT_ADMIN(0, id, "transactions", "--in-doubt", "--resource", "bank_a");
    AWAIT_ADMIN(0, id, "transactions", "--in-doubt", "--resource", "bank_b");
}

static const char *id_end(void)
{
    return id + strlen(id) - 6;
}

static void lose_server(int bank, const char *resource, const char *next)
{
    leave_undecided();
    world_server_kill(kit.bank[bank]);
    AWAIT_ADMIN(0, "then it is rolled back. It also waits for the server of", "show", id_end());
    if (bank == 0)
        AWAIT_ADMIN(3, "Connection refused. Is the server running", "doctor");
    ASSERT_ADMIN(1, "may also match a transaction that is not listed", "resolve", id_end(), "abort", "--yes");
    ASSERT_ADMIN(0, "Decided: abort", "resolve", id, "abort", "--yes");
    assert_waiting(resource, next);
    ASSERT_ADMIN(0, "heuristic, unfinished", "transactions");
    world_server_start(kit.bank[bank]);
    assert_over();
    ASSERT_ADMIN(0, "Forgotten", "forget", id_end(), "--yes");
}

TEST(test_postgresql_is_down)
{
    lose_server(0, "bank_a", "waits for the server of bank_a, which agent_a cannot reach: start it");
}

TEST(test_mariadb_is_down)
{
    lose_server(1, "bank_b", "waits for the server of bank_b, which agent_b cannot reach: start it");
}

/* Redis commits last, so its branch stays prepared while the database's agent is away. */
TEST(test_an_agent_is_down_and_then_redis)
{
    tx_client *client = kit_default_client(&kit);
    PGconn *conn = kit_connect(&kit, 0);
    txn *t = kit_begin(client);

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, "UPDATE accounts SET balance = balance WHERE id = 1");
    assert_int_equal(txn_exec(t, "jobs", "LPUSH", 2, (const char *[]){"mail", "job"}, NULL, NULL), TX_OK);
    snprintf(id, sizeof id, "%s", txn_id(t));
    kit_commit(t, TXN_DECISION_LOGGED);
    AWAIT_ADMIN(0, "Next: waits for an agent of bank_a to commit its branch", "show", id);
    AWAIT_ADMIN(0, "In doubt      2 prepared and not finished", "status");
    await_metric("assent_in_doubt_branches", "bank_a", 1, 1);
    world_server_kill(kit.redis);
    world_process_start_ready(kit.agent[0], NULL);
    assert_waiting("jobs", "waits for the server of jobs, which agent_jobs cannot use: start it");
    world_server_start(kit.redis);
    assert_over();
    assert_int_equal(world_redis_number(kit.redis, "LLEN mail"), 1);
    PQfinish(conn);
    tx_client_close(client);
}

TEST(test_a_service_is_down)
{
    static struct kit_account heard;
    struct world_process *client;

    assert_int_equal(world_process_stop(kit.stock.process), 0);
    world_process_start_ready(kit.stock.process, "ASSENT_CRASH=agent.before_commit=kill");
    AWAIT_ADMIN(0, "", "resource", "test", "stock");
    client = kit_start_transfers(&kit, KIT_LOGGED, 1, NULL);
    kit_hear(client, &heard, KIT_SETTLE_MS);
    kit_await_crash(kit.stock.process, "agent.before_commit");
    snprintf(id, sizeof id, "%s", heard.results[0].id);
    assert_waiting("stock", " s; if that lasts, read its log");
    assert_waiting("stock", "waits for an agent of stock to commit its branch: start the service itself");
    world_process_start_ready(kit.stock.process, NULL);
    assert_over();
}

TEST(test_a_drained_resource_is_not_down)
{
    ASSERT_ADMIN(0, "is drained", "resource", "drain", "bank_a");
    await_metric("assent_resource_drained", "bank_a", 1, 1);
    monitored_await(&node, "/api/resources",
                    "\"up\":false,\"drain\":\"drained\",\"drain_next\":null,\"error\":null");
    monitored_await(&node, "/api/status", "\"total\":4,\"up\":3,\"drained\":1");
    ASSERT_ADMIN(1, "txadmin resource resume bank_a", "resource", "test", "bank_a");
    ASSERT_ADMIN(0, "in service again", "resource", "resume", "bank_a");
    await_metric("assent_resource_drained", "bank_a", 0, 0);
}

TEST(test_a_dead_server_without_a_known_branch_may_have_one)
{
    world_server_kill(kit.bank[0]);
    AWAIT_ADMIN(0, "In doubt      none known; a resource is down and may have some", "status");
}
