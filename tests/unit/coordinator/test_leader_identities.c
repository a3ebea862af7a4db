/* test_leader_identities: how the leader learns which database is behind a resource. It asks the agent once for
 * all clients, and again when the answer may have changed. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

#include "libtx/shared/db/identity.h"

static uint32_t ask_identity(struct leader_kit *k, const char *resource)
{
    const struct wire_message m = {.type = WIRE_IDENTIFY, .locate = {.resource = resource}};
    uint32_t number = kit_ask(k, &m);

    kit_turn(k);
    return number;
}

/* A NULL `identity` expects the answer that the identity is unknown. */
static void expect_identity(struct leader_kit *k, uint32_t number, const char *identity)
{
    struct wire_message m;

    assert_true(kit_answer(k, number, &m));
    assert_int_equal(m.type, WIRE_IDENTITY);
    if (identity == NULL)
        assert_null(m.identity.identity);
    else
        assert_string_equal(m.identity.identity, identity);
}

/* Checks that `pull` was answered with an inspection, and replies with `json`. Returns the agent's next PULL.
 */
static uint32_t agent_replies(struct leader_kit *k, uint32_t pull, const char *json)
{
    const struct wire_task *w = kit_work(k, pull, TASK_INSPECT, 0);
    struct wire_report r = {.kind = REPORT_ANSWER, .resource = "bank_a", .text = json};

    assert_non_null(w);
    assert_string_equal(w->text, "{\"identify\":\"bank_a\"}");
    r.id = w->id;
    return kit_pull(k, &r, 1);
}

TEST(test_asked_once)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0), first = ask_identity(k, "bank_a"), second = ask_identity(k, "bank_a");

    kit_expect_silence(k, first);
    (void)agent_replies(k, pull, "{\"identity\":\"7/1 bank\"}");
    expect_identity(k, first, "7/1 bank");
    expect_identity(k, second, "7/1 bank");
    expect_identity(k, ask_identity(k, "bank_a"), "7/1 bank"); /* answered from the cache */
    kit_free(k);
}

TEST(test_not_known)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t pull = kit_pull(k, NULL, 0), asked;

    expect_identity(k, ask_identity(k, "nobody's"), NULL);
    asked = ask_identity(k, "bank_a");
    (void)agent_replies(k, pull, "{\"error\":\"the agent does not understand the question\"}");
    expect_identity(k, asked, NULL);
    asked = ask_identity(k, "bank_a"); /* this time the agent does not answer */
    kit_pass(k, 1200);
    expect_identity(k, asked, NULL);
    kit_free(k);
}

/* After an outage, the agent may reconnect to a different database. */
TEST(test_asked_again_after_an_outage)
{
    struct leader_kit *k = kit_new(NULL);
    struct wire_resource r = {.name = "bank_a", .kind = "postgresql", .up = 0};
    struct wire_message m = {.type = WIRE_PULL};
    uint32_t pull = kit_pull(k, NULL, 0), asked = ask_identity(k, "bank_a");

    (void)agent_replies(k, pull, "{\"identity\":\"7/1 bank\"}");
    expect_identity(k, asked, "7/1 bank");
    for (unsigned up = 0; up < 2; up++) {
        r.up = (uint8_t)up;
        m.pull = (struct wire_pull){.instance = 1,
                                    .number = ++k->pulled,
                                    .name = "agent-a",
                                    .address = "tcp://127.0.0.1:7501",
                                    .n_resources = 1,
                                    .resources = &r};
        pull = kit_ask(k, &m);
    }
    asked = ask_identity(k, "bank_a");
    (void)agent_replies(k, pull, "{\"identity\":\"8/1 other\"}");
    expect_identity(k, asked, "8/1 other");
    kit_free(k);
}

TEST(test_text)
{
    char a[PG_IDENTITY_SIZE], b[PG_IDENTITY_SIZE];

    identity_format_pg("739", "16384", "my bank", a);
    identity_format_pg("739", "16384", "bank, renamed", b);
    assert_true(identity_same(a, b));
    assert_string_equal(identity_name(a), "my bank");
    identity_format_pg("739", "163840", "my bank", b);
    assert_false(identity_same(a, b));
    assert_string_equal(identity_name("no-name"), "no-name");
}
