/* test_redis_failover: a replica that lacks a branch, or its commit, takes the primary's place. The operator
 * must learn of it. Each test has its own world. */
#include <stdio.h>

#include "tests/lib/kit.h"

static struct kit kit;
static char id[KIT_ID_SIZE];

static int set_up(void **state)
{
    (void)state;
    kit_open(&kit, "redis-failover",
             &(struct kit_options){.redis = true, .coordinator_flags = WORLD_ARGS("--retention", "1s")});
    kit_await_agents(&kit);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    return kit_close(&kit, 0);
}

/* Leaves a committed transaction whose job is still prepared, and no agent for Redis. */
static void leave_prepared(void)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = KIT_SETTLE_MS,
                                              .transaction_timeout_ms = KIT_SETTLE_MS};
    tx_client *client;
    struct tx_error e;
    txn *t;

    world_process_kill(kit.redis_agent);
    world_process_start_ready(kit.redis_agent, "ASSENT_CRASH=agent.before_commit=kill");
    kit_await_agents(&kit);
    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    t = kit_begin(client);
    snprintf(id, sizeof id, "%s", txn_id(t));
    assert_int_equal(txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance", 0, NULL, NULL, &e), TX_OK);
    assert_int_equal(txn_exec(t, "jobs", "LPUSH", 2, WORLD_ARGS("mail", "4711"), NULL, &e), TX_OK);
    kit_commit(t, TXN_DECISION_LOGGED);
    kit_await_crash(kit.redis_agent, "agent.before_commit");
    tx_client_close(client);
}

/* Returns a copy of the primary that follows it no longer. */
static struct world_server *lagging_replica(void)
{
    struct world_server *replica = world_redis_replica(kit.world, "replica", kit.redis);

    world_redis_do(replica, "REPLICAOF NO ONE");
    return replica;
}

static void fail_over(struct world_server *heir)
{
    world_server_kill(kit.redis);
    world_server_take_over(heir, kit.redis);
    kit.redis = heir;
}

static void test_a_lost_branch_is_a_hazard(void **state)
{
    struct world_server *replica = lagging_replica();

    (void)state;
    leave_prepared();
    fail_over(replica);
    world_process_start_ready(kit.redis_agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "neither the branch nor a receipt");
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "hazard");
}

static void test_a_branch_whose_commit_is_lost_waits_for_the_operator(void **state)
{
    struct world_server *replica;

    (void)state;
    leave_prepared();
    replica = lagging_replica();
    world_process_start_ready(kit.redis_agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 1, "");
    assert_int_equal(world_redis_number(kit.redis, "LLEN mail"), 1);
    fail_over(replica);
    kit_await_admin(&kit, WORLD_ARGS("resources"), 0, "its server lacks commits");
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "waits for an operator");
    kit_await_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 0, "commit");
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "jobs", "--yes"), 0, "accepted");
    assert_int_equal(world_redis_number(kit.redis, "LLEN mail"), 1);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_lost_branch_is_a_hazard, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_branch_whose_commit_is_lost_waits_for_the_operator, set_up,
                                        tear_down),
    };

    kit_main(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
