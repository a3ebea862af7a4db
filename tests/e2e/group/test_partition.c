/* test_partition: the network of three coordinators fails. Links are cut in one or both directions, clients and
 * agents reach only a minority, packets are lost, and a leader freezes. Every daemon has its own host
 * (world_net.h).
 *
 * While a connected majority is reachable, no transaction may be rolled back or left in doubt. In every case,
 * reported outcomes are true, an isolated node gives no wrong answer, and all transactions finish once the
 * network heals. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/world_net.h"

static struct world_host *edge; /* the host for clients that will be cut off */

enum {
    NODES = 3,
    FREEZES = 2,
    QUESTIONS = 10, /* lookups sent to an isolated node */
    LOSS_MS = 5000, /* how long the network is bad */
    LOSS_PERCENT = 20,
};

typedef void cut(struct world_host *h, const struct world_host *other);

FIXTURE(set_up)
{
    world_heal(kit.world);
    world_clients_at(kit.world, NULL);
    kit_settle(&kit);
}

static struct world_host *host(unsigned id)
{
    return world_process_host(kit.node[id]);
}

static void from_peers(unsigned id, cut *how)
{
    for (unsigned other = 1; other <= NODES; other++) {
        if (other != id)
            how(host(id), host(other));
    }
}

/* txadmin's output */

struct saying {
    const char *const *args;
    const char *part;
};

static bool admin_says(void *arg)
{
    const struct saying *s = arg;
    struct world_output o = world_admin(kit.world, s->args);
    bool said = strstr(o.text, s->part) != NULL || strstr(o.error, s->part) != NULL;

    world_output_release(&o);
    return said;
}

/* Retries, because nodes take a while to notice that they are cut off. */
static void await_admin(const char *const *args, const char *part)
{
    struct saying s = {.args = args, .part = part};

    if (!world_wait(KIT_SETTLE_MS, admin_says, &s))
        fail_msg("txadmin %s does not say \"%s\"", args[0], part);
}

/* Waits until the node itself reports that it is a follower. */
static void await_stepped_down(unsigned id)
{
    char part[32];

    snprintf(part, sizeof part, "node %u, follower", id);
    await_admin(WORLD_ARGS("--coordinators", world_node_address(kit.world, id), "status"), part);
}

/* Answers of an isolated node */

/* Sends lookups for the newest committed transfers, from number `first` on. Returns how many it sent. */
static uint32_t send_questions(struct kit_asker *a, size_t first)
{
    size_t last = kit_load_results(&kit);

    if (last > first + QUESTIONS)
        first = last - QUESTIONS;
    for (size_t i = first; i < last; i++)
        kit_ask_send(a, (uint32_t)i, kit.load.account.results[i].id);
    return (uint32_t)(last - first);
}

/* The node may answer COMMITTED, or FORGOTTEN for a finished transfer, or decline to answer. */
static void assert_no_wrong_answer(struct kit_asker *a, uint32_t n)
{
    struct kit_answer answer;

    for (; n > 0 && kit_ask_answer(a, &answer); n--) {
        const struct kit_commit_result *t = &kit.load.account.results[answer.number];

        if (answer.code == TX_OK && answer.outcome != TX_OUTCOME_COMMITTED &&
            answer.outcome != TX_OUTCOME_FORGOTTEN)
            fail_msg("%s was told %d, and the outcome is said to be %d", t->id, t->rc, answer.outcome);
        if (answer.code != TX_OK && answer.code != TX_ENOTLEADER && answer.code != TX_EUNKNOWN)
            fail_msg("the question for %s was answered with \"%s\"", t->id, tx_strerror(answer.code));
    }
}

FIXTURE(open_group)
{
    edge = world_host_new(kit.world);
}

KIT(.nodes = NODES, .network = true, .no_reset = true);
SUITE(.open = open_group, .set_up = set_up);

/* The leader */

