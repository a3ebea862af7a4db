/* test_rpc_secure: which peers libtx trusts, what it reports when a peer refuses it, and how quickly it
 * reconnects to a restarted coordinator. Uses real sockets. */
#include <sodium.h>

#include "libtx/client/requests/rpc.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"
#include "tests/unit/identity_tls.h"
#include "tests/unit/libtx/stepped_call_kit.h"

/* Two trusted coordinators, one that no keys file lists, and an agent before and after a change of its key. */
enum { FIRST, SECOND, FOREIGN, AGENT, AGENT_LATER, PARTIES };

static struct party {
    struct identity self;
    struct channel_security security;
    atomic_bool refuses;
} parties[PARTIES];

static struct security client;

static bool accept_client(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct party *p = ctx;

    return !atomic_load(&p->refuses) && key_equal(key, client.self.public_key);
}

FIXTURE(set_up)
{
    struct tx_error e;

    assert_true(sodium_init() >= 0);
    identity_generate(&client.self);
    assert_int_equal(tls_config_open(&client.tls, &(struct tls_settings){0}, &client.self, &e), TX_OK);
    for (int i = 0; i < PARTIES; i++) {
        struct key_entry entry = {.roles = i <= SECOND ? ROLE_COORDINATOR : ROLE_CLIENT, .name = "somebody"};

        identity_generate(&parties[i].self);
        parties[i].security = (struct channel_security){
            .tls = identity_tls(&parties[i].self), .accept = accept_client, .ctx = &parties[i]};
        atomic_store(&parties[i].refuses, false);
        memcpy(entry.key, parties[i].self.public_key, KEY_SIZE);
        if (i != FOREIGN)
            assert_int_equal(keyring_add(&client.ring, &entry, &e), TX_OK);
    }
}

FIXTURE(tear_down)
{
    security_release(&client);
    stopped_clock_end(state);
}

static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    if (in->type == WIRE_EXEC)
        *out = (struct wire_message){.type = WIRE_ROWS};
    else
        fake_answer_well(in, out);
    (void)k;
    return 1;
}

static struct fake_coordinator *start(int party)
{
    return fake_start_secure(&parties[party].security, answer);
}

static struct wire_message request_for(const struct rpc_server *agent)
{
    struct wire_message m = {.type = WIRE_OUTCOME}, x = {.type = WIRE_EXEC};

    m.outcome.id = (struct txid){FAKE_GROUP, FAKE_SESSION, 2, 1};
    x.exec = (struct wire_exec){
        .id = m.outcome.id, .branch = 1, .number = 1, .timeout_ms = 1000, .resource = "bank", .statement = "x"};
    return agent != NULL ? x : m;
}

static int ask(struct rpcs *cs, struct rpc_server *agent, struct tx_error *e)
{
    struct wire_message m = request_for(agent);
    const struct wire_message *reply;
    struct rpc rpc;
    int rc = rpc_sync(&rpc, cs, &m, agent, clock_now_ms() + (uint64_t)countdown_patience(STEPPED_PATIENCE_MS),
                      &reply, e);

    rpc_end(&rpc);
    return rc;
}

/* Starts a request under the stopped clock, and runs it until the client has seen a handshake fail. */
static void ask_until_refused(struct rpc *rpc, struct rpcs *cs, struct rpc_server *agent)
{
    struct wire_message m = request_for(agent);
    const struct rpc_server *p = agent != NULL ? agent : cs->leader;

    stepped_start(rpc, cs, &m, agent);
    while (!stepped_turn(rpc) && p->refused_ms == 0)
        ;
}

/* Sends one request from a new client. */
static int ask_once(const char *coordinators, struct tx_error *e)
{
    struct rpcs *cs;
    int rc;

    assert_int_equal(rpcs_new(&cs, coordinators, &client, e), TX_OK);
    rc = ask(cs, NULL, e);
    rpcs_free(cs);
    return rc;
}

