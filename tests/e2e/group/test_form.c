/* test_form: txadmin node form creates and completes a group, and never makes a second one under running
 * programs. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3, DONE = 0, REFUSED = 1, USAGE = 2, FINDINGS = 3, SILENCE = 4, DENIED = 5 };

#define AT(id) world_node_address(kit.world, id)
#define FORM(...) WORLD_ARGS("node", "form", __VA_ARGS__)

FIXTURE(open_world)
{
    kit.world = world_new(&(struct world_options){.name = "form", .fail = kit_fail});
    for (unsigned id = 1; id <= 5; id++)
        kit.node[id] = world_node_new(kit.world, id, id <= NODES, NULL);
}

FIXTURE(close_world)
{
    assert_true(world_free(kit.world, false));
}

static void start_empty(unsigned id)
{
    world_process_kill(kit.node[id]);
    world_node_wipe(kit.world, id);
    world_process_start(kit.node[id], NULL);
    world_process_await(kit.node[id], "event=waiting", KIT_SETTLE_MS);
}

static void start_group(void)
{
    world_node_begin(kit.world, kit.node[1], 1);
    start_empty(2);
    start_empty(3);
    kit_assert_admin(&kit, FORM(world_coordinators(kit.world)), DONE, "All listed nodes are members");
}

static struct world_process *start_form(const char *name, unsigned a, unsigned b, unsigned c)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *p =
        world_process_new(kit.world, name,
                          WORLD_ARGS(world_program(kit.world, "txadmin", program), "--identity",
                                     world_identity(kit.world, "operator", key), "node", "form", "--create",
                                     AT(a), AT(b), AT(c)));

    world_process_start(p, NULL);
    return p;
}

/* Runs a command that must succeed, and compares one member of its JSON. */
static void assert_result(const char *const *args, const char *name, const char *expected)
{
    int code;
    cJSON *result = world_admin_json(kit.world, args, &code);
    char *text = cJSON_PrintUnformatted(cJSON_GetObjectItem(result, name));

    if (code != DONE || text == NULL || strcmp(text, expected) != 0)
        fail_msg("%s is not %s: %s", name, expected, cJSON_Print(result));
    cJSON_free(text);
    cJSON_Delete(result);
}

static void assert_has_no_group(unsigned id)
{
    assert_result(WORLD_ARGS("node", "list", "--coordinators", AT(id)), "nodes", "[]");
}

SUITE(.set_up = open_world, .tear_down = close_world);

TEST(test_two_runs_wait_and_create_one_group)
{
    struct world_process *up = start_form("up", 1, 2, 3), *down = start_form("down", 3, 2, 1);
    char silent[WORLD_LINE_SIZE];

    start_empty(1);
    start_empty(3);
    snprintf(silent, sizeof silent, "waiting: %s does not answer", AT(2));
    world_process_await(up, silent, 2 * KIT_SETTLE_MS);
    assert_has_no_group(1);
    start_empty(2);
    assert_int_equal(world_process_wait(up, 4 * KIT_SETTLE_MS), DONE);
    assert_int_equal(world_process_wait(down, 4 * KIT_SETTLE_MS), DONE);
    assert_true(world_process_logged(up, "created a group on node 1") ||
                world_process_logged(down, "created a group on node 1"));
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait"), DONE, "   3  ");
    assert_result(FORM("--create", AT(1), AT(2), AT(3)), "created", "false");
    assert_result(FORM("--create", AT(1), AT(2), AT(3)), "added", "[]");
}

TEST(test_an_interrupted_run_is_continued)
{
    struct world_process *form;

    world_node_begin(kit.world, kit.node[2], 2);
    start_empty(1);
    start_empty(3);
    form = start_form("form", 1, 2, 3);
    world_process_await(form, "adding node 1", KIT_SETTLE_MS);
    world_process_kill(form);
    assert_result(FORM("--create", AT(1), AT(2), AT(3)), "created", "false");
    start_empty(4);
    start_empty(5);
    assert_result(FORM(AT(1), AT(2), AT(3), AT(4), AT(5)), "added", "[4,5]");
    assert_result(FORM(AT(4), AT(1), AT(5)), "unlisted", "[2,3]");
    kit_assert_admin(&kit, FORM(AT(4)), DONE, "node 3 is a member, but you did not list it");
}

/* A deployment tool stops the new nodes after a failure. A fourth member would then count as down. */
TEST(test_a_growth_begins_only_if_all_new_nodes_answer)
{
    const char *const *grow = FORM("--timeout=1ms", AT(1), AT(2), AT(3), AT(4), AT(5));

    start_group();
    start_empty(4);
    kit_assert_admin(&kit, grow, SILENCE, "gave up");
    assert_has_no_group(4);
}

