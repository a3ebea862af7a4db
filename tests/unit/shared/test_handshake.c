/* test_handshake: runs both ends of handshake.h in one process, with the test carrying the messages. */
#include "tests/lib/test.h"
#include "tests/unit/shared/secure_kit.h"

#include "libtx/shared/net/handshake_internal.h"

TEST(test_a_question_and_its_answer)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    ask(&b, "commit", &m);
    assert_null(memmem(m.bytes, m.len, "commit", 6));
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    assert_content(&r, "commit");
    assert_true(key_equal(r.key, b.caller_identity.public_key));
    m.len = secure_server_seal(b.server, r.session, REQUEST, "committed", 9, m.bytes);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_DATA);
    assert_content(&r, "committed");
    both_close(&b);
}

TEST(test_an_empty_message)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    ask(&b, "", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    assert_int_equal(r.len, 0);
    both_close(&b);
}

/* A message with any bit flipped has no effect, and the genuine one still works afterwards. */
TEST(test_no_bit_can_be_changed)
{
    struct secure_result r;
    struct message m, genuine;
    struct handshake h;
    struct both b;

    both_open(&b);
    meet(&b);
    ask(&b, "commit", &genuine);
    for (size_t bit = 0; bit < genuine.len * 8; bit++) {
        copy_of(&m, &genuine);
        m.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_not_equal(to_server(&b, &m, &r), SECURE_DATA);
    }
    assert_int_equal(to_server(&b, &genuine, &r), SECURE_DATA);
    shake(&b, &h);
    for (size_t bit = 0; bit < h.ready.len * 8; bit++) {
        copy_of(&m, &h.ready);
        m.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    }
    assert_int_equal(to_caller(&b, &h.ready, &r), SECURE_OPENED);
    both_close(&b);
}

TEST(test_no_bit_of_a_greeting_can_be_changed)
{
    struct secure_result r;
    struct message m, welcome;
    struct both b;

    both_open(&b);
    m.len = secure_initiator_hello(&b.initiator, m.bytes);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    take_out(&welcome, &r);
    /* Flips each bit of the server's welcome, and then of the initiator's reply. */
    for (size_t bit = 0; bit < welcome.len * 8; bit++) {
        copy_of(&m, &welcome);
        m.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    }
    assert_int_equal(to_caller(&b, &welcome, &r), SECURE_ANSWER);
    take_out(&welcome, &r);
    for (size_t bit = 0; bit < welcome.len * 8; bit++) {
        copy_of(&m, &welcome);
        m.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    }
    assert_int_equal(to_server(&b, &welcome, &r), SECURE_ANSWER);
    both_close(&b);
}

