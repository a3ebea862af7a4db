/* test_group: a group of three coordinators runs under load while leaders are killed and restarted, and nodes
 * are added, removed, replaced and wiped. As long as a majority is up, none of this may roll a transaction back
 * or leave it in doubt. Without a majority, no answer may be wrong.
 *
 * Failover times are printed, not asserted. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum {
    NODES = 3,
    SPARE = 4,
    KEYLESS = 5,
    FAILOVERS = 5,
};

/* Runs txadmin against this node only. */
static void assert_admin_at(unsigned id, const char *const *args, int code, const char *part)
{
    const char *all[9] = {"--coordinators", world_node_address(kit.world, id), "--timeout", "5s"};

    for (size_t i = 0; args[i] != NULL; i++) {
        assert_true(i + 5 < sizeof all / sizeof *all);
        all[i + 4] = args[i];
    }
    kit_assert_admin(&kit, all, code, part);
}

static void assert_doctor_knows_no_ledger(unsigned id, unsigned missing)
{
    struct world_output o = world_admin(
        kit.world, WORLD_ARGS("--coordinators", world_node_address(kit.world, id), "--timeout=3s", "doctor"));
    char name[32];

    snprintf(name, sizeof name, "node %u (", missing);
    if (strstr(o.text, name) == NULL || strstr(o.text, "no resource is") != NULL ||
        strstr(o.text, "operator keys") != NULL || strstr(o.text, "no heuristic") != NULL)
        fail_msg("%s", o.text);
    world_output_release(&o);
}

/* Runs txadmin with this node first in its list of coordinators. */
static void assert_admin_first(unsigned id, const char *const *args, int code, const char *part)
{
    char list[512];
    const char *all[9] = {"--coordinators", list};
    size_t at = (size_t)snprintf(list, sizeof list, "%s", world_node_address(kit.world, id));

    for (unsigned i = 1; i <= NODES; i++) {
        if (i != id)
            at += (size_t)snprintf(list + at, sizeof list - at, ",%s", world_node_address(kit.world, i));
    }
    for (size_t i = 0; args[i] != NULL; i++) {
        assert_true(i + 3 < sizeof all / sizeof *all);
        all[i + 2] = args[i];
    }
    kit_assert_admin(&kit, all, code, part);
}

KIT(.nodes = NODES, .coordinator_flags = WORLD_ARGS("--segment_size", "2M", "--snapshot_size", "256k"));

TEST(test_doctor_examines_resources_whichever_node_is_first)
{
    unsigned follower = kit_await_group(&kit) % NODES + 1;

    assert_admin_first(follower, WORLD_ARGS("doctor"), 0, "bank_a");
    assert_admin_first(follower, WORLD_ARGS("--json", "doctor"), 0, "bank_a");
    assert_admin_at(follower, WORLD_ARGS("doctor"), 0, "Resources were not checked");
}

TEST(test_an_error_at_a_follower_does_not_hide_the_resources)
{
    char keys[WORLD_PATH_SIZE], list[WORLD_LINE_SIZE];
    struct world_process *node = world_node_new(
        kit.world, KEYLESS, false, WORLD_ARGS("--keys", world_node_keys(kit.world, KEYLESS, keys)));
    const char *address = world_node_address(kit.world, KEYLESS);

    world_node_add(kit.world, node, KEYLESS);
    assert_int_equal(remove(keys), 0);
    snprintf(list, sizeof list, "%s,%s", address, address); /* no other node may answer first */
    kit_assert_admin(&kit, WORLD_ARGS("--coordinators", list, "doctor"), 3, "bank_a");
    kit_assert_admin(&kit, WORLD_ARGS("--coordinators", list, "doctor"), 3, "at a follower: ");
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", "5"), 0, "");
    world_process_kill(node);
}

/* Node `id` is not a member, so txadmin must not take its answers for the group's. It asks the other nodes, and
 * fails with `says` if they are silent. */
