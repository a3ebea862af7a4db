/* test_form_restart: a node that has restarted since txadmin node form checked it creates no group. */
#include "tests/lib/kits/keys_kit.h"

static struct line line; /* too large for the stack */

static const char *ask(const char *json)
{
    assert_non_null(
        line_ask(&line, &(struct wire_message){.type = WIRE_ADMIN, .admin = {json}}, KIT_SETTLE_MS));
    return line.answer.admin.json;
}

TEST(test_a_stale_request_creates_no_group)
{
    world = world_new(&(struct world_options){.name = "form_restart", .fail = kit_fail});
    coordinator = world_node_new(world, 1, true, NULL);
    world_process_start(coordinator, NULL);
    world_process_await(coordinator, "event=waiting", KIT_SETTLE_MS);
    assert_true(line_open(&line, "operator"));
    assert_non_null(strstr(ask("{\"verb\": \"node_init\", \"min_uptime_ms\": 3600000}"), "has restarted"));
    assert_non_null(strstr(ask("{\"verb\": \"status\"}"), "\"group\":\"0000000000000000\""));
    assert_non_null(strstr(ask("{\"verb\": \"node_init\", \"min_uptime_ms\": 0}"), "\"ok\":true"));
    line_close(&line);
}
