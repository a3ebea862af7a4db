/* test_redis_keys: branches in Redis pass between a released agent and the current one. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

#define PUSH "redis.call('RPUSH', KEYS[1], ARGV[1])"

static struct world_process *with_scripts;

static bool has_scripts(void)
{
    return versions_release_since("0.4.0");
}

FIXTURE(open_group)
{
    char path[WORLD_PATH_SIZE];

    versions_open(&kit, "redis_keys", &(struct kit_options){.redis = true});
    versions_use(&kit, CURRENT);
    world_redis_scripts_file(kit.redis, path);
    world_redis_allow(kit.redis, PUSH);
    with_scripts = world_agent_new(kit.world, "agent_scripts", &kit.redis, 1, NULL);
}

SUITE(.open = open_group);

/* The Redis branch stays prepared, because it waits for the database's agent. */
static void leave_prepared(const char *command, int n, const char *const *values)
{
    tx_client *client = kit_default_client(&kit);
    PGconn *conn = kit_connect(&kit, 0);
    txn *t = kit_begin(client);
    struct tx_error e;

    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, "UPDATE accounts SET balance = balance WHERE id = 1");
    if (txn_exec(t, "jobs", command, n, values, NULL, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    kit_commit(t, TXN_DECISION_LOGGED);
    PQfinish(conn);
    tx_client_close(client);
    assert_int_equal(world_prepared_count(kit.redis), 1);
}

TEST(test_each_branch_waits_for_an_agent_that_can_read_it)
{
    leave_prepared("RPUSH", 2, WORLD_ARGS("mail", "a"));
    world_process_kill(kit.redis_agent);
    world_process_start_ready(with_scripts, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(world_redis_number(kit.redis, "LLEN mail"), 1);
    kit_await_agents(&kit);

    leave_prepared("EVAL", 4, WORLD_ARGS(PUSH, "1", "mail", "b"));
    world_process_kill(with_scripts);
    world_process_start(kit.redis_agent, NULL);
    world_process_start_ready(kit.agent[0], NULL);
    if (!has_scripts()) {
        kit_await_admin(&kit, WORLD_ARGS("resources"), 0, "has format 2; upgrade this agent");
        assert_int_equal(world_prepared_count(kit.redis), 1);
        versions_change(&kit, kit.redis_agent, CURRENT);
    }
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(world_redis_number(kit.redis, "LLEN mail"), 2);
}

TEST(test_a_script_that_the_release_has_prepared, .only_if = has_scripts)
{
    assert_int_equal(world_process_stop(kit.redis_agent), 0);
    versions_change(&kit, with_scripts, RELEASED);
    kit_await_agents(&kit);
    leave_prepared("EVAL", 4, WORLD_ARGS(PUSH, "1", "later", "c"));
    world_process_kill(with_scripts);
    versions_change(&kit, kit.redis_agent, CURRENT);
    world_process_start_ready(kit.agent[0], NULL);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(world_redis_number(kit.redis, "LLEN later"), 1);
}