static void assert_not_trusted(unsigned id, const char *says)
{
    unsigned a = id % NODES + 1, b = a % NODES + 1;

    assert_admin_first(id, WORLD_ARGS("status"), 0, "Leader");
    assert_admin_first(id, WORLD_ARGS("node", "list"), 0, "leader");
    assert_admin_first(id, WORLD_ARGS("doctor"), 0, "");
    assert_admin_first(id, WORLD_ARGS("resources"), 0, "bank_a");
    world_process_signal(kit.node[a], SIGSTOP);
    world_process_signal(kit.node[b], SIGSTOP);
    assert_admin_first(id, WORLD_ARGS("--timeout=2s", "status"), 4, says);
    world_process_signal(kit.node[a], SIGCONT);
    world_process_signal(kit.node[b], SIGCONT);
    assert_admin_first(id, WORLD_ARGS("transactions"), 0, "");
}

/* Losing the leader */

static void kill_leader(enum kit_mode mode)
{
    uint64_t ms[FAILOVERS];

    kit_load_begin(&kit, mode);
    for (int i = 0; i < FAILOVERS; i++) {
        unsigned leader = kit_await_group(&kit);
        uint64_t start;

        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        start = world_now_ms();
        world_process_kill(kit.node[leader]);
        kit_load_drain(&kit);
        kit_load_progress(&kit, 1);
        ms[i] = world_now_ms() - start;
        world_process_start_ready(kit.node[leader], NULL);
    }
    kit_load_end(&kit);
    printf("# first commit after kill -9 of the leader, ms:");
    for (int i = 0; i < FAILOVERS; i++)
        printf(" %llu", (unsigned long long)ms[i]);
    printf("\n");
}

TEST(test_leader_killed)
{
    kill_leader(KIT_DIRECT);
}

TEST(test_leader_killed_with_agents_at_work)
{
    kill_leader(KIT_MIXED);
}

/* Transfers leadership to the node until it crashes. The transfer's result is ignored, because the node may
 * crash as soon as it leads. */
static void lead_to_death(unsigned id)
{
    uint64_t end = world_now_ms() + KIT_SETTLE_MS;
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    while (world_process_running(kit.node[id]) && world_now_ms() < end) {
        struct world_output o = world_admin(kit.world, WORLD_ARGS("--timeout=1s", "node", "transfer", number));

        world_output_release(&o);
        kit_load_drain(&kit);
    }
}

/* The leader dies during a commit. The next leader completes it when the client resends the request. */
static void leader_dies_at(const char *point, enum kit_mode mode)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;
    char env[64];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", point);
    world_process_kill(kit.node[id]);
    world_process_start_ready(kit.node[id], env);
    kit_load_begin(&kit, mode);
    lead_to_death(id);
    if (world_process_wait(kit.node[id], KIT_SETTLE_MS) != -SIGKILL)
        fail_msg("the leader has not died at %s", point);
    world_process_start_ready(kit.node[id], NULL);
    kit_load_end(&kit);
}

TEST(test_leader_dies_during_a_commit)
{
    static const char *const points[] = {"coord.commit_received", "coord.prepare_sent",
                                         "coord.all_voted",       "coord.applied",
                                         "coord.answered",        "coord.commit_work_sent"};

    for (size_t i = 0; i < sizeof points / sizeof *points; i++)
        leader_dies_at(points[i], KIT_MIXED);
    leader_dies_at("coord.prepare_sent", KIT_REMOTE);
    leader_dies_at("coord.all_voted", KIT_LOGGED);
    leader_dies_at("coord.applied", KIT_LOGGED);
}

