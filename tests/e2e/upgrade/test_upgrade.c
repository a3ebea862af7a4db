/*
 * test_upgrade: upgrades three coordinators, their agents and their clients one at a time under load. Before
 * the last coordinator it downgrades them once. It uses PostgreSQL and MariaDB, with direct and remote
 * branches.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_version.h"
#include "tests/lib/test.h"
#include "tests/lib/world/versions.h"

enum {
    NODES = 3,
    A_FEW = 5,
    QUIET_MS = 100,       /* after this much silence, all of a client's output has arrived */
    LOG_LINES_LIMIT = 60, /* per run of a daemon, which lasts up to 30 s and normally logs about 20 */
};

/* Both kits share one world. Each has a client of its version that runs continuously. */
static struct kit kits[2];

FIXTURE(set_up)
{
    for (int v = RELEASED; v <= CURRENT; v++) {
        if (kits[v].load.client != NULL)
            world_process_kill(kits[v].load.client); /* left over from a failed test */
    }
    kit_settle(&kits[CURRENT]);
}

/* Clients of both versions */

static void load_begin(enum version v, enum kit_mode mode)
{
    versions_use(&kits[v], v);
    kit_load_begin(&kits[v], mode);
}

static void load_progress(void)
{
    kit_load_progress(&kits[RELEASED], KIT_LOAD_PROGRESS);
    kit_load_progress(&kits[CURRENT], KIT_LOAD_PROGRESS);
}

/* A stopping agent rolls back its unprepared work. So each stop may cost a client one transaction. */
static void assert_committed(const struct kit *k, size_t agents_stopped)
{
    size_t rolled_back = 0;

    for (size_t i = 0; i < kit_load_results(k); i++) {
        const struct kit_commit_result *t = &k->load.account.results[i];

        rolled_back += t->rc == TX_EROLLBACK;
        if (t->rc != TX_OK && (t->rc != TX_EROLLBACK || rolled_back > agents_stopped))
            fail_msg("%s, number %zu, was told %s", t->id, i, tx_strerror(t->rc));
    }
}

static void load_end(const size_t agents_stopped[2])
{
    load_progress();
    for (int v = RELEASED; v <= CURRENT; v++)
        world_process_kill(kits[v].load.client);
    for (int v = RELEASED; v <= CURRENT; v++) {
        kit_hear(kits[v].load.client, &kits[v].load.account, QUIET_MS);
        assert_committed(&kits[v], agents_stopped[v]);
        kit_assert_results(&kits[v], &kits[v].load.account);
    }
}

/* Operators of both versions */

static void assert_operators_served(struct kit *k)
{
    static const struct {
        const char *args[4], *part;
    } questions[] = {
        {{"node", "list", "--wait"}, "leader"},
        {{"status"}, "Leader"},
        {{"resources"}, "bank_b"},
        {{"sessions"}, "kit"},
        {{"transactions"}, ""},
        {{"key", "list"}, "node_1"},
        {{"doctor"}, "coordinator"},
    };

    for (int v = RELEASED; v <= CURRENT; v++) {
        versions_use(k, (enum version)v);
        for (size_t i = 0; i < sizeof questions / sizeof *questions; i++)
            kit_assert_admin(k, questions[i].args, 0, questions[i].part);
    }
}

/* Rolling upgrade */

static void change(struct world_process *daemon, enum version v)
{
    unsigned lines = world_process_log_lines(daemon);

    if (lines > LOG_LINES_LIMIT)
        fail_msg("%s has logged %u lines", world_process_name(daemon), lines);
    versions_change(&kits[v], daemon, v);
    assert_operators_served(&kits[v]);
    load_progress();
}

static void change_all(enum version v, unsigned n_nodes)
{
    for (unsigned id = 1; id <= n_nodes; id++)
        change(kits[v].node[id], v);
    for (int i = 0; i < 2; i++)
        change(kits[v].agent[i], v);
}

static void upgrade(unsigned n_nodes)
{
    load_begin(RELEASED, KIT_MIXED);
    load_begin(CURRENT, KIT_DIRECT);
    change_all(CURRENT, n_nodes);
    load_end((const size_t[2]){1, 0});
}

FIXTURE(open_group)
{
    static const char *const often[] = {"--snapshot_size", "64k", NULL};
    struct kit_options options = {.nodes = NODES, .mariadb = true, .coordinator_flags = often};

    setenv("KIT_ROW", "2", 1); /* the released client always uses row 1, so this avoids lock waits */
    versions_open(&kits[RELEASED], "upgrade", &options);
    kits[CURRENT] = kits[RELEASED];
    kits[CURRENT].n_clients = 100; /* keeps the two kits' client names distinct */
}

SUITE(.open = open_group, .set_up = set_up);

/* While one node is old, the log gets no position that would prevent a downgrade. */
TEST(test_upgrade_but_for_one_node)
{
    upgrade(NODES - 1);
}

