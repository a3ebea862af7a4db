/* test_redis_crashes: kills each process in turn while clients commit a row and a job. job_load.h has the load
 * and the checks. Three coordinators run, and two agents serve Redis.
 *
 * Each kill hits work in flight. Either the process dies at a crash point, or the test kills it during a
 * commit, and repeats that if the commit was faster. */
#include <limits.h>
#include <stdio.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/load/job_load.h"

enum { NODES = 3, TRIES = 100 };

static struct job_load load;
static struct world_process *redis_agent[2];

FIXTURE(open_kit)
{
    redis_agent[0] = kit.redis_agent;
    redis_agent[1] =
        world_agent_new(kit.world, "agent_jobs_2", &kit.redis, 1, WORLD_ARGS("--scan_interval", "500ms"));
}

FIXTURE(begin_load)
{
    world_process_kill(redis_agent[1]);
    set_up_banks(state);
    world_process_start_ready(redis_agent[1], NULL);
    /* A failed test leaves branches that still commit. */
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    set_up_banks(state);
    job_load_begin(&load, &kit);
}

FIXTURE(end_load)
{
    job_load_end(&load);
}

/* Two ways to die */

/* The process will die when it passes the point for the third time. */
static void restart_armed(struct world_process *p, const char *point)
{
    char env[96];

    snprintf(env, sizeof env, "ASSENT_CRASH=%s:3=kill", point);
    world_process_kill(p);
    world_process_start(p, env);
}

/* Kills the process while these clients commit. Returns whether a commit was still running afterwards, or has
 * failed. */
static bool kill_in_flight(struct world_process *p, unsigned clients)
{
    struct job_span span = job_load_hurry(&load, clients);

    world_process_kill(p);
    return job_load_is_interrupted(&load, span);
}

/* A database takes a while to kill, so later transactions count too. One that has reached its commit has
 * inserted its row before the kill. */
static void kill_server(struct world_server *server, unsigned clients, int times)
{
    for (int tries = 0; times > 0; tries++) {
        struct job_span span = job_load_hurry(&load, clients);

        assert_true(tries < TRIES);
        if (server != kit.redis)
            span.last = UINT_MAX;
        world_server_kill(server);
        times -= job_load_is_interrupted(&load, span);
        world_server_start(server);
    }
}

CLIENT("client", job_load_client);
CLIENT("worker", job_load_worker);

KIT(.nodes = NODES, .mariadb = true, .redis = true, .no_reset = true);
SUITE(.open = open_kit, .set_up = begin_load, .tear_down = end_load);

/* The tests */

TEST(test_applications_are_killed)
{
    static const struct {
        const char *point;
        struct job_mode mode; /* in each bank */
    } deaths[] = {
        {"client.all_prepared", {0}},
        {"client.commit_sent", {.is_remote = true}},
        {"client.commit_sent", {.returns_if_logged = true}},
        {"client.decided", {0}},
        {"client.one_committed", {0}},
    };

    for (size_t i = 0; i < sizeof deaths / sizeof *deaths; i++) {
        for (struct job_mode mode = deaths[i].mode; mode.bank <= JOB_MARIADB; mode.bank++) {
            struct world_process *client = load.client[job_load_find_client(mode)];

            restart_armed(client, deaths[i].point);
            kit_await_crash(client, deaths[i].point);
            world_process_start(client, NULL);
        }
    }
    for (unsigned i = 0, tries = 0; i < JOB_CLIENTS; tries++) {
        bool was_hit;

        assert_true(tries < TRIES * JOB_CLIENTS);
        was_hit = kill_in_flight(load.client[i], 1u << i);
        world_process_start(load.client[i], NULL);
        i += was_hit;
    }
    job_load_check(&load);
}

