/* test_mysql_kind: an operator has given a MySQL server the kind mariadb, and follows the agent's advice. */
#include <stdio.h>

#include "tests/lib/kit.h"

static struct kit kit;
static char settings[WORLD_PATH_SIZE];

static void await_advice(const char *name)
{
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", name), 3, "write the kind mysql instead of mariadb");
}

static void test_registered_resource(void **state)
{
    struct world_process *agent = world_agent_new(kit.world, "serving", NULL, 0, WORLD_ARGS("--serve", "shop"));

    (void)state;
    world_process_start_ready(agent, NULL);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "shop", "mariadb", settings), 0, "");
    await_advice("shop");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "remove", "shop"), 0, "");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "shop", "mysql", settings), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "shop"), 0, "");
}

static struct world_process *start_configured(const char *name, const char *kind)
{
    char flag[WORLD_PATH_SIZE + 64];
    struct world_process *agent;

    snprintf(flag, sizeof flag, "--resource.depot=%s %s", kind, settings);
    agent = world_agent_new(kit.world, name, NULL, 0, WORLD_ARGS(flag));
    world_process_start_ready(agent, NULL);
    return agent;
}

static void test_resource_in_the_agents_settings(void **state)
{
    struct world_process *wrong = start_configured("wrong", "mariadb");

    (void)state;
    await_advice("depot");
    assert_int_equal(world_process_stop(wrong), 0);
    kit_await_admin(&kit, WORLD_ARGS("resource", "remove", "depot"), 0, "");
    (void)start_configured("right", "mysql");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "depot"), 0, "");
}

static int open_group(void **state)
{
    (void)state;
    kit_open(&kit, "mysql-kind", &(struct kit_options){.dialect = &dialect_mysql, .no_agents = true});
    world_server_conninfo(kit.bank[1], "assent_agent", settings);
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_registered_resource),
        cmocka_unit_test(test_resource_in_the_agents_settings),
    };

    kit_main(argc, argv);
    return kit_close(&kit, cmocka_run_group_tests(tests, open_group, NULL));
}
