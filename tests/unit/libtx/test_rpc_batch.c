/* test_rpc_batch: concurrent requests for decisions are batched into one message. Uses real sockets. */
#include <stdio.h>

#include "libtx/client/requests/rpc.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

static int mute(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    (void)out;
    return 0;
}

static struct wire_message decision(uint64_t sequence)
{
    static const struct branch_ref direct = {1, BRANCH_DIRECT, "a", NULL, NULL, NULL, .rank = RANK_WRITER};
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide.id = (struct txid){FAKE_GROUP, FAKE_SESSION, sequence, 1};
    m.decide.verdict = (uint8_t)(sequence % 2 == 0 ? VERDICT_COMMIT : VERDICT_ABORT);
    m.decide.n_branches = 1;
    m.decide.branches = &direct;
    return m;
}

/* Starts n requests. Waits until the first has reached the coordinator before it starts the others. */
static void start_decisions(struct rpc *rpcs, size_t n, struct fake_coordinator *k, struct rpcs *cs,
                            struct waiter *w)
{
    uint64_t until = clock_now_ms() + 5000;
    struct tx_error e;

    rpcs_set_commit_delay(cs, COMMIT_DELAY_ON); /* narrows the window to one batch */
    for (uint64_t i = 0; i < n; i++) {
        struct wire_message m = decision(i);

        assert_int_equal(rpc_start(&rpcs[i], cs, w, &m, NULL, clock_now_ms() + 10000, &e), 0);
        while (i == 0 && k->messages == 0 && clock_now_ms() < until) {
            rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 5); /* lets the connection come up */
            (void)rpc_step(&rpcs[0]);
        }
    }
}

/* Waits for all calls, and checks that each got the answer to its own request. */
static void end_decisions(struct rpc *rpcs, size_t n, struct rpcs *cs, struct waiter *w)
{
    const struct wire_message *reply;
    size_t done = 0;

    while (done < n) {
        rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 20);
        done = 0;
        for (size_t i = 0; i < n; i++)
            done += rpc_step(&rpcs[i]);
    }
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(rpc_result(&rpcs[i], &reply, NULL), TX_OK);
        assert_int_equal(reply->decided.verdict, i % 2 == 0 ? VERDICT_COMMIT : VERDICT_ABORT);
        rpc_end(&rpcs[i]);
    }
}

enum { TOGETHER = 40 };

/* While the first request is in flight, the others accumulate and then go in one message. */
TEST(decisions_go_together)
{
    static struct rpc rpcs[TOGETHER];
    struct fake_coordinator *k = fake_start(mute);
    struct waiter *w;
    struct rpcs *cs;
    struct tx_error e;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    start_decisions(rpcs, TOGETHER, k, cs, w);
    pthread_mutex_lock(&k->mutex);
    assert_in_range(k->messages, 1, 3); /* only the first request, possibly resent */
    k->answer = NULL;
    pthread_mutex_unlock(&k->mutex);
    end_decisions(rpcs, TOGETHER, cs, w);
    assert_in_range(k->asked[WIRE_DECIDE], TOGETHER, TOGETHER + 4);
    assert_in_range(k->messages, 2, 6);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}

static int loses_the_first(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    return k->asked[WIRE_DECIDE] > 1 ? fake_answer_well(in, out) : 0;
}

/* An unanswered request delays the others for a few milliseconds only, not until it is resent. */
TEST(a_lost_decision_holds_up_no_other)
{
    static struct rpc rpcs[4];
    struct fake_coordinator *k = fake_start(loses_the_first);
    const struct wire_message *reply;
    struct waiter *w;
    struct rpcs *cs;
    struct tx_error e;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    start_decisions(rpcs, 4, k, cs, w);
    while (!rpc_step(&rpcs[3]))
        rpcs_wait(cs, w, NULL, 0, rpc_due_ms(&rpcs[3]));
    assert_int_equal(rpc_result(&rpcs[3], &reply, &e), TX_OK); /* although nobody has resent the first */
    end_decisions(rpcs, 4, cs, w);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}

/* A call that is ended while it waits for its batch is never sent. */
TEST(gathered_calls_can_be_ended)
{
    static struct rpc rpcs[4];
    struct fake_coordinator *k = fake_start(mute);
    struct waiter *w;
    struct rpcs *cs;
    struct tx_error e;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    start_decisions(rpcs, 4, k, cs, w);
    for (int i = 3; i >= 0; i--)
        rpc_end(&rpcs[i]);
    rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 50);
    assert_in_range(k->asked[WIRE_DECIDE], 1, 2);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}
