/* test_channel: encrypted requests and replies over nanomsg. The handshake runs automatically, survives a
 * restart of the server, and reports why it fails. */
#include <arpa/inet.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <sodium.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/net/handshake_internal.h"
#include "libtx/shared/net/stream.h"
#include "tests/lib/mocks/stopped_clock.h"
#include "tests/lib/proxies/sp.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

enum { LIMIT = 1 << 20, WAIT_MS = 5000, STEP_MS = 5, AGAIN_MS = 1000 /* pause after a refusal */ };
enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };

struct line {
    struct identity server_identity, caller_identity;
    struct channel_security server_security, caller_security;
    struct channel server, caller;
    bool server_trusts, caller_trusts;
    unsigned refused;
    uint8_t seen[KEY_SIZE]; /* the key of the last request's sender */
    char address[64];
};

static bool server_accept(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct line *l = ctx;

    return l->server_trusts && key_equal(key, l->caller_identity.public_key);
}

static bool caller_accept(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct line *l = ctx;

    return l->caller_trusts && key_equal(key, l->server_identity.public_key);
}

static bool on_refused(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct line *l = ctx;

    (void)key;
    l->refused++;
    return true;
}

static void server_open(struct line *l)
{
    struct tx_error e;

    if (channel_listen(&l->server, l->address, LIMIT,
                       l->server_security.self != NULL ? &l->server_security : NULL, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

static void line_open(struct line *l, bool server_secure, bool caller_secure)
{
    static unsigned n;

    *l = (struct line){.server_trusts = true, .caller_trusts = true};
    assert_true(sodium_init() >= 0);
    snprintf(l->address, sizeof l->address, "ipc:///tmp/assent-channel-%d-%u", (int)getpid(), n++);
    identity_generate(&l->server_identity);
    identity_generate(&l->caller_identity);
    l->server_security = (struct channel_security){.accept = server_accept, .refused = on_refused, .ctx = l};
    l->server_security.self = server_secure ? &l->server_identity : NULL;
    l->caller_security =
        (struct channel_security){.self = &l->caller_identity, .accept = caller_accept, .ctx = l};
    server_open(l);
    assert_int_equal(
        channel_dial(&l->caller, l->address, LIMIT, caller_secure ? &l->caller_security : NULL, NULL), TX_OK);
}

static void line_close(struct line *l)
{
    channel_close(&l->caller);
    channel_close(&l->server);
    unlink(l->address + strlen("ipc://"));
}

/* Echoes all pending requests. */
static void serve(struct line *l)
{
    struct channel_message m;

    while (channel_receive(&l->server, &m) == 1) {
        assert_int_equal(m.key != NULL, l->server_security.self != NULL);
        if (m.key != NULL)
            memcpy(l->seen, m.key, KEY_SIZE);
        (void)channel_reply(&l->server, &m.origin, m.data, m.len);
        channel_release(&m);
    }
}

/* Resends the text until a reply arrives. Returns false on a timeout or a wrong reply. */
static bool ask(struct line *l, uint32_t id, const char *text)
{
    struct channel_message m;
    /* Limit the failed sends too, because a stopped clock never repeats a lost handshake. */
    int sends_left = countdown_patience(4 * WAIT_MS) / STEP_MS;
    bool same;

    for (int i = 0; i < WAIT_MS / STEP_MS; i++) {
        if (i % 20 == 0 && channel_send(&l->caller, id, text, strlen(text)) != TX_OK && sends_left-- > 0)
            i--;
        serve(l);
        poll(NULL, 0, STEP_MS);
        if (channel_receive(&l->caller, &m) != 1)
            continue;
        same = m.id == id && m.len == strlen(text) && memcmp(m.data, text, m.len) == 0;
        channel_release(&m);
        return same;
    }
    return false;
}

static void run(struct line *l, int ms)
{
    struct channel_message m;

    for (int i = 0; i < ms / STEP_MS; i++) {
        channel_keep(&l->caller);
        serve(l);
        poll(NULL, 0, STEP_MS);
        if (channel_receive(&l->caller, &m) == 1)
            channel_release(&m);
    }
}

static void await_message(const struct channel *c)
{
    assert_int_equal(poll(&(struct pollfd){.fd = channel_fd(c), .events = POLLIN}, 1, WAIT_MS), 1);
}

/* Lets the channel process its next message. Returns whether that had content. */
static bool take_next(struct channel *c, struct reply_to *origin)
{
    uint64_t before = channel_count_traffic().received_messages;
    struct channel_message m;

    while (channel_count_traffic().received_messages == before) {
        await_message(c);
        if (channel_receive(c, &m) != 1)
            continue;
        if (origin != NULL)
            *origin = m.origin;
        channel_release(&m);
        return true;
    }
    return false;
}

/* Sends a request, and returns where the server must send its reply. */
static struct reply_to hold_request(struct line *l, uint32_t id)
{
    struct reply_to origin;

    assert_int_equal(channel_send(&l->caller, id, "x", 1), TX_OK);
    assert_true(take_next(&l->server, &origin));
    return origin;
}

/* Opens a session whose age the test controls. */
static void line_open_stopped(struct line *l)
{
    line_open(l, true, true);
    stopped_clock_begin(STOPPED_CLOCK_JUMP_MS);
    for (int ms = 0; !channel_ready(&l->caller); ms += STEP_MS) {
        assert_true(ms < countdown_patience(4 * WAIT_MS));
        serve(l);
        poll(NULL, 0, STEP_MS);
    }
}

/* Carries a handshake whose HELLO is on its way. */
static void finish_handshake(struct line *l)
{
    for (int i = 0; i < 2; i++) {
        assert_false(take_next(&l->server, NULL));
        assert_false(take_next(&l->caller, NULL));
    }
}

static void run_until_why(struct line *l, const char *why)
{
    for (int i = 0; i < 4 * WAIT_MS / STEP_MS && strstr(channel_why(&l->caller), why) == NULL; i++)
        run(l, STEP_MS);
    assert_non_null(strstr(channel_why(&l->caller), why));
}

SUITE(.tear_down = stopped_clock_end);

TEST(test_secured)
{
    struct line l;

    line_open(&l, true, true);
    assert_true(ask(&l, 1, "hello"));
    assert_true(key_equal(l.seen, l.caller_identity.public_key));
    for (uint32_t i = 2; i < 200; i++)
        assert_true(ask(&l, i, "and again"));
    assert_true(channel_ready(&l.caller));
    assert_string_equal(channel_why(&l.caller), "");
    line_close(&l);
}

TEST(test_clear)
{
    struct line l;

    line_open(&l, false, false);
    assert_true(ask(&l, 1, "hello"));
    line_close(&l);
}

/* The handshake completes before the first request. */
TEST(test_kept_ready)
{
    struct line l;

    line_open(&l, true, true);
    assert_false(channel_ready(&l.caller));
    run(&l, 500);
    assert_true(channel_ready(&l.caller));
    line_close(&l);
}

TEST(test_the_server_is_restarted)
{
    struct line l;

    line_open(&l, true, true);
    for (int i = 0; i < 3; i++) {
        assert_true(ask(&l, (uint32_t)i + 1, "hello"));
        channel_close(&l.server);
        server_open(&l);
    }
    assert_true(ask(&l, 9, "there you are"));
    line_close(&l);
}

TEST(test_a_dropped_key_comes_back_only_if_trusted)
{
    struct line l;
    uint64_t begun_ms;

    line_open(&l, true, true);
    assert_true(ask(&l, 1, "hello"));
    channel_drop(&l.server, l.caller_identity.public_key);
    assert_true(ask(&l, 2, "still believed"));
    l.server_trusts = false;
    channel_drop(&l.server, l.caller_identity.public_key);
    begun_ms = clock_now_ms();
    (void)channel_send(&l.caller, 3, "x", 1);
    run(&l, 500);
    assert_false(channel_ready(&l.caller));
    assert_non_null(strstr(channel_why(&l.caller), "txadmin key add"));
    assert_in_range(l.refused, 1, 1 + (clock_now_ms() - begun_ms) / AGAIN_MS);
    line_close(&l);
}

TEST(test_an_unknown_server)
{
    struct line l;

    line_open(&l, true, true);
    l.caller_trusts = false;
    run(&l, 500);
    assert_false(channel_ready(&l.caller));
    assert_non_null(strstr(channel_why(&l.caller), "is not in the keys file"));
    line_close(&l);
}

/* An end that requires encryption never falls back to clear text. */
TEST(test_one_end_in_clear_text)
{
    struct line l;

    line_open(&l, true, false);
    (void)channel_send(&l.caller, 1, "A", 1);
    poll(NULL, 0, 200);
    (void)channel_send(&l.caller, 1, "A", 1);
    run(&l, 300);
    assert_non_null(strstr(channel_why(&l.caller), "requires encryption"));
    line_close(&l);
    line_open(&l, false, true);
    run(&l, 600);
    assert_false(channel_ready(&l.caller));
    assert_non_null(strstr(channel_why(&l.caller), "sends clear text"));
    line_close(&l);
}

/* Anybody on the network can write a MISMATCH, so it must not affect an open session. */
TEST(test_a_mismatch_is_ignored_in_a_session)
{
    uint8_t mismatch[HEAD];
    struct reply_to origin;
    struct channel clear;
    struct line l;

    line_open_stopped(&l);
    origin = hold_request(&l, 1);
    clear = l.server;
    clear.server = NULL;
    secure_head(mismatch, SECURE_KIND_MISMATCH);
    assert_int_equal(channel_reply(&clear, &origin, mismatch, sizeof mismatch), TX_OK);
    assert_false(take_next(&l.caller, NULL));
    assert_false(channel_get_state(&l.caller).refused);
    assert_string_equal(channel_why(&l.caller), "");
    assert_true(ask(&l, 2, "still here"));
    line_close(&l);
}

TEST(test_a_changed_server_shows_the_current_cause)
{
    struct line l;

    line_open(&l, true, true);
    assert_true(ask(&l, 1, "hello"));
    channel_close(&l.server);
    l.server_security.self = NULL;
    server_open(&l);
    run_until_why(&l, "sends clear text");
    channel_close(&l.server);
    l.server_security.self = &l.server_identity;
    l.server_trusts = false;
    server_open(&l);
    run_until_why(&l, "txadmin key add");
    line_close(&l);
}

TEST(test_renewals_keep_a_session_for_days)
{
    struct reply_to origin;
    struct line l;

    line_open_stopped(&l);
    for (uint32_t hour = 1; hour <= 48; hour++) {
        origin = hold_request(&l, hour);
        stopped_clock_move(HOUR_MS);
        channel_keep(&l.caller);
        finish_handshake(&l);
        assert_int_equal(channel_reply(&l.server, &origin, "y", 1), TX_OK);
        assert_true(take_next(&l.caller, NULL));
    }
    assert_int_equal(channel_get_state(&l.caller).lost, 0);
    line_close(&l);
}

/* Either direction can run out of numbers long before the hour is over. */
TEST(test_worn_keys_are_renewed)
{
    for (int is_sending = 0; is_sending <= 1; is_sending++) {
        struct secure_initiator *initiator;
        struct reply_to origin;
        struct line l;
        uint64_t worn;

        line_open_stopped(&l);
        initiator = (struct secure_initiator *)l.caller.initiator; /* its first member */
        origin = hold_request(&l, 1);
        worn = initiator->link.id;
        *(is_sending ? &initiator->link.sent : &initiator->link.seen.top) = UINT64_C(1) << 63;
        stopped_clock_move(MINUTE_MS);
        channel_keep(&l.caller);
        assert_true(initiator->greeting);
        finish_handshake(&l);
        assert_int_not_equal(initiator->link.id, worn);
        assert_int_equal(channel_reply(&l.server, &origin, "y", 1), TX_OK);
        assert_true(!is_sending || take_next(&l.caller, NULL));
        assert_true(ask(&l, 2, "with new keys"));
        assert_int_equal(channel_get_state(&l.caller).lost, 0);
        line_close(&l);
    }
}

/* The initiator has its own limit, because a stolen session key would otherwise let somebody answer forever. */
TEST(test_a_frozen_initiator_shakes_hands_again)
{
    struct reply_to origin;
    struct line l;

    line_open_stopped(&l);
    origin = hold_request(&l, 1);
    assert_int_equal(channel_reply(&l.server, &origin, "y", 1), TX_OK);
    stopped_clock_move(4 * HOUR_MS);
    assert_false(take_next(&l.caller, NULL));
    assert_int_equal(channel_get_state(&l.caller).lost, 1);
    assert_true(ask(&l, 1, "again"));
    line_close(&l);
}

TEST(test_nothing_is_sent_with_expired_keys)
{
    struct line l;

    line_open_stopped(&l);
    stopped_clock_move(4 * HOUR_MS - 1);
    assert_int_equal(channel_send(&l.caller, 1, "x", 1), TX_OK);
    stopped_clock_move(1);
    assert_int_equal(channel_send(&l.caller, 2, "x", 1), TX_EBUSY);
    assert_false(channel_get_state(&l.caller).refused);
    line_close(&l);
}

TEST(test_the_previous_session_expires_too)
{
    struct reply_to origin;
    struct line l;

    line_open_stopped(&l);
    origin = hold_request(&l, 1);
    stopped_clock_move(HOUR_MS);
    channel_keep(&l.caller);
    finish_handshake(&l);
    stopped_clock_move(3 * HOUR_MS - 1);
    assert_int_equal(channel_reply(&l.server, &origin, "y", 1), TX_OK);
    assert_true(take_next(&l.caller, NULL));
    stopped_clock_move(1);
    assert_int_equal(channel_reply(&l.server, &origin, "y", 1), TX_OK);
    assert_false(take_next(&l.caller, NULL));
    assert_true(channel_get_state(&l.caller).open);
    line_close(&l);
}

/* The initiator finds a WELCOME that has waited for a minute. It begins again at once, and needs no timeout. */
TEST(test_a_stale_handshake_is_begun_again)
{
    uint64_t first;
    struct line l;

    line_open_stopped(&l);
    first = hold_request(&l, 1).session;
    stopped_clock_move(HOUR_MS);
    channel_keep(&l.caller);
    assert_false(take_next(&l.server, NULL));
    stopped_clock_move(MINUTE_MS);
    assert_false(take_next(&l.caller, NULL));
    finish_handshake(&l);
    assert_int_not_equal(hold_request(&l, 2).session, first);
    line_close(&l);
}

static unsigned key_pairs, key_pair_ms;

/* Replaces libsodium's function, to count its calls and to make them slow. */
int crypto_kx_keypair(unsigned char pk[crypto_kx_PUBLICKEYBYTES], unsigned char sk[crypto_kx_SECRETKEYBYTES])
{
    key_pairs++;
    stopped_clock_move(key_pair_ms);
    randombytes_buf(sk, crypto_kx_SECRETKEYBYTES);
    return crypto_scalarmult_base(pk, sk);
}

TEST(test_no_key_pairs_are_made_without_a_connection)
{
    struct line l;

    line_open(&l, true, true);
    channel_close(&l.caller);
    channel_close(&l.server);
    assert_int_equal(channel_dial(&l.caller, l.address, LIMIT, &l.caller_security, NULL), TX_OK);
    key_pairs = 0;
    for (int i = 0; i < 100; i++)
        channel_keep(&l.caller);
    assert_in_range(key_pairs, 0, 1);
    server_open(&l);
    assert_true(ask(&l, 1, "back"));
    line_close(&l);
}

TEST(test_a_slow_server_takes_few_handshakes_at_a_time)
{
    enum { CALLERS = 10 };
    struct channel callers[CALLERS];
    struct channel_message m;
    struct line l;

    line_open_stopped(&l);
    for (int i = 0; i < CALLERS; i++) {
        assert_int_equal(channel_dial(&callers[i], l.address, LIMIT, &l.caller_security, NULL), TX_OK);
        for (int k = 0; k < 5; k++) {
            poll(NULL, 0, STEP_MS);
            channel_keep(&callers[i]);
        }
    }
    key_pairs = 0;
    key_pair_ms = 10;
    assert_int_equal(channel_receive(&l.server, &m), 0);
    key_pair_ms = 0;
    assert_in_range(key_pairs, 0, 2);
    for (int i = 0; i < CALLERS; i++)
        channel_close(&callers[i]);
    line_close(&l);
}

/* A forked child must not send, because it would reuse its parent's message numbers. */
TEST(test_a_child_says_nothing)
{
    struct line l;
    int status;
    pid_t pid;

    line_open(&l, true, true);
    assert_true(ask(&l, 1, "hello"));
    pid = fork();
    if (pid == 0)
        _exit(channel_send(&l.caller, 2, "x", 1) == TX_EIO ? 0 : 1);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    assert_true(ask(&l, 3, "still here"));
    line_close(&l);
}

TEST(test_large_messages)
{
    static char text[LIMIT];
    struct line l;

    memset(text, 'x', sizeof text - 1);
    line_open(&l, true, true);
    assert_true(ask(&l, 1, text));
    line_close(&l);
}

/* A partly sent message blocks the next one, but the connection must not count as lost. */
TEST(test_busy_is_not_lost)
{
    enum { SIZE = 8 << 20 /* more than the kernel takes at once */ };
    static const uint8_t greeting[SP_HEAD] = {0, 'S', 'P', 0, 0, SP_REQ + 1, 0, 0};
    static uint8_t large[SIZE];
    int listener = sp_socket_listen("tcp://127.0.0.1:0");
    struct sockaddr_in at;
    socklen_t size = sizeof at;
    struct channel caller;
    struct sp server;
    char address[64];

    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &size), 0);
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", ntohs(at.sin_port));
    assert_int_equal(channel_dial(&caller, address, LIMIT, NULL, NULL), TX_OK);
    server = (struct sp){.fd = accept(listener, NULL, NULL), .address = address};
    assert_true(sp_write(&server, greeting, sizeof greeting));
    for (int i = 0; i < WAIT_MS / STEP_MS && !channel_ready(&caller); i++)
        poll(NULL, 0, STEP_MS);
    assert_int_equal(channel_send(&caller, 1, large, sizeof large), TX_OK);
    assert_int_equal(channel_send(&caller, 2, "x", 1), TX_EBUSY);
    assert_true(channel_ready(&caller));
    sp_close(&server);
    for (int i = 0; i < WAIT_MS / STEP_MS && channel_ready(&caller); i++)
        poll(NULL, 0, STEP_MS);
    assert_false(channel_ready(&caller));
    channel_close(&caller);
    close(listener);
}