TEST(test_a_growth_that_fails_halfway_names_the_new_member)
{
    start_group();
    start_empty(4);
    kit.node[6] =
        world_node_new(kit.world, 6, false, WORLD_ARGS("--peer_advertise", world_node_peer(kit.world, 4)));
    start_empty(6);
    kit_assert_admin(&kit, FORM(AT(1), AT(2), AT(3), AT(4), AT(6)), REFUSED, "txadmin node remove 4");
}

TEST(test_a_grown_group_records_the_peer_address_of_its_first_node)
{
    char data[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *alone =
        world_coordinator_new(kit.world, "alone",
                              WORLD_ARGS("--data_dir", world_node_data(kit.world, 1, data), "--identity",
                                         world_identity(kit.world, "node_1", key)));

    world_process_start_ready(alone, NULL);
    assert_int_equal(world_process_stop(alone), 0);
    world_process_start_ready(kit.node[1], NULL);
    start_empty(2);
    start_empty(3);
    kit_assert_admin(&kit, FORM(AT(1), AT(2), AT(3)), DONE, "All listed nodes are members");
    /* Restart node 2, so that it forgets the address from node 1's messages. */
    world_process_kill(kit.node[1]);
    world_process_kill(kit.node[2]);
    world_process_start(kit.node[2], NULL);
    kit_await_admin(&kit, WORLD_ARGS("node", "list", "--json", "--coordinators", AT(2)), DONE,
                    world_node_peer(kit.world, 1));
}

TEST(test_waiting_for_a_number_of_nodes)
{
    start_group();
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait", "--nodes=3"), DONE, "   3  ");
    kit_await_admin(&kit, WORLD_ARGS("node", "list", "--wait", "--nodes=5", "--timeout=500ms"), REFUSED,
                    "is 3, not 5. Add the missing");
    kit_await_admin(&kit, WORLD_ARGS("node", "list", "--wait", "--nodes=1", "--timeout=500ms"), REFUSED,
                    "is 3, not 1. Remove");
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--nodes=3"), USAGE, "only to node list --wait");
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait", "--nodes=0"), USAGE, "nodes");
}

TEST(test_refusals)
{
    char key[WORLD_PATH_SIZE];
    cJSON *failure;
    int code;

    kit_assert_admin(&kit, FORM("--create"), USAGE, "ADDRESS...");
    kit_assert_admin(&kit, FORM(world_coordinators(kit.world), world_coordinators(kit.world)), USAGE,
                     "5 nodes at most");
    kit_assert_admin(&kit, FORM("nonsense"), USAGE, "nonsense");
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--create"), USAGE, "only to node form");
    failure = world_admin_json(kit.world, FORM("--create", "--timeout=1ms", AT(1)), &code);
    assert_int_equal(code, SILENCE);
    assert_int_equal(cJSON_GetObjectItem(failure, "code")->valueint, TX_EUNREACHABLE);
    cJSON_Delete(failure);
    start_empty(1);
    start_empty(2);
    kit_assert_admin(&kit, FORM(AT(1), AT(2)), REFUSED, "For a new installation, add --create");
    kit_assert_admin(&kit, FORM("--create", AT(1), "--identity", world_identity(kit.world, "client", key)),
                     DENIED, "key is needed");
    assert_has_no_group(1);
    for (unsigned id = 1; id <= 2; id++)
        kit_assert_admin(&kit, WORLD_ARGS("node", "init", "--coordinators", AT(id)), DONE, "is created");
    kit_assert_admin(&kit, FORM(AT(1), AT(2)), REFUSED, "To move a node to another group");
}

TEST(test_two_nodes_with_one_number)
{
    start_group();
    kit.node[6] = world_node_new(kit.world, 6, false, WORLD_ARGS("--node_id", "2"));
    start_empty(6);
    kit_await_admin(&kit, FORM(AT(6), AT(2)), REFUSED, "its own node_id");
    kit_await_admin(&kit, FORM(AT(1), AT(6)), REFUSED, "has the number 2, like the member at");
    assert_has_no_group(6);
}

TEST(test_a_member_is_down_and_loses_its_data)
{
    start_group();
    world_process_kill(kit.node[3]);
    kit_assert_admin(&kit, FORM(AT(1), AT(2), AT(3)), DONE, "node 3 does not answer");
    /* At another peer address the leader cannot reach the empty node, which would stop it. */
    kit.node[3] = world_node_new(kit.world, 3, false, NULL);
    start_empty(3);
    kit_await_admin(&kit, FORM(AT(1), AT(2), AT(3)), REFUSED, "has lost its data. Run txadmin node remove 3");
    kit_await_admin(&kit, WORLD_ARGS("node", "remove", "3"), DONE, "no longer a member");
    assert_result(FORM(AT(1), AT(2), AT(3)), "added", "[3]");
    world_process_kill(kit.node[1]);
    world_process_kill(kit.node[2]);
    kit_await_admin(&kit, FORM("--create", "--timeout=1s", AT(3)), SILENCE, "the group has no leader");
}

TEST(test_an_emptied_node_returns_with_a_new_number)
{
    start_group();
    world_process_kill(kit.node[3]);
    kit_assert_admin(&kit, FORM(AT(1), AT(2), AT(3)), DONE, "Give the node a new node_id, unless");
    kit_await_admin(&kit, WORLD_ARGS("node", "remove", "3"), DONE, "no longer a member");
    kit.node[3] = world_node_new(kit.world, 3, false, WORLD_ARGS("--node_id", "7")); /* the same key */
    start_empty(3);
    assert_result(FORM(AT(1), AT(2), AT(3)), "added", "[7]");
}

/* Losing all data under running programs */

static struct world_process *start_agent(void)
{
    char resource[64];
    struct world_process *agent;

    snprintf(resource, sizeof resource, "postgresql host=127.0.0.1 port=%u dbname=bank", world_port(kit.world));
    agent = world_agent_new(kit.world, "agent", NULL, 0, WORLD_ARGS("--resource.bank", resource));
    world_process_start_ready(agent, NULL);
    return agent;
}

static tx_client *open_client(void)
{
    tx_client *client = NULL;

    assert_int_equal(tx_client_open(&client, &(struct tx_client_options){.coordinators = AT(1)}, NULL), TX_OK);
    return client;
}

static void assert_creation_is_refused(void)
{
    world_process_await(kit.node[1], "event=earlier_group", KIT_SETTLE_MS);
    kit_assert_admin(&kit, FORM("--create", AT(1)), REFUSED,
                     "restore a backup if all nodes have lost their data");
    kit_assert_admin(&kit, WORLD_ARGS("node", "init", "--coordinators", AT(1)), REFUSED, "restart the nodes");
    kit_assert_admin(&kit, WORLD_ARGS("doctor", "--coordinators", AT(1)), FINDINGS, "earlier group");
    assert_has_no_group(1);
}

TEST(test_an_agent_prevents_a_second_group)
{
    struct world_process *agent;

    world_node_begin(kit.world, kit.node[1], 1);
    agent = start_agent();
    world_process_kill(kit.node[1]);
    world_process_await(agent, "state=lost", KIT_SETTLE_MS);
    start_empty(1);
    assert_creation_is_refused();
    /* A new agent waits for its first group, and is no obstacle. */
    world_process_kill(agent);
    world_process_start(agent, NULL);
    start_empty(1);
    assert_result(FORM("--create", AT(1)), "created", "true");
    world_process_await(agent, "event=ready", KIT_SETTLE_MS);
}

static bool begins(void *client)
{
    txn *t;

    if (txn_begin(client, &t, NULL) != TX_OK)
        return false;
    txn_free(t);
    return true;
}

TEST(test_an_application_prevents_a_second_group_but_no_restore)
{
    char backup[WORLD_PATH_SIZE];
    tx_client *client;

    world_node_begin(kit.world, kit.node[1], 1);
    client = open_client();
    snprintf(backup, sizeof backup, "%s/backup", world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("backup", backup), DONE, "is the ledger");
    start_empty(1);
    assert_creation_is_refused();
    start_empty(2);
    start_empty(3);
    world_process_kill(kit.node[1]);
    world_node_restore(kit.world, kit.node[1], 1, backup);
    assert_result(FORM(AT(1), AT(2), AT(3)), "added", "[2,3]");
    assert_true(world_wait(KIT_SETTLE_MS, begins, client));
    tx_client_close(client);
}

/* Creates a group that no program can have called: at another address, before it moves to the old one. */
static void replace_group_unnoticed(void)
{
    char data[WORLD_PATH_SIZE];

    world_process_kill(kit.node[1]);
    world_node_wipe(kit.world, 1);
    world_node_begin(kit.world,
                     kit.node[6] = world_node_new(
                         kit.world, 6, false,
                         WORLD_ARGS("--node_id", "1", "--data_dir", world_node_data(kit.world, 1, data))),
                     6);
    assert_int_equal(world_process_stop(kit.node[6]), 0);
    world_process_start_ready(kit.node[1], NULL);
}

static void assert_second_group_is_reported(void)
{
    world_process_await(kit.node[1], "event=other_group", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("doctor", "--coordinators", AT(1)), FINDINGS, "another group");
}

TEST(test_an_agent_refuses_a_second_group)
{
    struct world_process *agent;

    world_node_begin(kit.world, kit.node[1], 1);
    agent = start_agent();
    replace_group_unnoticed();
    world_process_await(agent, "and this agent works for", KIT_SETTLE_MS);
    assert_second_group_is_reported();
}

static bool is_refused_by_another_group(void *client)
{
    struct tx_error e;
    txn *t;
    int rc = txn_begin(client, &t, &e);

    if (rc == TX_OK)
        txn_free(t);
    return rc == TX_EDENIED && strstr(e.msg, "another group") != NULL &&
           strstr(e.msg, "restart this program") != NULL;
}

TEST(test_an_application_refuses_a_second_group)
{
    tx_client *client;

    world_node_begin(kit.world, kit.node[1], 1);
    client = open_client();
    replace_group_unnoticed();
    assert_true(world_wait(KIT_SETTLE_MS, is_refused_by_another_group, client));
    assert_second_group_is_reported();
    tx_client_close(client);
    tx_client_close(open_client());
}

/* A node that leads a group of its own by mistake must not hold on to a client that met it in a failover. */
TEST(test_an_application_returns_to_its_group)
{
    tx_client *client;

    world_node_begin(kit.world, kit.node[1], 1);
    client = kit_default_client(&kit);
    world_process_kill(kit.node[1]);
    world_node_begin(kit.world, kit.node[2], 2);
    assert_true(world_wait(KIT_SETTLE_MS, is_refused_by_another_group, client));
    world_process_start_ready(kit.node[1], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, begins, client));
    tx_client_close(client);
}

