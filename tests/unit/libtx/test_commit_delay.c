/* test_commit_delay: when a request for a decision waits for those of other threads. */
#include <stdlib.h>

#include "libtx/client/client.h"
#include "libtx/client/requests/rpc.h"
#include "tests/lib/mocks/stopped_clock.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"
#include "tests/unit/fake_coordinator.h"

enum { THREADS = COMMIT_DELAY_ENOUGH + 1, PATIENCE_MS = 20000 };

static struct {
    struct fake_coordinator *coordinator;
    struct rpcs *client;
    struct waiter *waiters[THREADS];
    struct rpc rpcs[THREADS];
} x;

/* Asks for the decision of thread i, and returns whether the request has left. */
static bool ask_about(unsigned i, enum branch_kind kind)
{
    const struct branch_ref branch = {1, (uint8_t)kind, "a", NULL, NULL, NULL, .rank = RANK_WRITER};
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide.id = (struct txid){FAKE_GROUP, FAKE_SESSION, i + 1, 1};
    m.decide.verdict = VERDICT_COMMIT;
    m.decide.n_branches = 1;
    m.decide.branches = &branch;
    assert_int_equal(rpc_start(&x.rpcs[i], x.client, x.waiters[i], &m, NULL, clock_now_ms() + 60000, NULL),
                     TX_OK);
    return rpc_has_left(&x.rpcs[i]);
}

static bool ask(unsigned i)
{
    return ask_about(i, BRANCH_DIRECT);
}

static bool ask_remote(unsigned i)
{
    rpcs_expect_decision(x.client, x.waiters[i]);
    return ask_about(i, BRANCH_REMOTE);
}

static void await_answer(unsigned i)
{
    const struct wire_message *reply;

    while (!rpc_step(&x.rpcs[i]))
        rpcs_wait(x.client, x.waiters[i], NULL, 0, rpc_due_ms(&x.rpcs[i]));
    assert_int_equal(rpc_result(&x.rpcs[i], &reply, NULL), TX_OK);
    rpc_end(&x.rpcs[i]);
}

/* Connects, stops the clock, and lets the first threads begin to prepare. */
static void begin(enum commit_delay delay, unsigned preparing)
{
    stopped_clock_end(NULL);
    x.coordinator = fake_start(NULL);
    assert_int_equal(rpcs_new(&x.client, x.coordinator->address, NULL, NULL), TX_OK);
    rpcs_set_commit_delay(x.client, delay);
    for (unsigned i = 0; i < THREADS; i++) {
        x.waiters[i] = rpcs_waiter_take(x.client);
        assert_non_null(x.waiters[i]);
    }
    (void)ask(0);
    await_answer(0);
    stopped_clock_begin(countdown_patience(PATIENCE_MS));
    for (unsigned i = 0; i < preparing; i++)
        rpcs_expect_decision(x.client, x.waiters[i]);
}

/* Checks that every request gets its answer. */
static void end(void)
{
    stopped_clock_end(NULL);
    for (unsigned i = 0; i < THREADS; i++) {
        if (x.rpcs[i].rpcs != NULL)
            await_answer(i);
        rpcs_waiter_give(x.client, x.waiters[i]);
    }
    rpcs_free(x.client);
    fake_stop(x.coordinator);
}

TEST(test_the_last_committer_sends_for_all)
{
    begin(COMMIT_DELAY_ON, 3);
    assert_false(ask(1));
    assert_false(ask(2));
    assert_true(ask(0));
    assert_true(rpc_has_left(&x.rpcs[1]) && rpc_has_left(&x.rpcs[2]));
    end();
}

TEST(test_a_full_batch_leaves)
{
    begin(COMMIT_DELAY_ON, THREADS);
    for (unsigned i = 1; i < COMMIT_DELAY_ENOUGH; i++)
        assert_false(ask(i));
    assert_true(ask(0));
    end();
}

TEST(test_the_wait_is_limited)
{
    begin(COMMIT_DELAY_ON, 3);
    assert_false(ask(0));
    assert_int_equal(rpc_due_ms(&x.rpcs[0]), clock_now_ms() + COMMIT_DELAY_WAIT_MS);
    stopped_clock_move(COMMIT_DELAY_WAIT_MS - 1);
    assert_false(ask(1));
    stopped_clock_move(1);
    assert_false(rpc_step(&x.rpcs[0]));
    assert_true(rpc_has_left(&x.rpcs[0]) && rpc_has_left(&x.rpcs[1]));
    end();
}

static void expect_to_leave_at_the_limit(unsigned i)
{
    stopped_clock_move(COMMIT_DELAY_WAIT_MS);
    assert_int_equal(rpc_due_ms(&x.rpcs[i]), clock_now_ms());
    assert_false(rpc_step(&x.rpcs[i]));
    assert_true(rpc_has_left(&x.rpcs[i]));
}

TEST(test_the_limit_holds_if_the_first_call_ends)
{
    begin(COMMIT_DELAY_ON, 3);
    assert_false(ask(0));
    assert_false(ask(1));
    rpc_end(&x.rpcs[0]);
    expect_to_leave_at_the_limit(1);
    end();
}

TEST(test_the_limit_holds_behind_a_batch_in_flight)
{
    begin(COMMIT_DELAY_ON, 2);
    assert_true(ask(2));
    assert_false(ask(3));
    assert_false(ask(0));
    expect_to_leave_at_the_limit(0);
    assert_false(ask(1)); /* has no committer left */
    expect_to_leave_at_the_limit(1);
    end();
}

