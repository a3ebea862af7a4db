/* test_settings: setup, resource add and the agent accept the same settings, and never print a mistyped
 * password. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/banks_kit.h"

/* Each function takes a kind and settings. */
static const char functions[] =
    "cd \"$0\"; umask 077; bin=${1%/*}; echo sesame >password\n"
    "setup() { $bin/txadmin setup --directory node --print-sql --applications app --database \"r $1 $2\"; }\n"
    "add() { $bin/txadmin --identity \"$key\" resource add r \"$1\" \"$2\"; }\n"
    "line() { echo \"$*\" >agent.conf; timeout 20 $bin/txagentd --listen none --config agent.conf --identity "
    "\"$key\" --keys \"$ASSENT_KEYS\"; }\n"
    "agent() { line resource.r = \"$@\"; }\n"
    "key=$2; script=$3; shift 3; eval \"$script\" 2>&1";

static void assert_shell(const char *script, const char *kind, const char *settings, int code, const char *part)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", functions, world_dir(kit.world),
                                        world_program(kit.world, "txadmin", program),
                                        world_identity(kit.world, "operator", key), script, kind, settings));

    if (o.code != code || strstr(o.text, part) == NULL || strstr(o.text, "hunter") != NULL)
        fail_msg("%s with %s %s: exit %d, %s", script, kind, settings, o.code, o.text);
    world_output_release(&o);
}

FIXTURE(open_group)
{
    world_sql(kit.bank[1], "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY 'sesame'");
}

static void assert_serves(const char *name, const char *flag)
{
    struct world_process *agent = world_agent_new(kit.world, name, NULL, 0, WORLD_ARGS(flag));

    world_process_start_ready(agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", name), 0, name);
    assert_int_equal(world_process_stop(agent), 0);
}

static void assert_all_accept(struct world_server *s, const char *kind, const char *scheme,
                              const char *database)
{
    char settings[2 * WORLD_PATH_SIZE], flag[3 * WORLD_PATH_SIZE], name[32];

    snprintf(settings, sizeof settings,
             "%s://assent_agent@127.0.0.1:%u/%s/ ssl=False password_file=%s/password ", scheme,
             world_server_port(s), database, world_dir(kit.world));
    assert_shell("setup \"$@\" >script && cut -d ' ' -f 3 node/txagentd.conf", kind, settings, 0,
                 world_server_kind(s));

    snprintf(name, sizeof name, "own_%s", scheme);
    snprintf(flag, sizeof flag, "--resource.%s=%s %s", name, kind, settings);
    assert_serves(name, flag);

    snprintf(name, sizeof name, "added_%s", scheme);
    kit_assert_admin(&kit, WORLD_ARGS("--json", "resource", "add", name, kind, settings), 0,
                     "host=127.0.0.1 port=");
    kit_assert_admin(&kit, WORLD_ARGS("--json", "resource", "alter", name, settings), 0,
                     "host=127.0.0.1 port=");
    snprintf(flag, sizeof flag, "--serve=%s", name);
    assert_serves(name, flag);
}

KIT(.mariadb = true, .redis = true, .no_agents = true,
    .redis_settings = WORLD_ARGS("user assent_agent on >sesame ~* &* +@all"), .no_reset = true);
SUITE(.open = open_group);

TEST(test_urls_and_other_names_of_kinds)
{
    assert_all_accept(kit.bank[0], "Postgres", "postgres", "bank");
    assert_all_accept(kit.bank[1], world_dialect()->name, "mysql", "bank");
    assert_all_accept(kit.redis, "Valkey", "redis", "2");
}

TEST(test_mistyped_passwords)
{
    static const char *const kinds[] = {"mysql", "mariadb", "postgresql", "redis"};
    static const char *const texts[] = {"port=x;user=u;password=hunter", "port=x;pass=hunter",
                                        "u:hunter@tcp(h)/d?a=b", "password:hunter"};

    for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
            assert_shell("agent \"$@\"", kinds[k], texts[i], 1, "resource r: ");
            assert_shell("setup \"$@\"", kinds[k], texts[i], 2, "r: ");
            assert_shell("add \"$@\"", kinds[k], texts[i], 1, "txadmin: ");
        }
        assert_shell("agent \"$@\"", kinds[k], "host=localhost user=u password_file=hunter", 1, "no such file");
        assert_shell("setup \"$@\"", kinds[k], "host=localhost password_file=hunter", 2, "no such file");
    }
    assert_false(world_process_logged(kit.coordinator, "hunter"));
}

TEST(test_misplaced_settings)
{
    assert_shell("add \"$@\"", "mysql://u:hunter@h", "", 1, "not a valid kind");
    assert_shell("add \"$@\"", "mysq", "u:hunter@h", 1, "contain a secret");
    assert_shell("line resource.r \"$@\"", "mysql", "mysql://u:hunter@h", 1, "agent.conf:1");
    assert_shell("line resource.r \"$@\"", "mysql", "mysql://u:hunter@h?ssl=on", 1, "agent.conf:1");
    assert_shell("$bin/txagentd --resource.r \"$@\"", "mysql", "password=hunter", 1, "not a flag");
    assert_false(world_process_logged(kit.coordinator, "hunter"));
}
