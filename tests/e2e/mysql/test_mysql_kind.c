/* test_mysql_kind: an operator has set up a MySQL resource wrongly, and follows the agent's advice. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static char settings[WORLD_PATH_SIZE];

static void await_advice(const char *name)
{
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", name), 3, "write the kind mysql instead of mariadb");
}

FIXTURE(open_group)
{
    world_server_conninfo(kit.bank[1], "assent_agent", settings);
}

KIT(.dialect = &dialect_mysql, .no_agents = true, .no_reset = true);
SUITE(.open = open_group);

TEST(test_registered_resource)
{
    struct world_process *agent = world_agent_new(kit.world, "serving", NULL, 0, WORLD_ARGS("--serve", "shop"));

    world_process_start_ready(agent, NULL);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "shop", "mariadb", settings), 0, "");
    await_advice("shop");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "remove", "shop"), 0, "");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "shop", "mysql", settings), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "shop"), 0, "");
}

/* Starts an agent whose own settings define `name`, and the healthy resource "other". */
static struct world_process *start_configured(const char *name, const char *kind, const char *with)
{
    static unsigned started;
    char flag[2 * WORLD_PATH_SIZE], other[2 * WORLD_PATH_SIZE], process[32];
    struct world_process *agent;

    snprintf(flag, sizeof flag, "--resource.%s=%s %s", name, kind, with);
    snprintf(other, sizeof other, "--resource.other=mysql %s", settings);
    snprintf(process, sizeof process, "configured%u", ++started);
    agent = world_agent_new(kit.world, process, NULL, 0, WORLD_ARGS(flag, other));
    world_process_start_ready(agent, NULL);
    return agent;
}

TEST(test_corrected_in_the_agents_settings)
{
    struct world_process *agent = start_configured("depot", "mariadb", settings);

    await_advice("depot");
    assert_int_equal(world_process_stop(agent), 0);
    agent = start_configured("depot", "mysql", settings);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "depot"), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "other"), 0, "");
    assert_int_equal(world_process_stop(agent), 0);
}

TEST(test_disagreement_spares_other_resources)
{
    struct world_process *agent = start_configured("store", "postgresql", "host=/nonexistent");

    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "store"), 3, "");
    assert_int_equal(world_process_stop(agent), 0);
    agent = start_configured("store", "mysql", settings);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "store"), 3, "txadmin resource remove store");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "other"), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("resource", "remove", "store"), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "store"), 0, "");
    assert_int_equal(world_process_stop(agent), 0);
}

static void assert_advice(const char *const *command, const char *wanted, const char *unwanted)
{
    struct world_output o = world_admin(kit.world, command);

    assert_non_null(strstr(o.text, wanted));
    assert_null(strstr(o.text, unwanted));
    world_output_release(&o);
}

TEST(test_remedy_names_the_agents_settings)
{
    struct world_process *agent = start_configured("yard", "mariadb", settings);

    await_advice("yard");
    assert_advice(WORLD_ARGS("resource", "test", "yard", "--json"), "resource.yard in", "txadmin resource");
    assert_int_equal(world_process_stop(agent), 0);
    agent = start_configured("shed", "postgresql", "host=/nonexistent");
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "shed", "--json"), 3, "resource.shed in");
    assert_int_equal(world_process_stop(agent), 0);
}

TEST(test_unknown_user_is_sent_to_the_script)
{
    char stranger[WORLD_PATH_SIZE];
    struct world_process *agent;

    world_server_conninfo(kit.bank[1], "stranger", stranger);
    agent = start_configured("barn", "mysql", stranger);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "barn"), 3, "If the user does not exist");
    assert_advice(WORLD_ARGS("resource", "test", "barn", "--json"), "setup-mysql.sql", "setup-mariadb.sql");
    assert_int_equal(world_process_stop(agent), 0);
}
