/* mixed_group: programs on x86-64 and on arm64 work in one group. $ASSENT_ARM64 is the build tree for arm64. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/world_internal.h"

enum processor { X86_64, ARM64 };
enum { NODES = 3 };

static char builds[2][WORLD_PATH_SIZE];
static struct kit_account account;

/* Selects the processor of txadmin and of new clients. */
static void use(enum processor p)
{
    struct world *w = kit.world;

    memcpy(w->build, builds[p], sizeof w->build);
    w->client[0] = '\0';
    if (p == ARM64)
        world_program(w, "tests/e2e/test_commit", w->client);
}

/* Stops the daemon, and selects the processor for its next start. */
static void move(struct world_process *daemon, enum processor p)
{
    char path[WORLD_PATH_SIZE];

    if (world_process_running(daemon))
        assert_int_equal(world_process_stop(daemon), 0);
    use(p);
    world_process_set_program(daemon, world_program(kit.world, basename(daemon->argv[0]), path));
}

static void restart_on(struct world_process *daemon, enum processor p)
{
    move(daemon, p);
    world_process_start_ready(daemon, NULL);
}

/* Leaves node 1 as the leader. */
static void move_nodes(enum processor first, enum processor others)
{
    for (unsigned id = 1; id <= NODES; id++)
        restart_on(kit.node[id], id == 1 ? first : others);
    kit_make_leader(&kit, 1);
}

/* Both followers are on the other processor, so the next leader is too. */
static void kill_the_only_node_on(enum processor p, enum processor others)
{
    move_nodes(p, others);
    use(p);
    kit_load_begin(&kit, KIT_MIXED);
    world_process_kill(kit.node[1]);
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);

    world_process_start_ready(kit.node[1], NULL);
    kit_make_leader(&kit, 1);
    kit_load_end(&kit);
}

/* Adds an empty node, which gets a snapshot from the others, and makes it the leader. */
static void join_and_lead_on(enum processor p, enum processor others)
{
    move_nodes(others, others);
    kit_await_agents(&kit);
    kit_load_begin(&kit, KIT_CROWD);
    UNTIL (world_process_logged(kit.node[1], "event=snapshot"), 4 * KIT_SETTLE_MS)
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_remove_node(&kit, NODES);
    move(kit.node[NODES], p);
    kit_add_node(&kit, NODES);
    kit_make_leader(&kit, NODES);
    kit_load_drain(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_load_end_mixed(&kit);
}

static const struct left {
    enum kit_mode mode;
    const char *point; /* a crash point of the client, or for a remote branch of bank_b's agent */
} lefts[] = {
    {KIT_DIRECT, "client.all_prepared"},  {KIT_DIRECT, "client.decided"},
    {KIT_DIRECT, "client.one_committed"}, {KIT_REMOTE, "agent.prepared"},
    {KIT_REMOTE, "agent.before_commit"},  {KIT_REMOTE, "agent.committed"},
};

static void leave_and_finish(const struct left *left, enum processor from, enum processor to)
{
    const bool is_remote = left->mode == KIT_REMOTE;
    struct world_process *client;
    char env[64];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s=kill", left->point);
    for (int i = 0; i < 2; i++)
        move(kit.agent[i], from);
    if (is_remote) {
        world_process_start_ready(kit.agent[0], NULL);
        world_process_start_ready(kit.agent[1], env);
        kit_await_agents(&kit);
    }
    client = kit_start_transfers(&kit, left->mode, 1, is_remote ? NULL : env);
    kit_await_crash(is_remote ? kit.agent[1] : client, left->point);
    for (int i = 0; i < 2; i++)
        restart_on(kit.agent[i], to);
    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    kit_assert_results(&kit, &account);
}

FIXTURE(open_group)
{
    static const char *const often[] = {"--snapshot_size", "64k", NULL};
    const char *arm64 = getenv("ASSENT_ARM64");

    if (arm64 == NULL)
        fail_msg("set ASSENT_ARM64 to the build tree for arm64, or run make test-arm64");
    kit_open(&kit, "mixed_group",
             &(struct kit_options){.nodes = NODES, .mariadb = true, .coordinator_flags = often});
    snprintf(builds[ARM64], sizeof *builds, "%s", arm64);
    memcpy(builds[X86_64], kit.world->build, sizeof *builds);
    restart_on(kit.agent[1], ARM64);
}

SUITE(.open = open_group, .set_up = set_up_banks);

TEST(test_x86_64_takes_over_from_arm64)
{
    kill_the_only_node_on(ARM64, X86_64);
}

TEST(test_arm64_takes_over_from_x86_64)
{
    kill_the_only_node_on(X86_64, ARM64);
}

TEST(test_arm64_joins_x86_64)
{
    join_and_lead_on(ARM64, X86_64);
}

TEST(test_x86_64_joins_arm64)
{
    join_and_lead_on(X86_64, ARM64);
}

TEST(test_each_finishes_the_branches_of_the_other)
{
    for (size_t i = 0; i < sizeof lefts / sizeof *lefts; i++) {
        leave_and_finish(&lefts[i], ARM64, X86_64);
        leave_and_finish(&lefts[i], X86_64, ARM64);
    }
}
