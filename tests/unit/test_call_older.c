/* test_call_older: a coordinator of the previous release stalls, and then refuses every copy of a request that
 * was too new for it. The test's own thread plays the coordinator. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "libtx/calls/call.h"
#include "tests/unit/coordinator_kit.h"
#include "tests/unit/countdown.h"

enum { PATIENCE_MS = 20000 };

static struct {
    struct kit *coordinator; /* stalled */
    struct calls *client;
    struct waiter *waiter;
    struct call calls[2];
    uint64_t deadline_ms;
} x;

static int set_up(void **state)
{
    (void)state;
    x.coordinator = kit_start(NULL);
    kit_stall(x.coordinator);
    assert_int_equal(calls_new(&x.client, x.coordinator->address, NULL, NULL), TX_OK);
    x.waiter = calls_waiter_take(x.client);
    assert_non_null(x.waiter);
    x.deadline_ms = call_now_ms() + (uint64_t)countdown_patience(PATIENCE_MS);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    call_end(&x.calls[0]);
    call_end(&x.calls[1]);
    calls_waiter_give(x.client, x.waiter);
    calls_free(x.client);
    kit_stop(x.coordinator);
    return 0;
}

static void ask(unsigned i)
{
    const struct wire_message m = {.type = WIRE_OUTCOME, .outcome.id = {KIT_GROUP, KIT_SESSION, i + 1, 1}};

    assert_int_equal(
        call_start(&x.calls[i], x.client, x.waiter, &m, NULL, WIRE_OUTCOME_IS, x.deadline_ms, NULL), TX_OK);
}

static bool is_copy(const struct channel_message *m, unsigned i, uint8_t version)
{
    struct wire_message in;

    assert_int_equal(wire_decode(&in, m->data, m->len, &x.coordinator->scratch, NULL), TX_OK);
    return in.outcome.id.sequence == i + 1 && wire_version_of(m->data, m->len) == version;
}

/* Drives call i until a copy of it arrives in this version, and returns where to answer. Drops other requests.
 */
static struct reply_to await_copy(unsigned i, uint8_t version)
{
    struct channel_message m;

    for (bool found = false; !found;) {
        assert_false(call_step(&x.calls[i]));
        calls_wait(x.client, x.waiter, NULL, 0, call_now_ms() + 1);
        if (channel_receive(&x.coordinator->channel, &m) == 1) {
            found = is_copy(&m, i, version);
            channel_release(&m);
        }
    }
    return m.origin;
}

static void answer(const struct reply_to *to, const struct wire_message *m)
{
    struct buf out;

    buf_init(&out);
    assert_int_equal(wire_encode_in(WIRE_OLDEST, m, &out), TX_OK);
    assert_int_equal(channel_reply(&x.coordinator->channel, to, out.data, out.len), TX_OK);
    buf_release(&out);
}

static void refuse(const struct reply_to *to)
{
    answer(to, &(struct wire_message){.type = WIRE_ERROR, .error = {.code = TX_EPROTO, .text = "refused"}});
}

static int await_result(unsigned i)
{
    const struct wire_message *reply;

    while (!call_step(&x.calls[i]))
        calls_wait(x.client, x.waiter, NULL, 0, call_due_ms(&x.calls[i]));
    return call_result(&x.calls[i], &reply, NULL);
}

static void test_a_second_refusal_is_ignored(void **state)
{
    struct reply_to first, second, older;

    (void)state;
    ask(0);
    first = await_copy(0, WIRE_VERSION);
    second = await_copy(0, WIRE_VERSION);
    refuse(&first);
    older = await_copy(0, WIRE_OLDEST);
    refuse(&second);
    answer(&older, &(struct wire_message){.type = WIRE_OUTCOME_IS});
    assert_int_equal(await_result(0), TX_OK);
}

/* Call 1 learns the version from the refusal of call 0, and is resent before its own refusal arrives. */
static void test_a_refusal_after_the_resend_is_ignored(void **state)
{
    struct reply_to first, second, older;

    (void)state;
    ask(0);
    first = await_copy(0, WIRE_VERSION);
    ask(1);
    second = await_copy(1, WIRE_VERSION);
    refuse(&first);
    older = await_copy(1, WIRE_OLDEST);
    refuse(&second);
    answer(&older, &(struct wire_message){.type = WIRE_OUTCOME_IS});
    assert_int_equal(await_result(1), TX_OK);
}

static void test_a_refusal_of_the_older_request_is_final(void **state)
{
    struct reply_to to;

    (void)state;
    ask(0);
    to = await_copy(0, WIRE_VERSION);
    refuse(&to);
    to = await_copy(0, WIRE_OLDEST);
    refuse(&to);
    assert_int_equal(await_result(0), TX_EPROTO);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_second_refusal_is_ignored),
        TEST(test_a_refusal_after_the_resend_is_ignored),
        TEST(test_a_refusal_of_the_older_request_is_final),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