/* One agent runs at a time, so that the armed one gets the work. The last one must finish for the other. */
TEST(test_agents_of_redis_die_at_crash_points)
{
    static const char *const points[] = {"agent.prepared", "agent.voted", "agent.before_commit",
                                         "agent.committed"};

    world_process_kill(redis_agent[1]);
    for (size_t i = 0; i < sizeof points / sizeof *points; i++) {
        restart_armed(redis_agent[0], points[i]);
        kit_await_crash(redis_agent[0], points[i]);
    }
    world_process_start_ready(redis_agent[1], NULL);
    job_load_check(&load);
}

TEST(test_agents_of_redis_are_killed_in_turn)
{
    for (int tries = 0, hits = 0; hits < 2; tries++) {
        struct world_process *agent = redis_agent[tries % 2];

        assert_true(tries < TRIES);
        hits += kill_in_flight(agent, JOB_ALL);
        world_process_start_ready(agent, NULL);
    }
    job_load_check(&load);
}

/* The agent dies with a commit in its hands. It stays down while the other bank's clients go on, so a job that
 * did not wait for its row would reach a worker. */
TEST(test_agents_of_the_databases_are_killed)
{
    for (int bank = 0; bank < 2; bank++) {
        restart_armed(kit.agent[bank], "agent.before_commit");
        kit_await_crash(kit.agent[bank], "agent.before_commit");
        job_load_progress(&load, job_load_clients_of(bank == JOB_POSTGRESQL ? JOB_MARIADB : JOB_POSTGRESQL));
        world_process_start_ready(kit.agent[bank], NULL);
        job_load_progress(&load, JOB_ALL);
    }
    job_load_check(&load);
}

/* Asks for the leadership until the armed node has died of it. */
static bool has_led_and_died(void *arg)
{
    const unsigned *id = arg;
    struct world_output o;
    char number[16];

    snprintf(number, sizeof number, "%u", *id);
    o = world_admin(kit.world, WORLD_ARGS("node", "transfer", number));
    world_output_release(&o);
    return !world_process_running(kit.node[*id]);
}

TEST(test_the_leader_is_killed)
{
    static const char *const points[] = {"coord.all_voted", "coord.answered", "coord.commit_work_sent"};
    bool was_hit = false;
    unsigned id = 0;

    for (int tries = 0; !was_hit; tries++) {
        assert_true(tries < TRIES);
        if (id != 0)
            world_process_start_ready(kit.node[id], NULL);
        id = kit_await_group(&kit);
        was_hit = kill_in_flight(kit.node[id], JOB_ALL);
        job_load_progress(&load, JOB_ALL);
    }
    for (size_t i = 0; i < sizeof points / sizeof *points; i++) {
        restart_armed(kit.node[id], points[i]);
        assert_true(world_wait(4 * KIT_SETTLE_MS, has_led_and_died, &id));
        kit_await_crash(kit.node[id], points[i]);
        job_load_progress(&load, JOB_ALL);
    }
    job_load_check(&load);
}

TEST(test_redis_is_killed)
{
    kill_server(kit.redis, JOB_ALL, 3);
    job_load_check(&load);
}

/* No agent runs, so the branches are still prepared when Redis dies and when it has read its log. */
TEST(test_redis_is_killed_with_decided_branches)
{
    int tries = 0;

    world_process_kill(redis_agent[1]);
    do { /* the agent may die in a repeated commit, whose branch is finished */
        restart_armed(redis_agent[0], "agent.before_commit");
        kit_await_crash(redis_agent[0], "agent.before_commit");
    } while (world_prepared_count(kit.redis) == 0 && ++tries < TRIES);
    world_server_kill(kit.redis);
    world_server_start(kit.redis);
    assert_true(world_prepared_count(kit.redis) > 0);
    for (int i = 0; i < 2; i++)
        world_process_start_ready(redis_agent[i], NULL);
    job_load_check(&load);
}

TEST(test_the_databases_are_killed)
{
    kill_server(kit.bank[0], job_load_clients_of(JOB_POSTGRESQL), 2);
    kill_server(kit.bank[1], job_load_clients_of(JOB_MARIADB), 1);
    job_load_check(&load);
}
