/* test_versions: a program of another release is refused at once, and both ends say which one to upgrade. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/keys_kit.h"
#include "tests/unit/fake_coordinator.h"

/* What a coordinator of 0.12.0 answers to this version. */
#define REFUSAL_OF_0_12                                                                                   \
    "a message of protocol version 14, and the program that got it speaks versions 7 to 13: upgrade the " \
    "program that got it first"

static const struct wire_message locate = {.type = WIRE_LOCATE, .locate = {.resource = "bank_a"}};
static struct line line; /* too large for the stack */

KIT(.no_reset = true);

static void assert_refused(uint8_t version, const char *remedy)
{
    const struct wire_message *m = line_ask_in(&line, version, &locate, LINE_MS);

    assert_non_null(m);
    assert_int_equal(m->type, WIRE_ERROR);
    assert_int_equal(m->error.code, TX_EPROTO);
    assert_non_null(strstr(m->error.text, remedy));
    assert_int_equal(((const uint8_t *)line.in.data)[1], version); /* an older program reads no other */
}

static void assert_server_refuses(struct world_process *server, const char *address)
{
    world = kit.world;
    assert_true(line_open_at(&line, "client", address));
    assert_refused(WIRE_VERSION - 1, "upgrade the caller");
    assert_refused(7, "upgrade the caller");
    assert_refused(WIRE_VERSION + 1, "upgrade the server");
    line_close(&line);
    world_process_await(server, "event=version name=client", KIT_SETTLE_MS);
    assert_true(world_process_logged(server, "runs Assent " TX_VERSION ", and its caller an older release"));
}

TEST(test_a_coordinator_refuses_another_version)
{
    assert_server_refuses(kit.coordinator, world_coordinators(kit.world));
}

TEST(test_an_agent_refuses_another_version)
{
    char address[ADDRESS_LIMIT + 1];

    world = kit.world;
    assert_true(line_open(&line, "client"));
    snprintf(address, sizeof address, "%s", line_ask(&line, &locate, LINE_MS)->located.agents->address);
    line_close(&line);
    assert_server_refuses(kit.agent[0], address);
}

static int refuse_as_older(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)in;
    k->version = WIRE_VERSION - 1;
    *out = (struct wire_message){WIRE_ERROR, .error = {.code = TX_EPROTO, .text = REFUSAL_OF_0_12}};
    return 1;
}

TEST(test_callers_show_the_refusal_of_an_older_coordinator)
{
    const struct channel_security security = {.tls = world_security(kit.world, "node_1")->tls,
                                              .accept = trusts_all};
    struct fake_coordinator *k = fake_start_secure(&security, refuse_as_older);
    const struct tx_client_options options = {.coordinators = k->address};
    struct world_process *agent;
    tx_client *client;
    struct tx_error e;

    assert_int_equal(tx_client_open(&client, &options, &e), TX_EPROTO);
    assert_non_null(strstr(e.msg, k->address));
    assert_non_null(strstr(e.msg, REFUSAL_OF_0_12));
    kit_assert_admin(&kit, WORLD_ARGS("--coordinators", k->address, "status"), 1, REFUSAL_OF_0_12);
    agent = world_agent_new(kit.world, "agent_2", kit.bank, 1,
                            WORLD_ARGS("--coordinators", k->address, "--listen", "none"));
    world_process_start(agent, NULL);
    world_process_await(agent, REFUSAL_OF_0_12, KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(agent), 0);
    fake_stop(k);
}
