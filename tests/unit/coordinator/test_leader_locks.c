/* test_leader_locks: when the leader answers requests about named locks, and its limits. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

static uint32_t ask_lock(struct leader_kit *k, uint64_t sequence, uint8_t op, const char *name)
{
    return kit_ask(k, &(struct wire_message){WIRE_LOCK, .lock = {kit_id(k, sequence), {op, 0, 1, 1, 0, name}}});
}

static enum lock_state answered_state(struct leader_kit *k, uint32_t request)
{
    struct wire_message m;

    assert_true(kit_answer(k, request, &m));
    assert_int_equal(m.type, WIRE_LOCKED);
    return (enum lock_state)m.locked.state;
}

/* No time passes here, so the waiter cannot have polled. */
TEST(test_the_logged_release_wakes_the_waiter)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t first = ask_lock(k, 1, LOCK_ACQUIRE, "a"), second = ask_lock(k, 2, LOCK_ACQUIRE, "a"), release;

    kit_flush(k);
    kit_expect_silence(k, first);
    kit_apply(k);
    assert_int_equal(answered_state(k, first), LOCK_GRANTED);
    assert_int_equal(answered_state(k, second), LOCK_QUEUED);
    second = ask_lock(k, 2, LOCK_AWAIT_GRANT, "a");
    release = ask_lock(k, 1, LOCK_RELEASE, NULL);
    kit_flush(k);
    kit_expect_silence(k, second);
    kit_expect_silence(k, release);
    kit_apply(k);
    assert_int_equal(answered_state(k, second), LOCK_GRANTED);
    assert_int_equal(answered_state(k, release), LOCK_GONE);
    kit_free(k);
}

TEST(test_limits_count_requests_under_way)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t duplicate, other;
    uint64_t second = kit_session(k, 5);

    for (uint64_t i = 1; i <= LOCK_QUEUE_LIMIT; i++)
        (void)ask_lock(k, i, LOCK_ACQUIRE, "a");
    duplicate = ask_lock(k, 1, LOCK_ACQUIRE, "a");
    assert_int_equal(answered_state(k, ask_lock(k, LOCK_SESSION_LIMIT + 1, LOCK_ACQUIRE, "b")), LOCK_FULL);
    k->session = second;
    k->nonce = 5;
    assert_int_equal(answered_state(k, ask_lock(k, 1, LOCK_ACQUIRE, "a")), LOCK_FULL);
    other = ask_lock(k, 2, LOCK_ACQUIRE, "b");
    kit_turn(k);
    assert_int_equal(answered_state(k, duplicate), LOCK_GRANTED);
    assert_int_equal(answered_state(k, other), LOCK_GRANTED);
    assert_int_equal(answered_state(k, ask_lock(k, 3, LOCK_ACQUIRE, "a")), LOCK_FULL);
    kit_free(k);
}

static uint32_t ask_second_lock(struct leader_kit *k, uint64_t sequence, uint8_t op, const char *name)
{
    return kit_ask(k, &(struct wire_message){WIRE_LOCK, .lock = {kit_id(k, sequence), {op, 0, 2, 1, 0, name}}});
}

/* Transaction 1 owns "a" and waits for "b". Transaction 2 owns "b", and the ledger refuses it "a". Returns the
 * watch of transaction 2, after which the leader has answered that of transaction 1. */
static uint32_t close_cycle(struct leader_kit *k)
{
    uint32_t watch, request;

    (void)ask_lock(k, 1, LOCK_ACQUIRE, "a");
    (void)ask_lock(k, 2, LOCK_ACQUIRE, "b");
    (void)ask_second_lock(k, 1, LOCK_ACQUIRE, "b");
    kit_turn(k);
    watch = ask_second_lock(k, 1, LOCK_AWAIT_GRANT, "b");
    kit_pass(k, 10);
    request = ask_second_lock(k, 2, LOCK_ACQUIRE, "a");
    kit_turn(k);
    assert_int_equal(answered_state(k, request), LOCK_QUEUED);
    request = ask_second_lock(k, 2, LOCK_AWAIT_GRANT, "a");
    kit_turn(k);
    assert_int_equal(answered_state(k, watch), LOCK_QUEUED);
    kit_expect_silence(k, request);
    return request;
}

static bool is_confirmed_deadlock(struct leader_kit *k, uint32_t request)
{
    struct wire_message m;

    assert_true(kit_answer(k, request, &m));
    assert_int_equal(m.locked.state, LOCK_DEADLOCK);
    return m.locked.text == NULL;
}

TEST(test_a_renewed_watch_confirms_a_deadlock)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t request = close_cycle(k);

    (void)ask_second_lock(k, 1, LOCK_AWAIT_GRANT, "b");
    kit_turn(k);
    assert_true(is_confirmed_deadlock(k, request));
    kit_free(k);
}

TEST(test_a_waiter_whose_withdrawal_is_late_confirms_none)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t request = close_cycle(k);

    kit_pass(k, LOCK_WATCH_MS);
    kit_turn(k);
    assert_false(is_confirmed_deadlock(k, request));
    kit_free(k);
}