/* The old leader wakes up cut off from its peers, with lookups waiting, and still assumes that it leads. */
TEST(test_leader_frozen)
{
    struct kit_asker asker;
    unsigned leader;
    size_t before;
    uint32_t asked;

    kit_load_begin(&kit, KIT_MIXED);
    for (int i = 0; i < FREEZES; i++) {
        leader = kit_await_group(&kit);
        kit_ask_open(&kit, leader, &asker);
        world_process_signal(kit.node[leader], SIGSTOP);
        from_peers(leader, world_host_cut);
        kit_load_drain(&kit);
        before = kit_load_results(&kit) + 1;
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        asked = send_questions(&asker, before);
        assert_true(asked > 0);
        world_process_signal(kit.node[leader], SIGCONT);
        assert_no_wrong_answer(&asker, asked);
        kit_ask_close(&asker);
        await_stepped_down(leader);
        world_heal(kit.world);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_load_end(&kit);
}

/* The leader loses its peers; clients and agents reach everybody. */
static void cut_leader(enum kit_mode mode, cut *how)
{
    struct kit_asker asker;
    unsigned leader;
    size_t before;

    kit_load_begin(&kit, mode);
    leader = kit_await_group(&kit);
    kit_ask_open(&kit, leader, &asker);
    from_peers(leader, how);
    kit_load_drain(&kit);
    before = kit_load_results(&kit);
    kit_load_progress(&kit, 1);
    assert_no_wrong_answer(&asker, send_questions(&asker, before));
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    assert_no_wrong_answer(&asker, send_questions(&asker, before));
    kit_ask_close(&asker);
    await_stepped_down(leader);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    world_heal(kit.world);
    (void)kit_await_group(&kit);
    kit_load_end(&kit);
}

TEST(test_leader_cut_off)
{
    cut_leader(KIT_DIRECT, world_host_cut);
    cut_leader(KIT_MIXED, world_host_cut);
}

TEST(test_leader_hears_and_cannot_speak)
{
    cut_leader(KIT_MIXED, world_host_mute);
    cut_leader(KIT_MIXED, world_host_mute_connections);
}

TEST(test_leader_speaks_and_cannot_hear)
{
    cut_leader(KIT_MIXED, world_host_deafen);
    cut_leader(KIT_MIXED, world_host_deafen_connections);
}

/* A minority */

/* Starts a load whose client gives up on a transfer after 1.5 seconds without an answer. */
static void begin_impatient_load(enum kit_mode mode, struct world_host *at)
{
    setenv("KIT_ANSWER_MS", "1500", 1);
    world_clients_at(kit.world, at);
    kit_load_begin(&kit, mode);
    world_clients_at(kit.world, NULL);
    unsetenv("KIT_ANSWER_MS");
}

static void hear_for(unsigned ms)
{
    for (uint64_t end = world_now_ms() + ms; world_now_ms() < end;)
        kit_hear(kit.load.client, &kit.load.account, 50);
}

static size_t count_results(size_t first, int rc)
{
    size_t n = 0;

    for (size_t i = first; i < kit_load_results(&kit); i++)
        n += kit.load.account.results[i].rc == rc;
    return n;
}

static void await_reported(int rc)
{
    for (uint64_t end = world_now_ms() + KIT_SETTLE_MS; count_results(0, rc) == 0;) {
        if (world_now_ms() > end)
            fail_msg("the client was not told \"%s\"", tx_strerror(rc));
        kit_hear(kit.load.client, &kit.load.account, 50);
    }
}

/* Every node is isolated, so no later commit may succeed. */
TEST(test_no_majority)
{
    size_t before;

    begin_impatient_load(KIT_MIXED, NULL);
    for (unsigned id = 1; id <= NODES; id++)
        from_peers(id, world_host_mute);
    kit_load_drain(&kit);
    before = kit.load.account.n;
    await_reported(TX_EINDOUBT);
    assert_int_equal(count_results(before, TX_OK), 0);
    assert_true(world_process_logged(kit.load.client, "(no majority"));
    await_admin(WORLD_ARGS("node", "list"), "no majority");
    await_admin(WORLD_ARGS("status"), "no leader is known");
    await_admin(WORLD_ARGS("doctor"), "bring a majority of the group's nodes up");
    await_admin(WORLD_ARGS("doctor"), "operations/recover.md");
    assert_false(admin_says(&(struct saying){WORLD_ARGS("doctor"), "start txagentd"})); /* agents are up */
    await_admin(WORLD_ARGS("--timeout", "1s", "transactions"), "majority");
    world_heal(kit.world);
    (void)kit_await_group(&kit);
    kit_load_end_mixed(&kit);
}

/* Lets a client reach only `node`. It must get "in doubt" and log `complaint`. */
static void client_reaches(unsigned node, const char *complaint)
{
    begin_impatient_load(KIT_CROWD, edge);
    for (unsigned id = 1; id <= NODES; id++) {
        if (id != node)
            world_host_cut(edge, host(id));
    }
    await_reported(TX_EINDOUBT);
    if (!world_process_logged(kit.load.client, complaint))
        fail_msg("the client does not say \"%s\"", complaint);
    world_heal(kit.world);
    (void)kit_await_group(&kit);
    kit_load_end_mixed(&kit);
}

/* The client reaches only a healthy follower. Its error must name the leader. A second client keeps the lead in
 * place. */
TEST(test_client_reaches_no_leader)
{
    tx_client *served = kit_client(&kit);
    unsigned leader = kit_await_group(&kit);
    char complaint[WORLD_LINE_SIZE];

    snprintf(complaint, sizeof complaint, "%s (", world_node_address(kit.world, leader));
    client_reaches(leader % NODES + 1, complaint);
    tx_client_close(served);
}

static struct world_output admin_at(struct world_host *h, const char *timeout, const char *command,
                                    const char *action)
{
    char program[WORLD_PATH_SIZE];

    return world_run_at(
        kit.world, h,
        WORLD_ARGS(world_program(kit.world, "txadmin", program), "--timeout", timeout, command, action));
}

TEST(test_operator_reaches_only_followers)
{
    unsigned leader = kit_await_group(&kit);
    char cause[WORLD_LINE_SIZE];
    struct world_output o;

    snprintf(cause, sizeof cause, "a leader at %s, but it cannot be reached",
             world_node_address(kit.world, leader));
    world_host_cut(edge, host(leader));
    o = admin_at(edge, "3s", "node", "transfer");
    assert_int_equal(o.code, 4);
    assert_non_null(strstr(o.error, cause));
    assert_non_null(strstr(o.error, "run txadmin node transfer on its machine"));
    world_output_release(&o);
    o = admin_at(edge, "3s", "doctor", NULL);
    assert_non_null(strstr(o.text, cause));
    assert_non_null(strstr(o.text, "run txadmin node transfer on its machine"));
    world_output_release(&o);

    o = admin_at(host(leader), "20s", "node", "transfer");
    assert_int_equal(o.code, 0);
    world_output_release(&o);
    o = admin_at(edge, "20s", "key", "list");
    assert_int_equal(o.code, 0);
    world_output_release(&o);
}

TEST(test_client_reaches_minority)
{
    unsigned leader = kit_await_group(&kit);

    from_peers(leader, world_host_cut);
    client_reaches(leader, "(no majority");
}

/* Lets an agent reach only `node`, and expects `complaints` in its log. Its prepared branches have to wait. */
static void agent_reaches(unsigned node, const char *const *complaints)
{
    struct world_host *h = world_process_host(kit.agent[1]);

    begin_impatient_load(KIT_MIXED, NULL);
    for (unsigned id = 1; id <= NODES; id++) {
        if (id != node)
            world_host_cut(h, host(id));
    }
    for (size_t i = 0; complaints[i] != NULL; i++)
        world_process_await(kit.agent[1], complaints[i], KIT_SETTLE_MS);
    world_heal(kit.world);
    (void)kit_await_group(&kit);
    kit_await_agents(&kit);
    kit_load_end_mixed(&kit);
}

TEST(test_agent_reaches_no_leader)
{
    unsigned leader = kit_await_group(&kit);
    char complaint[WORLD_LINE_SIZE];

    snprintf(complaint, sizeof complaint, "%s (", world_node_address(kit.world, leader));
    agent_reaches(leader % NODES + 1, WORLD_ARGS("state=none", complaint));
}

TEST(test_agent_reaches_minority)
{
    unsigned leader = kit_await_group(&kit);

    from_peers(leader, world_host_cut);
    agent_reaches(leader, WORLD_ARGS("state=none", "no leader"));
}

/* Packet loss */

TEST(test_loss)
{
    size_t before;

    kit_load_begin(&kit, KIT_MIXED);
    before = kit_load_results(&kit);
    for (unsigned id = 1; id <= NODES; id++) {
        for (unsigned other = 1; other <= NODES; other++) {
            if (other != id)
                world_host_lose(host(id), host(other), LOSS_PERCENT);
        }
    }
    hear_for(LOSS_MS);
    printf("# transfers told in %d s with %d %% of the packets lost: %zu\n", LOSS_MS / 1000, LOSS_PERCENT,
           kit_load_results(&kit) - before);
    world_heal(kit.world);
    (void)kit_await_group(&kit);
    kit_load_end_mixed(&kit);
}

/* The group */
