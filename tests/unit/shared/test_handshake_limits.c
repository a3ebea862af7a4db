/* test_handshake_limits: the limits on sessions and handshakes in handshake.h. */
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"
#include "tests/unit/shared/secure_kit.h"

/* At the limit, the server evicts idle sessions and keeps the active one. */
TEST(test_sessions_are_bounded)
{
    struct secure_counts counts;
    struct secure_result r;
    struct secure_initiator first;
    struct message m;
    struct both b;

    both_limited(&b, &(struct secure_limits){.sessions = 3, .handshakes = 1000000, .per_connection = 1000000});
    meet(&b);
    first = b.initiator;
    for (int i = 0; i < 500; i++) {
        meet_anew(&b);
        m.len = secure_initiator_seal(&first, REQUEST, "x", 1, m.bytes);
        assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    }
    secure_server_count(b.server, &counts);
    assert_int_equal(sessions_of(&b), 3);
    assert_int_equal(counts.opened, 501);
    both_close(&b);
}

TEST(test_sessions_of_a_key_are_bounded)
{
    struct both b;

    both_limited(&b, &(struct secure_limits){.per_key = 2, .handshakes = 1000000, .per_connection = 1000000});
    for (int i = 0; i < 200; i++)
        meet_anew(&b);
    assert_int_equal(sessions_of(&b), 2);
    both_close(&b);
}

/* Handshakes a second are limited for each connection and in total. */
TEST(test_handshakes_are_bounded)
{
    struct secure_counts counts;
    struct secure_result r;
    struct message m;
    struct both b;
    int answered = 0;

    both_limited(&b, &(struct secure_limits){.per_connection = 5, .handshakes = 12});
    for (uint32_t i = 0; i < 100; i++) {
        m.len = secure_initiator_hello(&b.initiator, m.bytes);
        answered += to_server(&b, &m, &r) == SECURE_ANSWER;
    }
    assert_int_equal(answered, 5);
    for (uint32_t i = 0; i < 100; i++) {
        m.len = secure_initiator_hello(&b.initiator, m.bytes);
        answered +=
            secure_server_take(b.server, b.now_ms, 1000 + i, REQUEST, m.bytes, m.len, &r) == SECURE_ANSWER;
    }
    assert_int_equal(answered, 12);
    b.now_ms += 1000;
    meet(&b);
    secure_server_count(b.server, &counts);
    assert_int_equal(counts.limited, 188);
    both_close(&b);
}

/* A few flooding connections can use up only half of the handshakes allowed. */
TEST(test_a_flood_leaves_room)
{
    struct secure_result r;
    struct message m;
    struct both b;
    int answered = 0;

    both_limited(&b, &(struct secure_limits){.per_connection = 20, .handshakes = 100});
    for (uint32_t i = 0; i < 1000; i++) {
        m.len = secure_initiator_hello(&b.initiator, m.bytes);
        answered +=
            secure_server_take(b.server, b.now_ms, 1000 + i % 10, REQUEST, m.bytes, m.len, &r) == SECURE_ANSWER;
    }
    assert_int_equal(answered, 50);
    meet(&b);
    both_close(&b);
}

/* Sends the same HELLO `n` times on a connection. Returns how many were answered. */
static int greet(struct both *b, uint32_t connection, int n)
{
    struct secure_result r;
    struct message m;
    int answered = 0;

    m.len = secure_initiator_hello(&b->initiator, m.bytes);
    for (int i = 0; i < n; i++)
        answered +=
            secure_server_take(b->server, b->now_ms, connection, REQUEST, m.bytes, m.len, &r) == SECURE_ANSWER;
    return answered;
}

/* A flooding connection uses up only its own limit, whatever the other connections' numbers are. */
TEST(test_connections_share_no_limit)
{
    struct both b;

    both_limited(&b, &(struct secure_limits){.handshakes = 1000000});
    greet(&b, 1, 100);
    for (uint32_t connection = 2; connection < 1500; connection++)
        assert_int_equal(greet(&b, connection, 1), 1);
    assert_int_equal(greet(&b, 1, 1), 0);
    for (uint32_t i = 1; i < 100; i++)
        assert_int_equal(greet(&b, 1 + (i << 16), 1), 1);
    both_close(&b);
}

/* A busy server reads a flood too slowly to reach a limit per second. It must still stop working for it. */
TEST(test_a_slowly_read_flood_gets_no_work)
{
    struct both b;
    int answered = 0;

    both_open(&b);
    for (int i = 0; i < 50; i++, b.now_ms += 200)
        answered += greet(&b, 1, 1);
    assert_int_equal(answered, 5);
    both_close(&b);
}

/* If the server is so slow that flooding connections seem to pause, they get a twentieth of the total. */
TEST(test_unfinished_handshakes_share_a_small_limit)
{
    struct both b;
    int answered = 0;

    both_limited(&b, &(struct secure_limits){.handshakes = 100});
    for (int i = 0; i < 6; i++) {
        b.now_ms += 1000;
        answered = 0;
        for (uint32_t connection = 100; connection < 130; connection++)
            answered += greet(&b, connection, 1);
    }
    assert_int_equal(answered, 5);
    meet(&b);
    both_close(&b);
}

/* An initiator that got no answer in time begins again in the same second. A lasting flood leaves room for
 * that. */
TEST(test_a_flood_leaves_room_for_a_second_try)
{
    struct both b;

    both_limited(&b, &(struct secure_limits){.handshakes = 100});
    for (int i = 0; i < 21; i++) {
        b.now_ms += 100;
        for (uint32_t connection = 100; connection < 110; connection++)
            greet(&b, connection, 20);
    }
    assert_int_equal(greet(&b, 1, 1), 1);
    b.now_ms += 250;
    meet(&b);
    both_close(&b);
}