/* Moves the clock first, because the client does not replace a connection that has just opened. */
static void restart_with_key(struct fake_coordinator *k, int party)
{
    stopped_clock_move(200);
    fake_silence(k);
    k->security = &parties[party].security;
    fake_listen(k);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(the_first_call_goes_as_soon_as_the_line_is_there)
{
    struct fake_coordinator *k = start(FIRST);
    struct tx_error e;

    stepped_stop_clock();
    for (int i = 0; i < 5; i++)
        assert_int_equal(ask_once(k->address, &e), TX_OK);
    fake_stop(k);
}

/* Checks that a new client reports the refusal without waiting for any timer. */
static void denied(const char *address, const struct security *as, const char *why)
{
    struct rpcs *cs;
    struct rpc rpc;
    struct tx_error e;

    stepped_stop_clock();
    assert_int_equal(rpcs_new(&cs, address, as, &e), TX_OK);
    ask_until_refused(&rpc, cs, NULL);
    assert_int_equal(stepped_finish(&rpc, &e), TX_EDENIED);
    if (strstr(e.msg, why) == NULL)
        fail_msg("\"%s\"", e.msg);
    rpcs_free(cs);
}

TEST(says_at_once_why_nobody_helps)
{
    const struct security insecure = {.insecure = true};
    struct fake_coordinator *k = start(FIRST), *foreign = start(FOREIGN), *clear = fake_start(answer);

    atomic_store(&parties[FIRST].refuses, true);
    denied(k->address, &client, "an operator can add it: txadmin key add");
    denied(foreign->address, &client, "is not in the keys file");
    denied(clear->address, &client, "it sends clear text");
    denied(foreign->address, &insecure, "it requires encryption");
    fake_stop(k);
    fake_stop(foreign);
    fake_stop(clear);
}

static const char *named_leader;

static int redirect(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    *out = (struct wire_message){.type = WIRE_ERROR,
                                 .error = {.code = TX_ENOTLEADER, .text = "", .leader = named_leader}};
    return 1;
}

TEST(an_unknown_key_of_the_leader_is_not_blamed_on_the_firewall)
{
    struct fake_coordinator *leader = start(FOREIGN), *follower;
    struct wire_message m = request_for(NULL);
    uint64_t deadline_ms = clock_now_ms() + (uint64_t)stepped_patience_ms();
    const struct wire_message *reply;
    struct tx_error e;
    struct rpcs *cs;
    struct rpc rpc;

    named_leader = leader->address;
    follower = fake_start_secure(&parties[FIRST].security, redirect);
    assert_int_equal(rpcs_new(&cs, follower->address, &client, &e), TX_OK);
    do {
        assert_int_not_equal(rpc_sync(&rpc, cs, &m, NULL, clock_now_ms() + 100, &reply, &e), TX_OK);
        rpc_end(&rpc);
    } while (strstr(e.msg, "is not in the keys file") == NULL && clock_now_ms() < deadline_ms);
    if (strstr(e.msg, "is not in the keys file") == NULL || strstr(e.msg, "firewall") != NULL)
        fail_msg("\"%s\"", e.msg);
    rpcs_free(cs);
    fake_stop(follower);
    fake_stop(leader);
}

/* An agent or another client may be listening at a coordinator's former address. */
TEST(a_key_of_another_role_is_no_coordinator)
{
    struct fake_coordinator *k = start(AGENT);

    denied(k->address, &client, "lacks the required role");
    fake_stop(k);
}

TEST(one_who_serves_is_enough)
{
    struct fake_coordinator *k = start(FIRST), *refusing = start(SECOND), *foreign = start(FOREIGN);
    char list[512];
    struct tx_error e;

    atomic_store(&parties[SECOND].refuses, true);
    snprintf(list, sizeof list, "%s,%s,%s", refusing->address, foreign->address, k->address);
    assert_int_equal(ask_once(list, &e), TX_OK);
    fake_stop(k);
    fake_stop(refusing);
    fake_stop(foreign);
}

TEST(a_restarted_coordinator_costs_next_to_nothing)
{
    struct fake_coordinator *k = start(FIRST);
    struct rpcs *cs;
    struct tx_error e;

    stepped_stop_clock();
    assert_int_equal(rpcs_new(&cs, k->address, &client, &e), TX_OK);
    assert_int_equal(ask(cs, NULL, &e), TX_OK);
    for (int i = 0; i < 5; i++) {
        restart_with_key(k, FIRST);
        assert_int_equal(ask(cs, NULL, &e), TX_OK);
    }
    rpcs_free(cs);
    fake_stop(k);
}

/* A coordinator that has just started may not know all of the group's keys yet. So a client that was accepted
 * before retries for a while before it reports a refusal. */
TEST(a_caller_accepted_before_doubts_a_refusal)
{
    struct fake_coordinator *k = start(FIRST);
    struct rpcs *cs;
    struct rpc rpc;
    struct tx_error e;

    stepped_stop_clock();
    assert_int_equal(rpcs_new(&cs, k->address, &client, &e), TX_OK);
    assert_int_equal(ask(cs, NULL, &e), TX_OK);
    atomic_store(&parties[FIRST].refuses, true);
    restart_with_key(k, FIRST);
    ask_until_refused(&rpc, cs, NULL);
    stopped_clock_move(2000);
    assert_false(rpc_step(&rpc));
    stopped_clock_move(1800);
    assert_int_equal(stepped_finish(&rpc, &e), TX_EDENIED);
    ask_until_refused(&rpc, cs, NULL); /* the next call gives up sooner */
    stopped_clock_move(1500);
    assert_int_equal(stepped_finish(&rpc, &e), TX_EDENIED);
    atomic_store(&parties[FIRST].refuses, false);
    stopped_clock_move(1000);
    assert_int_equal(ask(cs, NULL, &e), TX_OK);
    rpcs_free(cs);
    fake_stop(k);
}

/* The coordinator keys that answer_with_keys() sends. */
static const uint8_t *relayed;

static int answer_with_keys(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    if (in->type != WIRE_HEARTBEAT)
        return answer(k, in, out);
    *out = (struct wire_message){.type = WIRE_HEARTBEAT_OK};
    out->heartbeat_ok.nodes.n_keys = 2;
    out->heartbeat_ok.nodes.keys = relayed;
    return 1;
}

/* SECOND rejects heartbeats, so they reach FIRST however late it connects. */
static int leave_beats(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    return in->type == WIRE_HEARTBEAT ? fake_error(out, TX_ENOTLEADER, NULL) : answer(k, in, out);
}

static void beat(struct rpcs *cs)
{
    struct wire_message m = {.type = WIRE_HEARTBEAT, .heartbeat.session = FAKE_SESSION};
    const struct wire_message *reply;
    struct rpc rpc;
    struct tx_error e;

    assert_int_equal(rpc_sync(&rpc, cs, &m, NULL, clock_now_ms() + 5000, &reply, &e), TX_OK);
    rpc_end(&rpc);
}

/* FIRST sends its own key and FOREIGN's. SECOND is in the client's keys file, but has been revoked. */
TEST(trusts_the_keys_that_the_group_sends)
{
    struct fake_coordinator *k = fake_start_secure(&parties[FIRST].security, answer_with_keys),
                            *second = fake_start_secure(&parties[SECOND].security, leave_beats),
                            *foreign = start(FOREIGN);
    uint8_t keys[2 * KEY_SIZE];
    char list[512];
    struct rpcs *cs;
    struct tx_error e;

    memcpy(keys, parties[FIRST].self.public_key, KEY_SIZE);
    memcpy(keys + KEY_SIZE, parties[FOREIGN].self.public_key, KEY_SIZE);
    relayed = keys;
    snprintf(list, sizeof list, "%s,%s,%s", k->address, second->address, foreign->address);
    assert_int_equal(rpcs_new(&cs, list, &client, &e), TX_OK);
    for (int i = 0; i < 6; i++)
        assert_int_equal(ask(cs, NULL, &e), TX_OK);
    assert_int_equal(foreign->asked[WIRE_OUTCOME], 0);
    beat(cs);
    usleep(1000000); /* FOREIGN has been refused before, and is tried again */
    second->asked[WIRE_OUTCOME] = 0;
    for (int i = 0; i < 12 || (i < 200 && foreign->asked[WIRE_OUTCOME] == 0); i++) {
        assert_int_equal(ask(cs, NULL, &e), TX_OK);
        usleep(20000);
    }
    assert_int_equal(second->asked[WIRE_OUTCOME], 0);
    assert_int_not_equal(foreign->asked[WIRE_OUTCOME], 0);
    rpcs_free(cs);
    fake_stop(k);
    fake_stop(second);
    fake_stop(foreign);
}

/* The client trusts only the key that the coordinator last named for the agent. */
TEST(an_agent_is_trusted_by_its_key)
{
    struct fake_coordinator *k = start(AGENT), *coordinator = start(FIRST);
    struct rpc rpc;
    struct rpc_server *agent, *again;
    struct rpcs *cs;
    struct tx_error e;

    stepped_stop_clock();
    assert_int_equal(rpcs_new(&cs, coordinator->address, &client, &e), TX_OK);
    assert_int_equal(ask(cs, NULL, &e), TX_OK);
    assert_int_equal(rpcs_agent(cs, k->address, NULL, &agent, &e), TX_EDENIED);
    assert_int_equal(rpcs_agent(cs, k->address, parties[AGENT].self.public_key, &agent, &e), TX_OK);
    assert_int_equal(ask(cs, agent, &e), TX_OK);
    restart_with_key(k, AGENT_LATER);
    ask_until_refused(&rpc, cs, agent);
    stopped_clock_move(500); /* too short for a second handshake */
    assert_int_equal(stepped_finish(&rpc, &e), TX_EDENIED);
    assert_int_equal(rpcs_agent(cs, k->address, parties[AGENT_LATER].self.public_key, &again, &e), TX_OK);
    assert_ptr_equal(again, agent);
    assert_int_equal(ask(cs, agent, &e), TX_OK);
    rpcs_free(cs);
    fake_stop(coordinator);
    fake_stop(k);
}
