/* test_rpc_older: a coordinator of the previous release stalls, and then refuses every copy of a request that
 * was too new for it. The test's own thread plays the coordinator. */
#include "libtx/client/requests/rpc_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"
#include "tests/unit/fake_coordinator.h"

enum { PATIENCE_MS = 20000 };

static struct {
    struct fake_coordinator *older, *newer; /* stalled; the client knows the newer one only in some tests */
    struct rpcs *client;
    struct waiter *waiter;
    struct rpc rpcs[2];
    uint64_t deadline_ms;
} x;

static void open_client(bool knows_both)
{
    char list[2 * sizeof x.older->address];

    snprintf(list, sizeof list, "%s%s%s", x.older->address, knows_both ? "," : "",
             knows_both ? x.newer->address : "");
    assert_int_equal(rpcs_new(&x.client, list, NULL, NULL), TX_OK);
    x.waiter = rpcs_waiter_take(x.client);
    assert_non_null(x.waiter);
    x.deadline_ms = clock_now_ms() + (uint64_t)countdown_patience(PATIENCE_MS);
}

FIXTURE(set_up)
{
    memset(&x, 0, sizeof x);
    x.older = fake_start(NULL);
    x.newer = fake_start(NULL);
    fake_stall(x.older);
    fake_stall(x.newer);
}

FIXTURE(tear_down)
{
    rpc_end(&x.rpcs[0]);
    rpc_end(&x.rpcs[1]);
    if (x.client != NULL)
        rpcs_waiter_give(x.client, x.waiter);
    rpcs_free(x.client);
    fake_stop(x.older);
    fake_stop(x.newer);
}

static void ask(unsigned i)
{
    const struct wire_message m = {.type = WIRE_PAUSE, .pause.token = i + 1};

    assert_int_equal(rpc_start(&x.rpcs[i], x.client, x.waiter, &m, NULL, x.deadline_ms, NULL), TX_OK);
}

static bool is_copy(const struct channel_message *m, unsigned i, uint8_t version)
{
    struct wire_message in;

    assert_int_equal(wire_decode(&in, m->data, m->len, &x.older->scratch, NULL), TX_OK);
    return in.pause.token == i + 1 && wire_version_of(m->data, m->len) == version;
}

/* Drives call i until a copy of it arrives in this version, and returns where to answer. Drops other requests.
 */
static struct reply_to await_copy(struct fake_coordinator *k, unsigned i, uint8_t version)
{
    struct channel_message m;

    for (bool found = false; !found;) {
        assert_false(rpc_step(&x.rpcs[i]));
        rpcs_wait(x.client, x.waiter, NULL, 0, clock_now_ms() + 1);
        if (channel_receive(&k->channel, &m) == 1) {
            found = is_copy(&m, i, version);
            channel_release(&m);
        }
    }
    return m.origin;
}

static void answer(struct fake_coordinator *k, const struct reply_to *to, const struct wire_message *m)
{
    struct buf out;

    buf_init(&out);
    assert_int_equal(wire_encode_in(k == x.older ? WIRE_OLDEST : WIRE_VERSION, m, &out), TX_OK);
    assert_int_equal(channel_reply(&k->channel, to, out.data, out.len), TX_OK);
    buf_release(&out);
}

static void refuse(const struct reply_to *to)
{
    answer(x.older, to,
           &(struct wire_message){.type = WIRE_ERROR, .error = {.code = TX_EPROTO, .text = "refused"}});
}

/* Does not step the call while it waits, so that no resend replaces the copy that was answered. */
static int await_result(unsigned i)
{
    const struct wire_message *reply;

    while (x.rpcs[i].state != RPC_DONE && clock_now_ms() < x.deadline_ms)
        rpcs_wait(x.client, x.waiter, NULL, 0, x.deadline_ms);
    assert_true(rpc_step(&x.rpcs[i]));
    return rpc_result(&x.rpcs[i], &reply, NULL);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_second_refusal_is_ignored)
{
    struct reply_to first, second, older;

    open_client(false);
    ask(0);
    first = await_copy(x.older, 0, WIRE_VERSION);
    second = await_copy(x.older, 0, WIRE_VERSION);
    refuse(&first);
    older = await_copy(x.older, 0, WIRE_OLDEST);
    refuse(&second);
    answer(x.older, &older, &(struct wire_message){.type = WIRE_PAUSED});
    assert_int_equal(await_result(0), TX_OK);
}

/* Call 1 learns the version from the refusal of call 0, and is resent before its own refusal arrives. */
TEST(test_a_refusal_after_the_resend_is_ignored)
{
    struct reply_to first, second, older;

    open_client(false);
    ask(0);
    first = await_copy(x.older, 0, WIRE_VERSION);
    ask(1);
    second = await_copy(x.older, 1, WIRE_VERSION);
    refuse(&first);
    older = await_copy(x.older, 1, WIRE_OLDEST);
    refuse(&second);
    answer(x.older, &older, &(struct wire_message){.type = WIRE_PAUSED});
    assert_int_equal(await_result(1), TX_OK);
}

TEST(test_a_refusal_of_the_older_request_is_final)
{
    struct reply_to to;

    open_client(false);
    ask(0);
    to = await_copy(x.older, 0, WIRE_VERSION);
    refuse(&to);
    to = await_copy(x.older, 0, WIRE_OLDEST);
    refuse(&to);
    assert_int_equal(await_result(0), TX_EPROTO);
}

/* The call has moved on to the newer coordinator when the older one refuses it. */
TEST(test_a_refusal_from_elsewhere_keeps_the_answer)
{
    struct reply_to older, newer;

    open_client(true);
    ask(0);
    older = await_copy(x.older, 0, WIRE_VERSION);
    do {
        newer = await_copy(x.newer, 0, WIRE_VERSION);
    } while (x.rpcs[0].at != x.client->servers[1]);
    refuse(&older);
    while (x.client->servers[0]->known.version == 0 && clock_now_ms() < x.deadline_ms)
        rpcs_wait(x.client, x.waiter, NULL, 0, clock_now_ms() + 1);
    answer(x.newer, &newer, &(struct wire_message){.type = WIRE_PAUSED});
    assert_int_equal(await_result(0), TX_OK);
}