TEST(test_going_back)
{
    load_begin(RELEASED, KIT_DIRECT);
    load_begin(CURRENT, KIT_REMOTE);
    change_all(RELEASED, NODES - 1);
    load_end((const size_t[2]){0, 2});
}

static void transfer_a_few(struct kit *k, const char *env)
{
    static struct kit_account account;

    account.n = 0;
    kit_hear(kit_start_transfers(k, KIT_MIXED, A_FEW, env), &account, KIT_SETTLE_MS);
    assert_int_equal(account.n, A_FEW);
    kit_assert_results(k, &account);
}

/* An application whose messages are one version ahead (wire_version.h). */
TEST(test_the_next_protocol)
{
    struct kit *k = &kits[CURRENT];
    char env[32];

    versions_use(k, CURRENT);
    snprintf(env, sizeof env, "ASSENT_WIRE=%d-%d", WIRE_OLDEST, WIRE_VERSION + 1);
    transfer_a_few(k, env);
}

/* Adds an empty node of version `v`, which gets a snapshot from the others, and makes it the leader. */
static void join_and_lead(struct kit *k, enum version v)
{
    kit_make_leader(k, 1);
    kit_remove_node(k, NODES);
    versions_set(k, k->node[NODES], v);
    kit_add_node(k, NODES);
    kit_make_leader(k, NODES);
    transfer_a_few(k, NULL);
}

TEST(test_new_node_of_the_other_version)
{
    struct kit *k = &kits[CURRENT];

    join_and_lead(k, CURRENT);
    for (unsigned id = 1; id < NODES; id++)
        versions_change(k, k->node[id], CURRENT);
    join_and_lead(k, RELEASED);
    for (unsigned id = 1; id < NODES; id++)
        versions_change(k, k->node[id], RELEASED);
}

/* Branches that one version leaves and the other finishes */

static const struct left {
    enum kit_mode mode;
    const char *client, *agent; /* the crash point of the client or of bank_b's agent, or NULL */
} lefts[] = {
    {KIT_DIRECT, "client.all_prepared", NULL},  {KIT_DIRECT, "client.decided", NULL},
    {KIT_DIRECT, "client.one_committed", NULL}, {KIT_REMOTE, NULL, "agent.prepared"},
    {KIT_REMOTE, NULL, "agent.before_commit"},  {KIT_REMOTE, NULL, "agent.committed"},
};

static void leave_and_finish(struct kit *k, const struct left *left, enum version from, enum version to)
{
    const char *point = left->client != NULL ? left->client : left->agent;
    static struct kit_account account;
    struct world_process *client;
    char env[64];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", point);
    for (int i = 0; i < 2; i++)
        world_process_kill(k->agent[i]);
    if (left->agent != NULL) {
        world_process_start_ready(k->agent[0], NULL);
        world_process_start_ready(k->agent[1], env);
        kit_await_agents(k);
    }
    versions_use(k, from);
    client = kit_start_transfers(k, left->mode, 1, left->client != NULL ? env : NULL);
    kit_await_crash(left->client != NULL ? client : k->agent[1], point);
    for (int i = 0; i < 2; i++)
        versions_change(k, k->agent[i], to);
    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    kit_assert_results(k, &account);
}

TEST(test_branches_left_by_the_other_version)
{
    struct kit *k = &kits[CURRENT];

    for (size_t i = 0; i < sizeof lefts / sizeof *lefts; i++) {
        leave_and_finish(k, &lefts[i], RELEASED, CURRENT);
        leave_and_finish(k, &lefts[i], CURRENT, RELEASED);
    }
}

/* The new record is also refused while the last old node is down. Only the first release cannot read it. */
TEST(test_a_new_record_waits_for_all_nodes)
{
    struct kit *k = &kits[CURRENT];
    char key[KEY_TEXT_SIZE];

    for (unsigned id = 1; id < NODES; id++)
        versions_change(k, k->node[id], CURRENT);
    kit_make_leader(k, 1);
    world_identity_make(k->world, "branch", key);
    kit_assert_admin(k, WORLD_ARGS("key", "add", "branch", "agent", key, "bank_a"), 0, "");
    if (versions_release_is("0.1.0")) {
        /* Wait, because the restarted node 2 may not have reported its version yet. */
        kit_await_admin(k, WORLD_ARGS("key", "add", "branch", "agent", key, "bank_b"), 1,
                        "node 3 runs an older version: upgrade it first");
        assert_int_equal(world_process_stop(k->node[NODES]), 0);
        kit_assert_admin(k, WORLD_ARGS("key", "add", "branch", "agent", key, "bank_b"), 1,
                         "node 3 runs an older");
        versions_change(k, k->node[NODES], CURRENT);
    }
    kit_await_admin(k, WORLD_ARGS("key", "add", "branch", "agent", key, "bank_b"), 0, "serve bank_a,bank_b");
    /* Restart node 1, because each refusal above has logged a line, and the next test counts its lines. */
    versions_change(k, k->node[1], CURRENT);
    kit_await_group(k);
}

TEST(test_upgrade)
{
    upgrade(NODES);
}

/* The group */
