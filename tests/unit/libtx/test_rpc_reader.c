/* test_rpc_reader: a step-wise caller that is alone reads its own answers, and never keeps others from theirs.
 */
#include "libtx/client/requests/poller.h"
#include "libtx/client/requests/rpc_internal.h"
#include "tests/lib/test.h"
#include "tests/lib/until.h"
#include "tests/unit/countdown.h"
#include "tests/unit/fake_coordinator.h"

#define PATIENCE_MS countdown_patience(20000)

static const struct wire_message beat = {.type = WIRE_HEARTBEAT, .heartbeat = {.session = 1, .nonce = 1}};
static struct fake_coordinator *fake;
static struct rpcs *cs;
static struct waiter *reader;

static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    return fake_answer_well(in, out);
}

static bool is_readable(const struct waiter *w, int ms)
{
    return poll(&(struct pollfd){poller_fd(w), POLLIN, 0}, 1, ms) == 1;
}

static void start(struct rpc *c, struct waiter *w)
{
    assert_int_equal(rpc_start(c, cs, w, &beat, NULL, UINT64_MAX, NULL), TX_OK);
}

/* Uses no timer, so only the descriptor can announce the answer. */
static void ask(struct waiter *w)
{
    struct rpc c;

    for (start(&c, w); !rpc_is_over(&c); poller_resume(w))
        assert_true(!poller_park(w) || is_readable(w, PATIENCE_MS));
    rpc_end(&c);
}

static void ask_blocking(void)
{
    const struct wire_message *reply;
    struct rpc c;

    assert_int_equal(rpc_sync(&c, cs, &beat, NULL, clock_now_ms() + (uint64_t)PATIENCE_MS, &reply, NULL),
                     TX_OK);
    rpc_end(&c);
}

/* Returns when the thread has left the connection out, with a loan that does not expire during the test. */
static void lend_for_long(void)
{
    for (bool is_left_out = false; !is_left_out; (void)poll(NULL, 0, 1)) {
        rpcs_lock(cs);
        cs->leader->lent_until_ms = clock_now_ms() + 2 * (uint64_t)PATIENCE_MS;
        is_left_out = cs->leader->is_left_out;
        waiter_poll_again(cs);
        rpcs_unlock(cs);
    }
}

FIXTURE(set_up)
{
    fake = fake_start(answer);
    assert_int_equal(rpcs_new(&cs, fake->address, NULL, NULL), TX_OK);
    ask_blocking();
    reader = poller_take_waiter(cs);
    assert_true(reader != NULL && reader->is_reader);
}

FIXTURE(tear_down)
{
    poller_give_waiter(reader);
    rpcs_free(cs);
    fake_stop(fake);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_it_needs_no_thread)
{
    struct rpc c;

    poller_stop(cs);
    ask(reader);
    ask(reader);
    start(&c, reader);
    assert_int_equal(poll(&(struct pollfd){cs->leader->fd, POLLIN, 0}, 1, PATIENCE_MS), 1);
    assert_false(is_readable(reader, 0)); /* it is not parked */
    rpc_end(&c);
}

TEST(test_other_callers_end_the_loan)
{
    struct waiter *other;

    lend_for_long();
    ask_blocking();
    lend_for_long();
    other = poller_take_waiter(cs);
    ask(other);
    ask(reader);
    poller_give_waiter(other);
}

TEST(test_the_thread_takes_over_from_a_caller_that_stops)
{
    struct rpc c;

    for (int i = 0; i < 2; i++)
        ask(reader);
    start(&c, reader);
    (void)poller_park(reader);
    UNTIL (rpc_is_over(&c), PATIENCE_MS)
        (void)poll(NULL, 0, 1);
    rpc_end(&c);
}

TEST(test_it_reads_from_a_new_connection)
{
    poller_stop(cs);
    ask(reader);
    cs->leader->redial = true;
    ask_blocking();
    ask(reader);
}