TEST(test_rolling_restart)
{
    kit_load_begin(&kit, KIT_MIXED);
    for (unsigned id = 1; id <= NODES; id++) {
        assert_int_equal(world_process_stop(kit.node[id]), 0);
        world_process_start_ready(kit.node[id], NULL);
        kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait"), 0, "leader");
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_load_end(&kit);
}

/* `node list --wait` must not count a node that was up a moment ago but has died since. */
TEST(test_waiting_for_all)
{
    unsigned dead = kit_await_group(&kit) % NODES + 1;

    world_process_kill(kit.node[dead]);
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait", "--timeout=1s"), 1, "not all nodes");
    kit_await_admin(&kit, WORLD_ARGS("node", "list"), 0, "follower  down"); /* "silent" lasts only a second */
    world_process_start(kit.node[dead], NULL);
    kit_assert_admin(&kit, WORLD_ARGS("node", "list", "--wait"), 0, "leader");
    assert_int_not_equal(world_group_leader(kit.world, NODES), 0);
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer", "--wait"), 2, "applies only to node list");
}

TEST(test_transfer)
{
    kit_load_begin(&kit, KIT_DIRECT);
    for (unsigned id = 1; id <= NODES; id++) {
        kit_make_leader(&kit, id);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_load_end(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer", "3"), 1, "leads the group already");
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer", "9"), 1, "not a member");
}

/* Look-ups */

/* Returns how many lookups the node has answered since it started. */
static double lookups_of(const char *address)
{
    cJSON *answer = world_admin_json(kit.world, WORLD_ARGS("--coordinators", address, "status"), NULL);
    double n = cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(answer, "counters"), "lookups"));

    cJSON_Delete(answer);
    return n;
}

/* The client dies before acknowledging its commit, so every node keeps the outcome. Lookups go to each in turn.
 */
TEST(test_lookups_are_spread)
{
    static struct kit_account account;
    struct world_process *client = kit_start_patient(&kit, "ASSENT_CRASH=client.decided=kill");
    char *list = strdup(world_coordinators(kit.world)), *rest = list, *address;
    enum tx_outcome outcome;
    tx_client *asking;

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), -SIGKILL);
    kit_assert_sound(&kit);
    asking = kit_client(&kit);
    for (int i = 0; i < 6 * NODES; i++) {
        assert_int_equal(tx_client_outcome(asking, account.results[0].id, &outcome, NULL), TX_OK);
        assert_int_equal(outcome, TX_OUTCOME_COMMITTED);
    }
    tx_client_close(asking);
    while ((address = strsep(&rest, ",")) != NULL) {
        if (!(lookups_of(address) > 0))
            fail_msg("%s was not asked, or did not answer", address);
    }
    free(list);
}

/* The group changes */

