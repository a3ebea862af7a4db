/* test_leader_sessions: opening, heartbeats, expiry, closing and retention of sessions, and the leader's
 * limits. */
#include "coordinator/leader/recovery/recovery.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

static const struct session *session_of(const struct leader_kit *k, uint64_t id)
{
    return ledger_session(leader_ledger(k->d), id);
}

/* Opening and closing */

TEST(test_duplicate_opens)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t a = kit_open(k, 5), b = kit_open(k, 5), c;
    struct wire_message m;
    uint64_t session;

    kit_turn(k);
    kit_expect_silence(k, a); /* the newest request is answered */
    assert_true(kit_answer(k, b, &m));
    session = m.session.session;
    c = kit_open(k, 5);
    assert_true(kit_answer(k, c, &m));
    assert_int_equal(m.session.session, session);
    assert_int_not_equal(kit_session(k, 6), session);
    kit_fail_over(k);
    assert_int_equal(kit_session(k, 5), session);
    kit_free(k);
}

TEST(test_open_refused)
{
    const struct leader_options options = {.max_sessions = 2};
    struct leader_kit *k = kit_new(&options);
    struct wire_message m = {.type = WIRE_OPEN_SESSION, .open_session = {.nonce = 9, .name = "app"}};
    uint32_t full;

    kit_expect_error(k, kit_ask(k, &m), TX_EINVAL);
    (void)kit_open(k, 5);
    full = kit_open(k, 6);
    kit_expect_error(k, full, TX_EBUSY);
    kit_turn(k);
    kit_expect_error(k, kit_open(k, 7), TX_EBUSY);
    kit_free(k);
}

TEST(test_close)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t a = kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL), b = kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    struct wire_message m;
    uint64_t nonce = k->nonce;

    kit_expect_silence(k, a);
    kit_turn(k);
    assert_true(kit_answer(k, b, &m));
    assert_int_equal(m.type, WIRE_CLOSED);
    assert_true(kit_answer(k, kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL), &m));
    assert_int_equal(m.type, WIRE_CLOSED);
    kit_expect_error(k, kit_beat(k, WIRE_HEARTBEAT, NULL, NULL), TX_ESESSION);
    k->session = kit_session(k, 5);
    k->nonce = nonce; /* the wrong nonce for this session */
    kit_expect_error(k, kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL), TX_ESESSION);
    kit_free(k);
}

/* The session is closed while a commit waits for votes. */
TEST(test_close_in_flight)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);

    kit_turn(k);
    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    assert_string_equal(kit_expect_decided(k, ask, VERDICT_ABORT).reason, "session closed");
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_free(k);
}

/* Heartbeats and expiry */

TEST(test_heartbeats)
{
    struct leader_kit *k = kit_new(NULL);
    struct wire_message m;

    for (int i = 0; i < 5; i++) {
        kit_pass(k, 20000);
        assert_true(kit_answer(k, kit_beat(k, WIRE_HEARTBEAT, NULL, NULL), &m));
        assert_int_equal(m.type, WIRE_HEARTBEAT_OK);
    }
    kit_pass(k, 29000);
    assert_int_equal(leader_session_silence(k->d, k->now, k->session), 29000);
    assert_int_equal(session_of(k, k->session)->state, SESSION_OPEN);
    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct); /* also keeps the session alive */
    kit_pass(k, 29000);
    assert_int_equal(session_of(k, k->session)->state, SESSION_OPEN);
    kit_fail_over(k); /* a new leader restarts the timeout */
    kit_pass(k, 29000);
    assert_int_equal(session_of(k, k->session)->state, SESSION_OPEN);
    kit_free(k);
}

/* A heartbeat with new acknowledgements is answered once they are logged. Duplicates are not logged again. */
TEST(test_acks)
{
    struct leader_kit *k = kit_new(NULL);
    const struct range first = {1, 10}, second = {5, 12};
    uint32_t a = kit_beat(k, WIRE_HEARTBEAT, &first, NULL), b;
    struct leader_counters before, after;

    kit_flush(k);
    assert_int_equal(k->n_entries, 0); /* acknowledgements are not urgent */
    kit_pass(k, 150);
    assert_int_equal(kit_answers(k, a), 1);
    assert_true(ranges_contains(session_of(k, k->session)->acknowledged, 10));
    leader_count(k->d, &before);
    b = kit_beat(k, WIRE_HEARTBEAT, &first, NULL);
    assert_int_equal(kit_answers(k, b), 1);
    kit_pass(k, 150);
    leader_count(k->d, &after);
    assert_int_equal(before.records, after.records);
    b = kit_beat(k, WIRE_HEARTBEAT, &second, NULL);
    (void)kit_decide(k, 13, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k); /* the acknowledgement shares the decision's entry */
    assert_int_equal(kit_answers(k, b), 1);
    kit_free(k);
}

