/* test_call_many: concurrent requests for decisions are batched into one message. Uses real sockets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "libtx/client/rpc.h"
#include "tests/unit/coordinator_kit.h"

static int mute(struct kit *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    (void)out;
    return 0;
}

static struct wire_message decision(uint64_t sequence)
{
    static const struct branch_ref direct = {1, BRANCH_DIRECT, "a", NULL, NULL, NULL};
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide.id = (struct txid){KIT_GROUP, KIT_SESSION, sequence, 1};
    m.decide.verdict = (uint8_t)(sequence % 2 == 0 ? VERDICT_COMMIT : VERDICT_ABORT);
    m.decide.n_branches = 1;
    m.decide.branches = &direct;
    return m;
}

/* Starts n requests. Waits until the first has reached the coordinator before it starts the others. */
static void start_decisions(struct call *calls, size_t n, struct kit *k, struct calls *cs, struct waiter *w)
{
    uint64_t until = call_now_ms() + 5000;
    struct tx_error e;

    for (uint64_t i = 0; i < n; i++) {
        struct wire_message m = decision(i);

        assert_int_equal(call_start(&calls[i], cs, w, &m, NULL, WIRE_DECIDED, call_now_ms() + 10000, &e), 0);
        while (i == 0 && k->messages == 0 && call_now_ms() < until) {
            calls_wait(cs, w, NULL, 0, call_now_ms() + 5); /* lets the connection come up */
            (void)call_step(&calls[0]);
        }
    }
}

/* Waits for all calls, and checks that each got the answer to its own request. */
static void end_decisions(struct call *calls, size_t n, struct calls *cs, struct waiter *w)
{
    const struct wire_message *reply;
    size_t done = 0;

    while (done < n) {
        calls_wait(cs, w, NULL, 0, call_now_ms() + 20);
        done = 0;
        for (size_t i = 0; i < n; i++)
            done += call_step(&calls[i]);
    }
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(call_result(&calls[i], &reply, NULL), TX_OK);
        assert_int_equal(reply->decided.verdict, i % 2 == 0 ? VERDICT_COMMIT : VERDICT_ABORT);
        call_end(&calls[i]);
    }
}

enum { TOGETHER = 40 };

/* While the first request is in flight, the others accumulate and then go in one message. */
static void decisions_go_together(void **state)
{
    static struct call calls[TOGETHER];
    struct kit *k = kit_start(mute);
    struct waiter *w;
    struct calls *cs;
    struct tx_error e;

    (void)state;
    assert_int_equal(calls_new(&cs, k->address, NULL, &e), TX_OK);
    w = calls_waiter_take(cs);
    start_decisions(calls, TOGETHER, k, cs, w);
    pthread_mutex_lock(&k->mutex);
    assert_in_range(k->messages, 1, 3); /* only the first request, possibly resent */
    k->answer = NULL;
    pthread_mutex_unlock(&k->mutex);
    end_decisions(calls, TOGETHER, cs, w);
    assert_in_range(k->asked[WIRE_DECIDE], TOGETHER, TOGETHER + 4);
    assert_in_range(k->messages, 2, 6);
    calls_waiter_give(cs, w);
    calls_free(cs);
    kit_stop(k);
}

static int loses_the_first(struct kit *k, const struct wire_message *in, struct wire_message *out)
{
    return k->asked[WIRE_DECIDE] > 1 ? kit_answer_well(in, out) : 0;
}

/* An unanswered request delays the others for a few milliseconds only, not until it is resent. */
static void a_lost_decision_holds_up_no_other(void **state)
{
    static struct call calls[4];
    struct kit *k = kit_start(loses_the_first);
    const struct wire_message *reply;
    struct waiter *w;
    struct calls *cs;
    struct tx_error e;

    (void)state;
    assert_int_equal(calls_new(&cs, k->address, NULL, &e), TX_OK);
    w = calls_waiter_take(cs);
    start_decisions(calls, 4, k, cs, w);
    while (!call_step(&calls[3]))
        calls_wait(cs, w, NULL, 0, call_due_ms(&calls[3]));
    assert_int_equal(call_result(&calls[3], &reply, &e), TX_OK); /* although nobody has resent the first */
    end_decisions(calls, 4, cs, w);
    calls_waiter_give(cs, w);
    calls_free(cs);
    kit_stop(k);
}

/* A call that is ended while it waits for its batch is never sent. */
static void gathered_calls_can_be_ended(void **state)
{
    static struct call calls[4];
    struct kit *k = kit_start(mute);
    struct waiter *w;
    struct calls *cs;
    struct tx_error e;

    (void)state;
    assert_int_equal(calls_new(&cs, k->address, NULL, &e), TX_OK);
    w = calls_waiter_take(cs);
    start_decisions(calls, 4, k, cs, w);
    for (int i = 3; i >= 0; i--)
        call_end(&calls[i]);
    calls_wait(cs, w, NULL, 0, call_now_ms() + 50);
    assert_in_range(k->asked[WIRE_DECIDE], 1, 2);
    calls_waiter_give(cs, w);
    calls_free(cs);
    kit_stop(k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(decisions_go_together),
        cmocka_unit_test(a_lost_decision_holds_up_no_other),
        cmocka_unit_test(gathered_calls_can_be_ended),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
