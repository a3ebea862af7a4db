/* test_doctor_fleet: `txadmin doctor` with many databases, on a server that has no room for a second login to
 * each. */
#include "libtx/shared/util/json.h"
#include "tests/lib/kits/keys_kit.h"
#include "tests/lib/world/fleet.h"

enum { DATABASES = 24, FREE_SLOTS = 20 };

static struct fleet fleet = {
    .n_databases = DATABASES, .n_servers = 1, .max_connections = DATABASES + FREE_SLOTS};

FIXTURE(open_fleet)
{
    open_world("doctor_fleet");
    fleet.world = world;
    fleet_open(&fleet);
    fleet_start_agents(&fleet, "scan_interval = 10s");
}

FIXTURE(close_fleet)
{
    assert_true(world_free(world, test_has_failed()));
}

SUITE(.set_up = open_fleet, .tear_down = close_fleet);

/* Makes each login hold its slot for this long, so that a burst overlaps on any machine. */
static void delay_logins(int seconds)
{
    world_sql(fleet.servers[0], "ALTER SYSTEM SET post_auth_delay = %d", seconds);
    world_sql(fleet.servers[0], "SELECT pg_reload_conf()");
}

TEST(test_only_a_real_refusal_of_a_login_is_an_error)
{
    cJSON *answer;

    delay_logins(1);
    answer = world_admin_json(world, WORLD_ARGS("doctor"), NULL);
    assert_false(world_server_logged(fleet.servers[0], "too many clients"));
    assert_int_equal(json_member(answer, "errors")->valueint, 0);
    assert_int_equal(cJSON_GetArraySize(json_member(answer, "subjects")), 1 + DATABASES);
    assert_null(json_member(answer, "next"));
    cJSON_Delete(answer);
    delay_logins(0);
    world_sql(fleet.servers[0], "ALTER DATABASE tenant_023 ALLOW_CONNECTIONS false");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS,
                 "\nall 24 resources\n  ok       agent |\ntenant_023\n  error    login |\n1 error, ");
}