TEST(test_expiry_fence)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t late, known;

    known = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_pass(k, 29900);
    k->now += 150;
    leader_tick(k->d, k->now, KIT_WALL + k->now);                      /* proposes the expiry */
    late = kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct); /* logged after the expiry */
    kit_turn(k);
    assert_int_equal(session_of(k, k->session)->state, SESSION_EXPIRED);
    assert_string_equal(kit_expect_decided(k, late, VERDICT_ABORT).reason, "session expired");
    late = kit_decide(k, 3, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_expect_decided(k, late, VERDICT_ABORT);
    known = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_expect_decided(k, known, VERDICT_COMMIT);
    kit_expect_outcome(k, 2, TX_OUTCOME_ABORTED);
    kit_expect_error(k, kit_beat(k, WIRE_HEARTBEAT, NULL, NULL), TX_ESESSION);
    kit_free(k);
}

/* When a session expires, agents take over its direct branches without a grace period. */
TEST(test_expiry_hands_over)
{
    const struct leader_options options = {.grace_ms = 3600000};
    struct leader_kit *k = kit_new(&options);
    uint32_t pull = 0;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    for (int i = 0; i < 31; i++) {
        pull = kit_pull(k, NULL, 0);
        if (session_of(k, k->session)->state == SESSION_OPEN)
            kit_pass(k, 950);
        if (session_of(k, k->session)->state != SESSION_OPEN)
            break;
        assert_null(kit_work(k, pull, TASK_COMMIT, 1));
        kit_pass(k, 100);
    }
    kit_expect_work(k, pull, TASK_COMMIT, 1);
    kit_free(k);
}

/* An unacknowledged outcome is kept for the retention time, and then reported as forgotten. */
TEST(test_retention)
{
    const struct leader_options options = {.retention_ms = 60000};
    struct leader_kit *k = kit_new(&options);
    uint32_t ask;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_pass(k, 31000);
    (void)kit_report(k, 1, 1, REPORT_COMMITTED);
    (void)kit_report(k, 1, 2, REPORT_COMMITTED);
    kit_pass(k, 50000);
    kit_expect_outcome(k, 1, TX_OUTCOME_COMMITTED);
    kit_pass(k, 15000);
    kit_expect_outcome(k, 1, TX_OUTCOME_FORGOTTEN);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_expect_error(k, ask, TX_ENOTFOUND);
    kit_free(k);
}

/* The sessions of clients that keep dying do not pile up. */
TEST(test_ended_sessions_are_bounded)
{
    const struct leader_options options = {.max_sessions = 4};
    struct leader_kit *k = kit_new(&options);
    struct ledger_counts c;

    for (uint64_t round = 0; round < 5; round++) {
        for (uint64_t i = 1; i <= 3; i++)
            (void)kit_session(k, 100 * round + 100 + i);
        kit_pass(k, 100000);
    }
    ledger_count(leader_ledger(k->d), &c);
    assert_int_equal(c.open_sessions, 0);
    assert_int_equal(c.sessions, 4);
    kit_free(k);
}

/* The young sessions come first, so the sweep must get past them. */
TEST(test_many_sessions_are_swept_in_steps)
{
    enum { YOUNG = 20000, OLD = 20000 };
    const struct leader_options options = {.retention_ms = 60000, .max_sessions = YOUNG + OLD};
    struct leader_kit *k = kit_new(&options);
    struct ledger *l = (struct ledger *)(uintptr_t)leader_ledger(k->d);
    struct ledger_counts c;

    for (uint64_t i = 1; i <= YOUNG + OLD; i++) {
        const struct record open = {RECORD_OPEN_SESSION, .open_session = {i << 32, 30000, 60000, "worker"}};
        const struct record expire = {RECORD_EXPIRE_SESSION, k->session + i,
                                      .at_ms = i <= YOUNG ? KIT_WALL + k->now : 1};

        assert_int_equal(ledger_apply(l, 1, &open, &(struct ledger_result){0}), TX_OK);
        assert_int_equal(ledger_apply(l, 1, &expire, &(struct ledger_result){0}), TX_OK);
    }
    kit_pass(k, 1100);
    ledger_count(l, &c);
    assert_true(c.sessions > YOUNG + 1);
    kit_pass(k, 3000);
    ledger_count(l, &c);
    assert_int_equal(c.sessions, YOUNG + 1);
    kit_free(k);
}