TEST(test_three_to_one_and_back)
{
    kit_load_begin(&kit, KIT_MIXED);
    kit_make_leader(&kit, 1);
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", "1"), 1, "transfer");
    for (kit.n_nodes = NODES; kit.n_nodes > 1; kit.n_nodes--) {
        kit_remove_node(&kit, kit.n_nodes);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", "1"), 1, "last");
    kit_assert_admin(&kit, WORLD_ARGS("node", "transfer"), 1, "no other node");
    for (kit.n_nodes = 2; kit.n_nodes <= NODES; kit.n_nodes++) {
        kit_add_node(&kit, kit.n_nodes);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit.n_nodes = NODES;
    kit_load_end(&kit);
}

/* A node that lost its data has also forgotten its Raft vote, so it must not simply rejoin. */
TEST(test_wiped_node_is_refused)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;

    kit_load_begin(&kit, KIT_DIRECT);
    world_process_kill(kit.node[id]);
    world_node_wipe(kit.world, id);
    world_process_start(kit.node[id], NULL);
    assert_int_equal(world_process_wait(kit.node[id], KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(kit.node[id], "remove this node from the group and add it again"));
    assert_true(world_process_logged(kit.node[id], "unless its old data directory is certainly gone"));
    assert_false(world_process_logged(kit.node[id], "event=ready"));
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_remove_node(&kit, id);
    kit_add_node(&kit, id);
    (void)kit_await_group(&kit);
    kit_load_end(&kit);
}

/* The founding node gets an empty disk while the others are down. It must wait for them, not start a new group.
 */
TEST(test_first_node_emptied)
{
    kit_load_begin(&kit, KIT_DIRECT);
    for (unsigned id = 1; id <= NODES; id++)
        world_process_kill(kit.node[id]);
    world_node_wipe(kit.world, 1);
    world_process_start(kit.node[1], NULL);
    world_process_await(kit.node[1], "event=waiting", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("--timeout=1s", "node", "init"), 4, "every coordinator that you name");
    world_process_start(kit.node[2], NULL);
    kit_assert_admin(&kit, WORLD_ARGS("node", "init"), 1, "belongs to a group already");
    world_process_start(kit.node[3], NULL);
    assert_int_equal(world_process_wait(kit.node[1], KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(kit.node[1], "remove this node from the group and add it again"));
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_remove_node(&kit, 1);
    kit_add_node(&kit, 1);
    (void)kit_await_group(&kit);
    kit_load_end(&kit);
}

/* The replacement has an id that was not in the group when the clients started. */
TEST(test_dead_node_is_replaced)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;
    char old[16], new[16];

    snprintf(old, sizeof old, "%u", id);
    snprintf(new, sizeof new, "%d", SPARE);
    kit_new_node(&kit, SPARE, false);
    kit_load_begin(&kit, KIT_MIXED);
    world_process_kill(kit.node[id]);
    world_process_start(kit.node[SPARE], NULL);
    world_process_await(kit.node[SPARE], "event=waiting", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, old, world_node_peer(kit.world, id)), 2,
                     "three steps");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, new, world_node_peer(kit.world, SPARE)), 0,
                     "has replaced");
    (void)kit_await_group(&kit);
    kit_make_leader(&kit, SPARE);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_node_wipe(kit.world, id);
    kit_make_leader(&kit, kit_await_group(&kit) == SPARE ? id % NODES + 1 : kit_await_group(&kit));
    kit_remove_node(&kit, SPARE);
    kit_add_node(&kit, id);
    kit_load_end(&kit);
}

/* A node that was just added has been answering the leader, so `node add` must not report it as down. */
TEST(test_added_node_is_up)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;
    struct world_output o;
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    kit_remove_node(&kit, id);
    world_process_start(kit.node[id], NULL);
    world_process_await(kit.node[id], "event=waiting", KIT_SETTLE_MS);
    assert_admin_at(id, WORLD_ARGS("node", "list"), 0, "belongs to no group yet");
    assert_admin_at(id, WORLD_ARGS("sessions"), 1, "belongs to no group yet");
    assert_admin_at(id, WORLD_ARGS("doctor"), 3, "node init");
    assert_not_trusted(id, "belongs to no group yet");
    o = world_admin(kit.world, WORLD_ARGS("node", "add", number, world_node_peer(kit.world, id)));
    assert_int_equal(o.code, 0);
    if (strstr(o.text, "bring back") != NULL)
        fail_msg("a node that was added is taken for one that is down: %s", o.text);
    world_output_release(&o);
}

/* A removed node may keep running. It must report its removal rather than claim that the others are down. */
TEST(test_removed_node_says_so)
{
    unsigned id = kit_await_group(&kit) % NODES + 1;
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", number), 0, "no longer a member");
    world_process_await(kit.node[id], "event=removed", KIT_SETTLE_MS);
    world_process_kill(kit.node[id]);
    world_process_start(kit.node[id], NULL);
    world_process_await(kit.node[id], "event=removed", KIT_SETTLE_MS);
    assert_admin_at(id, WORLD_ARGS("sessions"), 1, "no longer a member of its group");
    assert_admin_at(id, WORLD_ARGS("node", "list"), 0, "no longer a member of its group");
    assert_admin_at(id, WORLD_ARGS("doctor"), 3, "no longer a member of its group");
    assert_admin_at(id, WORLD_ARGS("backup", "removed.backup"), 1, "no longer a member of its group");
    assert_not_trusted(id, "no longer a member of its group");
    world_process_kill(kit.node[id]);
    world_node_wipe(kit.world, id);
    kit_add_node(&kit, id);
}