TEST(test_a_message_counts_once)
{
    struct secure_result r;
    struct message m, again;
    struct both b;

    both_open(&b);
    meet(&b);
    ask(&b, "commit", &m);
    copy_of(&again, &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    assert_int_equal(to_server(&b, &again, &r), SECURE_NOTHING);
    both_close(&b);
}

static uint64_t number_of(const struct message *m)
{
    return secure_get_u64(m->bytes + HEAD + 8);
}

/* Both ends seal with secure_link_seal(), and a memory snapshot copies the link. */
TEST(test_copies_of_one_end_share_no_nonce)
{
    enum { COPIES = 8, EACH = 8 };
    uint64_t numbers[COPIES * EACH];
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    for (size_t i = 0; i < COPIES; i++) {
        struct secure_link copy = b.initiator.link;

        for (size_t k = i * EACH; k < (i + 1) * EACH; k++) {
            m.len = secure_link_seal(&copy, REQUEST, "x", 1, m.bytes);
            numbers[k] = number_of(&m);
            for (size_t earlier = 0; earlier < k; earlier++)
                assert_int_not_equal(numbers[earlier], numbers[k]);
        }
    }
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    both_close(&b);
}

static void fill_zeros(void *const out, const size_t len)
{
    memset(out, 0, len);
}

static void fill_ones(void *const out, const size_t len)
{
    memset(out, 0xff, len);
}

static void ask_drawing(struct both *b, void (*fill)(void *const out, const size_t len), struct message *m)
{
    randombytes_implementation fixed = {.buf = fill};

    randombytes_set_implementation(&fixed);
    m->len = secure_initiator_seal(&b->initiator, REQUEST, "x", 1, m->bytes);
    randombytes_set_implementation(&randombytes_sysrandom_implementation);
}

/* Gives the message the smallest possible number. */
static void ask_with_next_number(struct both *b, struct message *m)
{
    ask_drawing(b, fill_zeros, m);
}

/* A released initiator does not renew worn keys, so a server's numbers must last for its whole session. */
TEST(test_worn_keys_take_smaller_steps_and_never_wrap)
{
    const uint64_t half = UINT64_C(1) << 63, small_step = UINT64_C(1) << 31;
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    ask_drawing(&b, fill_ones, &m);
    assert_int_equal(number_of(&m), UINT64_C(1) << 40);
    b.initiator.link.sent = half;
    ask_drawing(&b, fill_ones, &m);
    assert_int_equal(number_of(&m), half + small_step);
    b.initiator.link.sent = UINT64_MAX - SECURE_WINDOW - small_step;
    ask_drawing(&b, fill_ones, &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    ask_drawing(&b, fill_ones, &m);
    assert_int_equal(m.len, 0);
    both_close(&b);
}

/* Messages within the replay window are accepted once, in any order. Older ones are dropped. */
TEST(test_the_window)
{
    enum { N = SECURE_WINDOW + 200 };
    static struct message sent[N];
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    for (size_t i = 0; i < N; i++)
        ask_with_next_number(&b, &sent[i]);
    copy_of(&m, &sent[N - 1]);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    for (size_t i = N - 1; i-- > 0;) {
        copy_of(&m, &sent[i]);
        assert_int_equal(to_server(&b, &m, &r), i + SECURE_WINDOW >= N ? SECURE_DATA : SECURE_NOTHING);
        copy_of(&m, &sent[i]);
        assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    }
    both_close(&b);
}

/* A jump beyond the whole replay window clears all of its marks. */
TEST(test_the_window_after_a_leap)
{
    struct secure_result r;
    struct message m, late;
    struct both b;

    both_open(&b);
    meet(&b);
    for (int i = 0; i < 3 * SECURE_WINDOW; i++) {
        ask_with_next_number(&b, &m);
        if (i % 2 == 0)
            assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    }
    b.initiator.link.sent += 5 * SECURE_WINDOW;
    ask_with_next_number(&b, &late);
    ask_with_next_number(&b, &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    assert_int_equal(to_server(&b, &late, &r), SECURE_DATA);
    both_close(&b);
}

TEST(test_an_answer_belongs_to_its_question)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    m.len = secure_server_seal(b.server, r.session, REQUEST + 1, "to another", 10, m.bytes);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    ask(&b, "x", &m);
    assert_int_equal(secure_server_take(b.server, b.now_ms, 1, REQUEST + 1, m.bytes, m.len, &r),
                     SECURE_NOTHING);
    both_close(&b);
}

/* A message cannot be reflected to its sender or replayed in another session. */
TEST(test_no_message_serves_elsewhere)
{
    struct secure_result r;
    struct message m, first;
    struct both b, other;

    both_open(&b);
    meet(&b);
    ask(&b, "x", &first);
    copy_of(&m, &first);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    meet(&b); /* another session on the same connection */
    copy_of(&m, &first);
    secure_put_u64(m.bytes + HEAD, b.initiator.link.id);
    assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    both_open(&other);
    meet(&other);
    copy_of(&m, &first);
    secure_put_u64(m.bytes + HEAD, other.initiator.link.id);
    assert_int_equal(to_server(&other, &m, &r), SECURE_NOTHING);
    both_close(&b);
    both_close(&other);
}

TEST(test_an_unknown_caller_is_refused)
{
    struct secure_result r;
    struct handshake h;
    struct both b;

    both_open(&b);
    b.server_trusts = false;
    shake(&b, &h);
    assert_int_equal(b.refused, 1);
    assert_int_equal(to_caller(&b, &h.ready, &r), SECURE_REFUSED);
    assert_non_null(strstr(b.initiator.why, "txadmin key add"));
    assert_int_equal(secure_initiator_seal(&b.initiator, REQUEST, "x", 1, h.ready.bytes), 0);
    both_close(&b);
}

/* The server stays silent instead of refusing, because it may yet learn the initiator's key. */
TEST(test_a_caller_that_is_not_known_yet)
{
    struct secure_result r;
    struct message hello, m;
    struct both b;

    both_open(&b);
    b.server_trusts = false;
    b.silent = true;
    hello.len = secure_initiator_hello(&b.initiator, hello.bytes);
    assert_int_equal(to_server(&b, &hello, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    b.server_trusts = true;
    meet(&b);
    both_close(&b);
}

TEST(test_an_unknown_server_learns_nothing)
{
    struct secure_result r;
    char text[KEY_TEXT_SIZE];
    struct message m;
    struct both b;

    both_open(&b);
    b.caller_trusts = false;
    m.len = secure_initiator_hello(&b.initiator, m.bytes);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_REFUSED);
    key_format(b.server_identity.public_key, text);
    assert_non_null(strstr(b.initiator.why, text));
    both_close(&b);
}

/* A man in the middle cannot pose as the server without its secret key. */
TEST(test_nobody_gets_between)
{
    struct secure_result r;
    struct message hello, m;
    struct both b, middle;

    both_open(&b);
    both_open(&middle);
    hello.len = secure_initiator_hello(&b.initiator, hello.bytes);
    copy_of(&m, &hello);
    assert_int_equal(to_server(&middle, &m, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_REFUSED);
    assert_non_null(strstr(b.initiator.why, "keys file"));
    /* The attacker shows the server's public key, but cannot sign for it. */
    memcpy(middle.server_identity.public_key, b.server_identity.public_key, KEY_SIZE);
    hello.len = secure_initiator_hello(&b.initiator, hello.bytes);
    copy_of(&m, &hello);
    assert_int_equal(to_server(&middle, &m, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_REFUSED);
    assert_non_null(strstr(b.initiator.why, "signature"));
    both_close(&b);
    both_close(&middle);
}

/* Replaying a recorded handshake opens no second session. */
TEST(test_a_handshake_serves_once)
{
    struct secure_result r;
    struct handshake h;
    struct message m;
    struct both b;

    both_open(&b);
    shake(&b, &h);
    copy_of(&m, &h.auth);
    assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    copy_of(&m, &h.hello);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER); /* only the initiator could read this answer */
    copy_of(&m, &h.auth);
    assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    assert_int_equal(sessions_of(&b), 1);
    both_close(&b);
}

TEST(test_a_restarted_server_says_so)
{
    struct secure_result r;
    struct message m, forged;
    struct both b;

    both_open(&b);
    meet(&b);
    secure_head(forged.bytes, SECURE_KIND_RESET);
    secure_put_u64(forged.bytes + HEAD, b.initiator.link.id + 1);
    forged.len = RESET_BYTES;
    assert_int_equal(to_caller(&b, &forged, &r), SECURE_NOTHING);
    secure_server_free(b.server);
    b.server = secure_server_new(&b.server_identity, &(struct secure_limits){0}, server_accept, NULL, &b);
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_CLOSED);
    meet(&b);
    both_close(&b);
}

/* After opening a new session, the initiator still accepts answers from the previous one. */
TEST(test_a_session_follows_another)
{
    struct secure_result r;
    struct message m;
    uint64_t first;
    struct both b;

    both_open(&b);
    meet(&b);
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    first = r.session;
    meet(&b);
    m.len = secure_server_seal(b.server, first, REQUEST, "late", 4, m.bytes);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_DATA);
    for (int i = 0; i < 5; i++)
        meet(&b);
    assert_int_equal(secure_server_seal(b.server, first, REQUEST, "late", 4, m.bytes), 0);
    assert_int_equal(sessions_of(&b), 2);
    both_close(&b);
}

/* The peer is the key of the open session, whoever answers a renewal and however that ends. */
TEST(test_a_refused_renewal_keeps_the_peer)
{
    struct secure_result r;
    uint8_t first[KEY_SIZE];
    struct both b, stranger;
    struct handshake h;
    struct message m;

    both_open(&b);
    both_open(&stranger);
    meet(&b);
    memcpy(first, b.server_identity.public_key, KEY_SIZE);
    m.len = secure_initiator_hello(&b.initiator, m.bytes);
    assert_int_equal(to_server(&stranger, &m, &r), SECURE_ANSWER);
    take_out(&m, &r);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_REFUSED);
    assert_true(b.initiator.open);
    assert_memory_equal(b.initiator.peer, first, KEY_SIZE);
    /* Another trusted key answers, and refuses the initiator. */
    identity_generate(&b.server_identity);
    b.server_trusts = false;
    shake(&b, &h);
    assert_memory_equal(b.initiator.peer, first, KEY_SIZE);
    assert_int_equal(to_caller(&b, &h.ready, &r), SECURE_REFUSED);
    assert_memory_equal(b.initiator.peer, first, KEY_SIZE);
    b.server_trusts = true;
    meet(&b);
    both_close(&b);
    both_close(&stranger);
}

/* A handshake can close an old session only if that belongs to the same key. */
TEST(test_nobody_ends_anothers_session)
{
    struct secure_initiator first;
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    first = b.initiator;
    identity_generate(&b.caller_identity);
    secure_initiator_init(&b.initiator, &b.caller_identity, caller_accept, &b);
    b.initiator.has_old = true;
    b.initiator.old.id = first.link.id;
    meet(&b);
    assert_int_equal(sessions_of(&b), 2);
    m.len = secure_initiator_seal(&first, REQUEST, "x", 1, m.bytes);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    both_close(&b);
}

/* The initiator ignores truncated and duplicate messages. */
TEST(test_what_the_caller_does_not_await)
{
    struct secure_result r;
    struct handshake h;
    struct message m, again;
    struct both b;

    both_open(&b);
    shake(&b, &h);
    copy_of(&m, &h.welcome);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    copy_of(&m, &h.ready);
    m.len--;
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    copy_of(&m, &h.ready);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_OPENED);
    copy_of(&m, &h.ready);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    /* Anybody can encrypt for the key of the finished handshake, which is wiped to zeros. */
    secure_wrap(m.bytes, HEAD, (const uint8_t[READY_SECRET]){READY_OPEN}, READY_SECRET, b.initiator.rx);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_DATA);
    m.len = secure_server_seal(b.server, r.session, REQUEST, "", 0, m.bytes);
    m.len--; /* too short even for the authentication tag */
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    m.len++;
    copy_of(&again, &m);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_DATA);
    assert_int_equal(to_caller(&b, &again, &r), SECURE_NOTHING);
    both_close(&b);
}