/* A leader that was stopped for a while has not heard its clients, and must not take them for dead. */
TEST(test_standstill)
{
    struct leader_kit *k = kit_new(NULL);

    k->now += 300000;
    leader_tick(k->d, k->now, KIT_WALL + k->now);
    kit_turn(k);
    assert_int_equal(session_of(k, k->session)->state, SESSION_OPEN);
    kit_free(k);
}

/* Requests that cannot be served */

TEST(test_bad_requests)
{
    static const struct branch_ref duplicate[] = {{.number = 1, .resource = "bank_a"},
                                                  {.number = 1, .resource = "bank_b"}};
    struct leader_kit *k = kit_new(NULL);
    struct wire_message m = {.type = WIRE_CLOSED};

    kit_expect_error(k, kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, duplicate), TX_EINVAL);
    kit_expect_error(k, kit_decide(k, 0, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), TX_EINVAL);
    kit_expect_error(k, kit_ask(k, &m), TX_EPROTO);
    (void)kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    k->nonce++;
    kit_expect_error(k, kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), TX_ESESSION);
    kit_expect_error(k, kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), TX_ESESSION);
    kit_expect_error(k, kit_outcome(k, 1), TX_ENOTFOUND);
    kit_free(k);
}

TEST(test_too_many_transactions)
{
    const struct leader_options options = {.max_transactions = 2};
    struct leader_kit *k = kit_new(&options);
    uint32_t a = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), b;
    const struct range one = {1, 1};

    (void)kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_expect_error(k, kit_decide(k, 3, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), TX_EBUSY);
    kit_turn(k);
    kit_expect_decided(k, a, VERDICT_COMMIT);
    kit_expect_outcome(k, 3, TX_OUTCOME_PENDING); /* the refusal decided nothing */
    (void)kit_beat(k, WIRE_HEARTBEAT, NULL, &one);
    kit_pass(k, 200);
    b = kit_decide(k, 3, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_expect_decided(k, b, VERDICT_COMMIT);
    kit_free(k);
}

/* If too many requests wait for one transaction, only the newest are answered. */
TEST(test_waiters_are_bounded)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t asks[6];

    for (int i = 0; i < 6; i++)
        asks[i] = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_expect_silence(k, asks[1]);
    kit_expect_decided(k, asks[2], VERDICT_COMMIT);
    kit_expect_decided(k, asks[5], VERDICT_COMMIT);
    kit_free(k);
}

/* All decisions of one turn of the loop share one log entry. */
TEST(test_one_entry_a_turn)
{
    struct leader_kit *k = kit_new(NULL);
    struct leader_counters before, after;

    leader_count(k->d, &before);
    for (uint64_t i = 1; i <= 100; i++)
        (void)kit_decide(k, i, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_flush(k);
    assert_int_equal(k->n_entries, 1);
    kit_apply(k);
    leader_count(k->d, &after);
    assert_int_equal(after.entries - before.entries, 1);
    assert_int_equal(after.committed, 100);
    assert_int_equal(after.in_flight, 100);
    kit_free(k);
}

/* Decisions that do not fit into one entry are proposed in several, in order. */
TEST(test_large_entries)
{
    struct leader_kit *k = kit_new(NULL);
    struct leader_counters n;

    for (uint64_t i = 1; i <= 3500; i++)
        (void)kit_decide(k, i, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_flush(k);
    assert_true(k->n_entries > 1);
    kit_apply(k);
    leader_count(k->d, &n);
    assert_int_equal(n.committed, 3500);
    kit_expect_decided(k, k->asked, VERDICT_COMMIT);
    kit_free(k);
}

static bool is_discovered(const struct leader_kit *k, uint64_t sequence)
{
    const struct txid id = kit_id(k, sequence);

    return recovery_branches_of(k->d, &id) != NULL;
}

TEST(test_a_branch_that_its_client_has_rolled_back_is_no_longer_in_doubt)
{
    struct leader_kit *k = kit_new(NULL);

    for (uint64_t sequence = 1; sequence <= 3; sequence++)
        kit_found(k, sequence, 1, 1500);
    kit_beat(k, WIRE_HEARTBEAT, &(struct range){1, 1}, NULL);
    kit_beat(k, WIRE_HEARTBEAT, &(struct range){3, 1000}, NULL);
    kit_pass(k, 200);
    assert_false(is_discovered(k, 1));
    assert_true(is_discovered(k, 2));
    assert_false(is_discovered(k, 3));
    kit_found(k, 1, 1, 2500); /* it is prepared after all */
    assert_true(is_discovered(k, 1));
    kit_free(k);
}