/* An initiator whose handshakes failed is answered after a pause. A session restores its whole limit. */
TEST(test_a_session_ends_the_pauses)
{
    struct both b;

    both_open(&b);
    greet(&b, 1, 100);
    b.now_ms += 1000;
    for (int i = 0; i < 20; i++)
        meet_anew(&b);
    assert_int_equal(greet(&b, 1, 1), 0);
    both_close(&b);
}

/* New handshakes overwrite unfinished ones. */
TEST(test_greetings_alone_cost_no_memory)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_limited(&b, &(struct secure_limits){.handshakes = 1000000, .per_connection = 1000000});
    for (int i = 0; i < 5000; i++) {
        m.len = secure_initiator_hello(&b.initiator, m.bytes);
        assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    }
    meet(&b);
    both_close(&b);
}

TEST(test_silent_sessions_end)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    b.now_ms += 7199999;
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    b.now_ms += 7200000;
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    assert_int_equal(secure_kind_of(r.out, r.out_len), SECURE_KIND_RESET);
    both_close(&b);
}

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };

/* Sends a request, and returns the session in which the server has accepted it. */
static uint64_t deliver_request(struct both *b)
{
    struct secure_result r;
    struct message m;

    ask(b, "x", &m);
    assert_int_equal(to_server(b, &m, &r), SECURE_DATA);
    return r.session;
}

/* A released initiator sends one more request with its old keys while it renews them. If it last spoke just
 * before the renewal was due, and then was silent for as long as it may, these are three hours old. */
TEST(test_old_keys_work_during_a_late_renewal)
{
    struct secure_result r;
    struct message m;
    uint64_t first;
    struct both b;

    both_open(&b);
    meet(&b);
    b.now_ms += HOUR_MS - 1;
    deliver_request(&b);
    b.now_ms += 2 * HOUR_MS - 1;
    first = deliver_request(&b);
    b.now_ms += MINUTE_MS;
    meet(&b);
    m.len = secure_server_seal(b.server, first, REQUEST, "late", 4, m.bytes);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_DATA);
    both_close(&b);
}

TEST(test_a_session_ends_unless_it_is_renewed)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    b.now_ms += 100ULL * HOUR_MS;
    meet(&b);
    for (int i = 0; i < 4; i++) {
        b.now_ms += i == 0 ? HOUR_MS - 1 : HOUR_MS;
        deliver_request(&b);
    }
    b.now_ms++;
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    assert_int_equal(sessions_of(&b), 0);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_CLOSED);
    meet(&b);
    deliver_request(&b);
    both_close(&b);
}

/* Each handshake has its own minute, also after the server has reused all of its slots. */
TEST(test_a_pending_handshake_expires)
{
    static const unsigned n_earlier[] = {0, 4200};

    for (size_t i = 0; i < sizeof n_earlier / sizeof *n_earlier; i++) {
        struct handshake late = {0}, slow;
        struct secure_result r;
        struct both b;

        both_limited(&b, &(struct secure_limits){.handshakes = 100000, .per_connection = 100000});
        late.hello.len = secure_initiator_hello(&b.initiator, late.hello.bytes);
        for (unsigned n = 0; n < n_earlier[i]; n++)
            assert_int_equal(to_server(&b, &late.hello, &r), SECURE_ANSWER);
        shake_as_far_as_auth(&b, &late);
        b.now_ms++;
        shake_as_far_as_auth(&b, &slow);
        b.now_ms += MINUTE_MS - 1;
        assert_int_equal(to_server(&b, &late.auth, &r), SECURE_NOTHING);
        assert_int_equal(to_server(&b, &slow.auth, &r), SECURE_ANSWER);
        assert_int_equal(sessions_of(&b), 1);
        both_close(&b);
    }
}

/*
 * Without memory for another session, the initiator gets no answer. Existing sessions and the next handshake
 * still work.
 */
static void session_without_memory(struct both *b, size_t there, long n)
{
    struct secure_initiator first = b->initiator;
    struct secure_result r;
    struct handshake h;
    struct message m;

    secure_initiator_init(&b->initiator, &b->caller_identity, caller_accept, b);
    shake_as_far_as_auth(b, &h);
    countdown_set(n);
    if (to_server(b, &h.auth, &r) != SECURE_NOTHING)
        assert_true(countdown_seen() < n);
    else
        assert_int_equal(sessions_of(b), there);
    countdown_set(0);
    if (there > 0) {
        m.len = secure_initiator_seal(&first, REQUEST, "x", 1, m.bytes);
        assert_int_equal(to_server(b, &m, &r), SECURE_DATA);
    }
    meet_anew(b);
}

/*
 * Memory is allocated for the very first session, for a key's first session, and to grow the table at the 65th.
 */
TEST(test_no_memory_for_a_session)
{
    static const size_t there[] = {0, 1, 64};

    for (size_t i = 0; i < sizeof there / sizeof there[0]; i++) {
        for (long n = 1; n < 8; n++) {
            struct both b;

            both_limited(&b, &(struct secure_limits){.handshakes = 1000000, .per_connection = 1000000});
            for (size_t k = 0; k < there[i]; k++)
                meet_anew(&b);
            session_without_memory(&b, there[i], n);
            both_close(&b);
        }
    }
}

TEST(test_no_memory_for_a_server)
{
    struct identity self;

    identity_generate(&self);
    countdown_set(1);
    assert_null(secure_server_new(&self, &(struct secure_limits){0}, server_accept, NULL, NULL));
    countdown_set(0);
    secure_server_free(NULL);
}