TEST(test_a_dropped_key_has_no_session)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    meet(&b);
    secure_server_drop(b.server, b.caller_identity.public_key);
    secure_server_drop(b.server, b.server_identity.public_key); /* this key has no session */
    ask(&b, "x", &m);
    assert_int_equal(to_server(&b, &m, &r), SECURE_ANSWER);
    assert_int_equal(secure_kind_of(r.out, r.out_len), SECURE_KIND_RESET);
    both_close(&b);
}

TEST(test_garbage)
{
    struct secure_result r;
    struct message m;
    struct both b;

    both_open(&b);
    meet(&b);
    for (int i = 0; i < 20000; i++) {
        m.len = randombytes_uniform(200);
        randombytes_buf(m.bytes, m.len);
        if (m.len >= HEAD)
            secure_head(m.bytes, (enum secure_kind)(1 + i % 8));
        (void)to_server(&b, &m, &r);
        assert_int_not_equal(to_caller(&b, &m, &r), SECURE_DATA);
        assert_true(b.initiator.open);
    }
    both_close(&b);
}

/* A low-order public key makes the shared secret zero, whatever the other key is. */
TEST(test_a_key_of_low_order_is_refused)
{
    struct secure_result r;
    struct message hello, m;
    struct both b;

    both_open(&b);
    hello.len = secure_initiator_hello(&b.initiator, hello.bytes);
    copy_of(&m, &hello);
    memset(m.bytes + HEAD, 0, EPHEMERAL);
    assert_int_equal(to_server(&b, &m, &r), SECURE_NOTHING);
    assert_int_equal(to_server(&b, &hello, &r), SECURE_ANSWER);
    take_out(&m, &r);
    memset(m.bytes + HEAD + 8, 0, EPHEMERAL);
    assert_int_equal(to_caller(&b, &m, &r), SECURE_NOTHING);
    both_close(&b);
}