TEST(test_the_limit_holds_for_a_request_that_waits_for_no_committer)
{
    for (enum commit_delay delay = COMMIT_DELAY_OFF; delay <= COMMIT_DELAY_ON; delay++) {
        unsigned window = delay == COMMIT_DELAY_ON ? 1 : COMMIT_DELAY_WINDOW;

        begin(delay, 0);
        for (unsigned i = 0; i < window; i++)
            assert_true(ask(i));
        assert_false(ask(window));
        expect_to_leave_at_the_limit(window);
        end();
    }
}

TEST(test_idle_processors_keep_several_requests_in_flight)
{
    begin(COMMIT_DELAY_AUTO, 0);
    assert_true(ask(0) && ask(1) && ask(2) && ask(3));
    assert_false(ask(4));
    assert_false(ask(5));
    await_answer(0);
    assert_true(rpc_has_left(&x.rpcs[4]) && rpc_has_left(&x.rpcs[5]));
    for (unsigned i = 1; i <= 3; i++)
        await_answer(i);
    assert_true(ask(0) && ask(1) && ask(2)); /* the batch of two takes one place in the window */
    end();
}

TEST(test_nobody_waits_for_a_stuck_or_ended_committer)
{
    begin(COMMIT_DELAY_ON, 2);
    stopped_clock_move(COMMIT_DELAY_STUCK_MS);
    assert_true(ask(0));
    end();
    begin(COMMIT_DELAY_ON, 2);
    rpcs_waiter_give(x.client, x.waiters[1]);
    x.waiters[1] = NULL;
    assert_true(ask(0));
    end();
}

TEST(test_requests_that_never_wait)
{
    begin(COMMIT_DELAY_OFF, 2);
    assert_true(ask(0));
    end();
    begin(COMMIT_DELAY_ON, 2);
    assert_true(ask(2)); /* was not announced */
    end();
}

TEST(test_the_last_committer_to_abort_releases_the_batch)
{
    begin(COMMIT_DELAY_ON, 3);
    assert_false(ask(0));
    rpcs_expect_no_decision(x.client, x.waiters[1]);
    assert_false(rpc_has_left(&x.rpcs[0]));
    rpcs_expect_no_decision(x.client, x.waiters[2]);
    assert_true(rpc_has_left(&x.rpcs[0]));
    end();
}

TEST(test_remote_commits_gather_behind_the_previous_one)
{
    begin(COMMIT_DELAY_ON, 0);
    assert_true(ask_remote(0));
    assert_false(ask_remote(1));
    assert_false(ask_remote(2));
    await_answer(0);
    assert_true(rpc_has_left(&x.rpcs[1]) && rpc_has_left(&x.rpcs[2]));
    end();
}

TEST(test_the_limit_holds_behind_a_remote_commit)
{
    begin(COMMIT_DELAY_ON, 0);
    assert_true(ask_remote(0));
    assert_false(ask_remote(1));
    expect_to_leave_at_the_limit(1);
    end();
}

TEST(test_direct_and_remote_commits_do_not_wait_for_each_other)
{
    begin(COMMIT_DELAY_ON, 1);
    assert_true(ask_remote(1)); /* although thread 0 is preparing */
    assert_true(ask(0));
    end();
    begin(COMMIT_DELAY_ON, 0);
    assert_true(ask(0));
    assert_true(ask_remote(1));
    end();
}

TEST(test_remote_commits_that_never_wait)
{
    begin(COMMIT_DELAY_AUTO, 0); /* one sample of the load does not make the machine busy */
    assert_true(ask_remote(0));
    assert_true(ask_remote(1));
    end();
    begin(COMMIT_DELAY_ON, 0);
    assert_true(ask_remote(0));
    assert_true(ask_about(1, BRANCH_REMOTE)); /* was not announced */
    end();
}

TEST(test_auto_follows_the_load)
{
    static const struct {
        unsigned ms, busy, idle;
        bool waits;
    } steps[] = {
        {1000, 900, 0, false}, /* the first sample only shows the load since the machine started */
        {250, 80, 20, true},   {249, 79, 21, true}, /* too soon for another sample */
        {1, 0, 0, false},      {250, 0, 0, false},
    };
    struct committers s = {.delay = COMMIT_DELAY_AUTO};
    struct committer one = {.is_preparing = false}, other = one;
    struct processor_ticks ticks = {0, 0};
    uint64_t now = 1000;

    assert_false(commit_delay_add(&s, &other, now));
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        now += steps[i].ms;
        ticks.busy += steps[i].busy;
        ticks.idle += steps[i].idle;
        assert_true(commit_delay_add(&s, &one, now));
        if (commit_delay_claim_sample(&s, now))
            commit_delay_take_sample(&s, ticks);
        assert_int_equal(commit_delay_are_worth_waiting(&s, now), steps[i].waits);
    }
    assert_true(commit_delay_read_ticks().busy > 0);
}

TEST(test_the_setting)
{
    enum commit_delay delay;
    struct tx_error e;

    setenv("ASSENT_COMMIT_DELAY", "5ms", 1);
    assert_int_equal(settings_commit_delay(&delay, &e), TX_EINVAL);
    assert_string_equal(e.msg, "ASSENT_COMMIT_DELAY is \"5ms\"; write auto, on or off");
    setenv("ASSENT_COMMIT_DELAY", "on", 1);
    assert_true(settings_commit_delay(&delay, &e) == TX_OK && delay == COMMIT_DELAY_ON);
    setenv("ASSENT_COMMIT_DELAY", "off", 1);
    assert_true(settings_commit_delay(&delay, &e) == TX_OK && delay == COMMIT_DELAY_OFF);
    unsetenv("ASSENT_COMMIT_DELAY");
    assert_true(settings_commit_delay(&delay, &e) == TX_OK && delay == COMMIT_DELAY_AUTO);
}