/* `node replace` must not remove the old node if the new one is invalid, unreachable or already a member. */
static void refused_replacements(unsigned id, unsigned other)
{
    char old[16], new[16];

    snprintf(old, sizeof old, "%u", id);
    snprintf(new, sizeof new, "%u", other);
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, new, world_node_peer(kit.world, other)), 1,
                     "member already");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, "8", world_node_peer(kit.world, other)), 1,
                     "member at this address");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, "eight", "tcp://127.0.0.1:1"), 2, "number");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, "70000", "tcp://127.0.0.1:1"), 1, "number");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, "8", "nowhere"), 1, "not an address");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", old, "8", "tcp://127.0.0.1:1"), 1, "did not catch up");
    (void)kit_await_group(&kit);
}

TEST(test_refused_changes)
{
    unsigned leader = kit_await_group(&kit), dead = leader % NODES + 1, other = dead % NODES + 1;
    char number[16];

    kit_assert_admin(&kit, WORLD_ARGS("node", "add", "2", "tcp://127.0.0.1:1"), 1, "member already");
    kit_assert_admin(&kit, WORLD_ARGS("node", "add", "0", "tcp://127.0.0.1:1"), 2, "number");
    kit_assert_admin(&kit, WORLD_ARGS("node", "add", "7", "nowhere"), 1, "not an address");
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", "7"), 1, "not a member");
    kit_assert_admin(&kit, WORLD_ARGS("node", "dance"), 2, "dance");
    kit_assert_admin(&kit, WORLD_ARGS("node", "replace", "7", "8", "tcp://127.0.0.1:1"), 1, "not a member");
    refused_replacements(dead, other);
    snprintf(number, sizeof number, "%u", other);
    world_process_kill(kit.node[dead]);
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", number), 1, "no majority");
    kit_assert_admin(&kit, WORLD_ARGS("node", "list"), 0, "leader");
    kit_await_admin(&kit, WORLD_ARGS("node", "list"), 0, "down");
    kit_assert_admin(&kit, WORLD_ARGS("node", "remove", number), 1, "no majority");
    world_process_kill(kit.node[other]);
    world_process_kill(kit.node[leader]);
    world_process_start(kit.node[leader], NULL);
    assert_admin_at(leader, WORLD_ARGS("backup", "stale.backup", "--timeout", "2s"), 4, "has no leader");
    assert_doctor_knows_no_ledger(leader, dead);
    assert_admin_at(leader, WORLD_ARGS("status"), 0, "may be incomplete");
}

/* The first node in txadmin's list is frozen but still accepts connections. The change must reach the leader.
 */
TEST(test_change_past_frozen_node)
{
    kit_make_leader(&kit, 2);
    world_process_signal(kit.node[1], SIGSTOP);
    kit_assert_admin(&kit, WORLD_ARGS("--timeout", "30s", "node", "transfer", "3"), 0, "transferred");
    /* Without a majority, txadmin gives up after --timeout. */
    world_process_signal(kit.node[2], SIGSTOP);
    kit_assert_admin(&kit, WORLD_ARGS("--timeout", "3s", "node", "transfer"), 4, "within 3s");
    world_process_signal(kit.node[1], SIGCONT);
    world_process_signal(kit.node[2], SIGCONT);
    kit_make_leader(&kit, 1);
}

/* No majority */

