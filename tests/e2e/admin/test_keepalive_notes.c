/* test_keepalive_notes: what the setup script does with the variable keepalive, and what it and doctor say
 * about a server's keepalive. The tests build on each other. */
#include <cjson/cJSON.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { DONE };

#define DOCTOR WORLD_ARGS("doctor")
#define NOTE "note     keepalive                 "
#define FINE "ok       keepalive                 "

KIT(.mariadb = true, .no_reset = true);

static void assert_script(const char *user, const char *const *variables, const char *part)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o = world_psql(kit.world, world_server_conninfo(kit.bank[0], user, conninfo),
                                       "sql/setup-postgresql.sql", variables);

    if (o.code != 0 || (strstr(o.text, part) == NULL && strstr(o.error, part) == NULL))
        fail_msg("exit code %d: %s%s", o.code, o.text, o.error);
    world_output_release(&o);
}

static void assert_role_has(const char *role, const char *settings)
{
    char *text = world_sql_text(
        kit.bank[0],
        "SELECT string_agg(c, ' ' ORDER BY c) FROM pg_roles, unnest(rolconfig) c WHERE rolname = '%s'", role);

    assert_string_equal(text, settings);
    free(text);
}

static void set_server_keepalive(int idle_s)
{
    world_sql(kit.bank[0], "ALTER SYSTEM SET tcp_keepalives_idle = %d", idle_s);
    world_sql(kit.bank[0], "ALTER SYSTEM SET tcp_keepalives_interval = 1");
    world_sql(kit.bank[0], "ALTER SYSTEM SET tcp_keepalives_count = 3");
    world_sql(kit.bank[0], "SELECT pg_reload_conf()");
}

static int count_warnings(void)
{
    cJSON *answer = world_admin_json(kit.world, DOCTOR, NULL);
    int n = cJSON_GetObjectItem(answer, "warnings")->valueint;

    cJSON_Delete(answer);
    return n;
}

TEST(test_the_script_takes_its_default_back)
{
    assert_role_has(
        "assent_agent",
        "tcp_keepalives_count=3 tcp_keepalives_idle=2 tcp_keepalives_interval=1 tcp_user_timeout=5000");
    assert_script("postgres", WORLD_ARGS("keepalive=off"), "(1 row)");
    assert_role_has("assent_agent", "");
    world_server_end_sessions(kit.bank[0], "usename = 'assent_agent'");
}

TEST(test_a_slow_keepalive_is_a_note_and_no_warning)
{
    int warnings;

    set_server_keepalive(4);
    kit_await_admin(&kit, DOCTOR, DONE, FINE "frees a lost machine's rows after 7 s");
    warnings = count_warnings();
    set_server_keepalive(600);
    kit_await_admin(&kit, DOCTOR, DONE, NOTE "a lost machine's rows stay locked for 603 s");
    kit_assert_admin(&kit, DOCTOR, DONE, "→ check that the server has tcp_keepalives_idle = 2");
    assert_int_equal(count_warnings(), warnings);
}

TEST(test_values_of_the_kernel_are_unknown)
{
    if (world_is_mysql()) {
        kit_assert_admin(&kit, DOCTOR, DONE,
                         "→ check that the server's kernel has net.ipv4.tcp_keepalive_time");
    } else {
        world_sql(kit.bank[1], "SET GLOBAL tcp_keepalive_time = 3, GLOBAL tcp_keepalive_interval = 2, GLOBAL "
                               "tcp_keepalive_probes = 4");
        kit_assert_admin(&kit, DOCTOR, DONE, FINE "frees a lost machine's rows after 11 s");
        world_sql(kit.bank[1], "SET GLOBAL tcp_keepalive_probes = 0");
    }
    kit_assert_admin(&kit, DOCTOR, DONE, NOTE "unknown, because it depends on the server's kernel");
}

TEST(test_the_script_keeps_a_chosen_value_and_reports_the_server)
{
    world_sql(kit.bank[0], "ALTER ROLE assent_agent SET tcp_user_timeout = 9000");
    assert_script("postgres", WORLD_ARGS("applications=app"),
                  "after 603 s, unless it uses a pooler. Set tcp_keepalives_idle = 2");
    assert_role_has(
        "assent_agent",
        "tcp_keepalives_count=3 tcp_keepalives_idle=2 tcp_keepalives_interval=1 tcp_user_timeout=9000");
}

TEST(test_the_values_of_the_agents_role_do_not_count)
{
    const char *query =
        "SELECT current_setting('tcp_keepalives_' || n), n FROM unnest(ARRAY['idle', 'interval', 'count']) n";

    world_server_end_sessions(kit.bank[0], "usename = 'assent_agent'");
    kit_await_admin(&kit, DOCTOR, DONE, NOTE "unknown, because the agent has values of its own");
    kit_assert_admin(&kit, DOCTOR, DONE, query);
    assert_int_equal(world_sql_number(kit.bank[0], "%s", query), 600);
}

TEST(test_a_roles_name_stays_text)
{
    assert_script("postgres", WORLD_ARGS("agent=a'$$ %s\""), "Note: ");
    assert_role_has(
        "a''$$ %s\"",
        "tcp_keepalives_count=3 tcp_keepalives_idle=2 tcp_keepalives_interval=1 tcp_user_timeout=5000");
}

TEST(test_a_shared_role_gets_no_timeout)
{
    assert_script("postgres", WORLD_ARGS("agent=postgres"), "a role of its own");
    assert_role_has("postgres", "");
}

TEST(test_a_refusal_only_warns)
{
    world_sql(kit.bank[0], "CREATE ROLE foreign_agent LOGIN");
    assert_script("app", WORLD_ARGS("agent=foreign_agent"),
                  "WARNING:  keepalive=on has no effect on foreign_agent: permission denied");
    assert_role_has("foreign_agent", "");
}