/* Stops node 2, which is a group of its own. Node 1 then follows node 4, the leader of another group. */
static void stop_group_beside_another(void)
{
    world_process_kill(kit.node[2]);
    world_node_begin(kit.world, kit.node[4], 4);
    start_empty(1);
    kit_assert_admin(&kit, FORM(AT(4), AT(1)), DONE, "All listed nodes are members");
}

TEST(test_an_application_returns_despite_a_stale_address)
{
    tx_client *client;

    world_node_begin(kit.world, kit.node[2], 2);
    client = kit_client(&kit);
    stop_group_beside_another();
    assert_true(world_wait(KIT_SETTLE_MS, is_refused_by_another_group, client));
    world_process_start_ready(kit.node[2], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, begins, client));
    tx_client_close(client);
}

static bool node_2_has_an_agent(void *arg)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status", "--coordinators", AT(2)), NULL);
    double n = cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(status, "counters"), "agents"));

    (void)arg;
    cJSON_Delete(status);
    return n > 0;
}

TEST(test_an_agent_returns_despite_a_stale_address)
{
    struct world_process *agent;

    world_node_begin(kit.world, kit.node[2], 2);
    agent = start_agent();
    stop_group_beside_another();
    world_process_await(agent, "and this agent works for", KIT_SETTLE_MS);
    world_process_start_ready(kit.node[2], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, node_2_has_an_agent, NULL));
}

/* The other group has an agent of the same name and another key, so its leader only sends errors. */
TEST(test_an_agent_returns_from_a_leader_that_refuses_it)
{
    struct world_process *agent, *namesake;
    char key[WORLD_PATH_SIZE];

    world_node_begin(kit.world, kit.node[2], 2);
    agent = start_agent();
    world_process_signal(agent, SIGSTOP);
    stop_group_beside_another();
    namesake = world_agent_new(kit.world, "namesake", NULL, 0,
                               WORLD_ARGS("--name", "agent", "--identity",
                                          world_identity(kit.world, "service", key), "--coordinators", AT(4),
                                          "--resource.shop", "postgresql host=/nonexistent dbname=shop"));
    world_process_start_ready(namesake, NULL);
    world_process_signal(agent, SIGCONT);
    world_process_await(agent, "state=refuses", KIT_SETTLE_MS);
    world_process_start_ready(kit.node[2], NULL);
    assert_true(world_wait(KIT_SETTLE_MS, node_2_has_an_agent, NULL));
}