/* Kills two of the three nodes while a transaction is open. */
static void lose_majority(unsigned first, unsigned second)
{
    struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                        .application_name = "test",
                                        .commit_timeout_ms = 3000,
                                        .session_timeout_ms = 60000,
                                        .transaction_timeout_ms = 5000};
    PGconn *a = kit_connect(&kit, 0), *b = kit_connect(&kit, 1);
    enum tx_outcome outcome;
    char id[KIT_ID_SIZE];
    struct tx_error e;
    tx_client *client, *late;
    txn *t;
    int rc;

    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    snprintf(id, sizeof id, "%s", txn_id(t));
    assert_int_equal(txn_enlist_pg(t, "bank_a", a, &e), TX_OK);
    assert_int_equal(txn_enlist_pg(t, "bank_b", b, &e), TX_OK);
    kit_move(a, id, -1);
    kit_move(b, id, 1);
    world_process_kill(kit.node[first]);
    world_process_kill(kit.node[second]);
    rc = txn_commit(t, TXN_COMPLETED, &e); /* depends on whether a leader may have got the request */
    assert_true(rc == TX_EINDOUBT || rc == TX_EROLLBACK);
    txn_free(t);
    options.connect_timeout_ms = 2000;
    assert_int_not_equal(tx_client_open(&late, &options, &e), TX_OK);
    if (strstr(e.msg, "majority: 1 of 3 answered") == NULL || strstr(e.msg, "knows of no leader") == NULL)
        fail_msg("does not say what is missing: %s", e.msg);
    kit_assert_admin(&kit, WORLD_ARGS("sessions"), 4, "is unreachable, 1 of 3 reachable, 2 needed");
    kit_assert_admin(&kit, WORLD_ARGS("sessions"), 4, "cannot be reached");
    world_process_start_ready(kit.node[first], NULL);
    world_process_start_ready(kit.node[second], NULL);
    (void)kit_await_group(&kit);
    kit_assert_sound(&kit);
    assert_int_equal(tx_client_outcome(client, id, &outcome, &e), TX_OK);
    assert_true(rc == TX_EINDOUBT || outcome != TX_OUTCOME_COMMITTED);
    assert_int_equal(outcome == TX_OUTCOME_COMMITTED ? 2 : 0, kit_receipts(&kit, id));
    tx_client_close(client);
    PQfinish(a);
    PQfinish(b);
}

TEST(test_follower_left_alone)
{
    unsigned leader = kit_await_group(&kit);

    lose_majority(leader, leader % NODES + 1);
}

/* A leader without followers must step down rather than keep its callers waiting. */
TEST(test_leader_left_alone)
{
    unsigned leader = kit_await_group(&kit);

    lose_majority(leader % NODES + 1, (leader + 1) % NODES + 1);
}

/* To a client, another name for a node looks like a load balancer's address. */
TEST(test_a_second_address_is_not_counted_as_a_node)
{
    unsigned leader = kit_await_group(&kit), alone = leader % NODES + 1, other = alone % NODES + 1;
    char address[64];
    const struct tx_client_options options = {.coordinators = address, .commit_timeout_ms = 3000};
    enum tx_outcome outcome;
    struct tx_error e;
    tx_client *client;
    txn *t;

    snprintf(address, sizeof address, "tcp://localhost%s", strrchr(world_node_address(kit.world, alone), ':'));
    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    t = kit_begin(client);
    world_process_kill(kit.node[leader]);
    world_process_kill(kit.node[other]);
    for (uint64_t end_ms = world_now_ms() + KIT_SETTLE_MS; world_now_ms() < end_ms;) {
        assert_int_not_equal(tx_client_outcome(client, txn_id(t), &outcome, &e), TX_OK);
        if (strstr(e.msg, "no majority: ") != NULL)
            break;
    }
    world_process_start_ready(kit.node[leader], NULL);
    world_process_start_ready(kit.node[other], NULL);
    txn_free(t);
    tx_client_close(client);
    if (strstr(e.msg, " of 3 answered") == NULL)
        fail_msg("%s", e.msg);
}

/* The group */
