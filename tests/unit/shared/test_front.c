/* test_front: the server's end admits keys within its limits, holds back callers that it cannot keep up with,
 * and bounds the replies that they leave unread. */
#include <dirent.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/channel.h"
#include "tests/lib/mocks/stopped_clock.h"
#include "tests/lib/proxies/sp.h"
#include "tests/unit/countdown.h"
#include "tests/unit/identity_tls.h"

enum { LIMIT = 1 << 20, WAIT_MS = 20000, CALLERS = 20, KEYS = 3, MINUTE_MS = 60000, STREAM_DESCRIPTORS = 3 };

static struct {
    char address[64];
    struct channel server, callers[CALLERS];
    struct channel_security security, of_callers[KEYS];
    struct identity keys[KEYS];
    bool is_revoked[KEYS], may_become_known;
    unsigned n_refusals;
} x;

/* Repeats the statement that follows until the condition holds. */
#define AWAIT(condition)                                               \
    for (int left = countdown_patience(WAIT_MS); !(condition); left--) \
        if (poll(NULL, 0, 1) < 0 || left == 0)                         \
            fail_msg("waited in vain for " #condition);                \
        else

static bool is_known(void *ctx, const uint8_t key[KEY_SIZE])
{
    (void)ctx;
    for (size_t i = 0; i < KEYS; i++) {
        if (key_equal(key, x.keys[i].public_key))
            return !x.is_revoked[i];
    }
    return true;
}

static bool on_refused(void *ctx, const uint8_t key[KEY_SIZE])
{
    (void)ctx;
    (void)key;
    x.n_refusals++;
    return !x.may_become_known;
}

static bool trusts_all(void *ctx, const uint8_t key[KEY_SIZE])
{
    (void)ctx;
    (void)key;
    return true;
}

static void listen_with(struct channel_limits limits)
{
    x.security.limits = limits;
    assert_int_equal(channel_listen(&x.server, x.address, LIMIT, &x.security, NULL), TX_OK);
}

/* Lets the server judge keys. No request may be waiting. */
static void judge(void)
{
    struct channel_message m;

    assert_int_equal(channel_receive(&x.server, &m), 0);
}

static struct channel *dial(size_t i, size_t key)
{
    assert_int_equal(channel_dial(&x.callers[i], x.address, LIMIT, &x.of_callers[key], NULL), TX_OK);
    return &x.callers[i];
}

static struct channel *connect_caller(size_t i, size_t key)
{
    struct channel *c = dial(i, key);

    AWAIT(channel_ready(c))
    judge();
    return c;
}

/* Returns the next request's origin. */
static struct reply_to take_request(void)
{
    struct channel_message m;

    AWAIT(channel_receive(&x.server, &m) == 1)
    continue;
    channel_release(&m);
    return m.origin;
}

static void speak(struct channel *c)
{
    assert_int_equal(channel_send(c, 1, "x", 1), TX_OK);
    (void)take_request();
}

static bool is_cut(struct channel *c)
{
    return !channel_ready(c);
}

static bool has_request(void)
{
    return poll(&(struct pollfd){.fd = channel_fd(&x.server), .events = POLLIN}, 1, 0) == 1;
}

FIXTURE(set_up)
{
    struct identity own;

    memset(&x, 0, sizeof x);
    snprintf(x.address, sizeof x.address, "ipc:///tmp/assent-front-%d", (int)getpid());
    x.server.socket = -1;
    for (size_t i = 0; i < CALLERS; i++)
        x.callers[i].socket = -1;
    identity_generate(&own);
    x.security =
        (struct channel_security){.tls = identity_tls(&own), .accept = is_known, .refused = on_refused};
    for (size_t i = 0; i < KEYS; i++) {
        identity_generate(&x.keys[i]);
        x.of_callers[i] = (struct channel_security){.tls = identity_tls(&x.keys[i]), .accept = trusts_all};
    }
}

FIXTURE(tear_down)
{
    channel_close(&x.server);
    for (size_t i = 0; i < CALLERS; i++)
        channel_close(&x.callers[i]);
    (void)stopped_clock_end(NULL);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Admission */

TEST(test_a_further_connection_replaces_the_one_silent_longest)
{
    struct channel *first, *second, *third;

    listen_with((struct channel_limits){.connections = 2});
    first = connect_caller(0, 0);
    second = connect_caller(1, 1);
    speak(first);
    third = connect_caller(2, 2);
    AWAIT(is_cut(second))
    continue;
    assert_true(channel_ready(first) && channel_ready(third));
}

TEST(test_a_key_replaces_only_its_own_connections)
{
    struct channel *other, *first, *second, *third;

    listen_with((struct channel_limits){.per_key = 2});
    other = connect_caller(0, 1);
    first = connect_caller(1, 0);
    second = connect_caller(2, 0);
    speak(first);
    third = connect_caller(3, 0);
    AWAIT(is_cut(second))
    continue;
    assert_true(channel_ready(other) && channel_ready(first) && channel_ready(third));
}

TEST(test_a_key_that_may_become_known_waits_without_a_refusal)
{
    struct channel *c;

    listen_with((struct channel_limits){0});
    x.is_revoked[0] = x.may_become_known = true;
    c = dial(0, 0);
    AWAIT(x.n_refusals >= 3)
    {
        assert_false(channel_ready(c));
        assert_string_equal(channel_why(c), "");
        judge();
    }
    x.is_revoked[0] = false;
    AWAIT(channel_ready(c))
    judge();
    speak(c);
}

TEST(test_a_server_that_refuses_is_not_down)
{
    struct channel *c;

    listen_with((struct channel_limits){0});
    c = connect_caller(0, 0);
    x.is_revoked[0] = true;
    channel_drop(&x.server, x.keys[0].public_key);
    AWAIT(is_cut(c) && channel_get_state(c).refused)
    judge();
    assert_false(channel_get_state(c).down);
    channel_close(&x.server);
    AWAIT(is_cut(c) && channel_get_state(c).down)
    continue;
    assert_string_equal(channel_why(c), "");
}

TEST(test_queued_requests_of_a_dropped_key_are_not_received)
{
    struct channel *dropped, *other;

    listen_with((struct channel_limits){0});
    dropped = connect_caller(0, 0);
    other = connect_caller(1, 1);
    assert_int_equal(channel_send(dropped, 1, "x", 1), TX_OK);
    AWAIT(has_request())
    continue;
    x.is_revoked[0] = true;
    channel_drop(&x.server, x.keys[0].public_key);
    assert_int_equal(channel_send(other, 2, "x", 1), TX_OK);
    assert_int_equal(take_request().request, 2);
    assert_true(is_cut(dropped));
}

TEST(test_a_revoked_key_loses_its_connections_after_a_minute)
{
    struct channel *revoked, *other;

    stopped_clock_begin(STOPPED_CLOCK_JUMP_MS);
    listen_with((struct channel_limits){0});
    revoked = connect_caller(0, 0);
    other = connect_caller(1, 1);
    x.is_revoked[0] = true;
    speak(revoked); /* so that the program can answer with the reason */
    stopped_clock_move(MINUTE_MS);
    speak(other);
    assert_true(is_cut(revoked));
    assert_true(channel_ready(other));
}

static size_t count_descriptors(void)
{
    DIR *d = opendir("/proc/self/fd");
    size_t n = 0;

    while (readdir(d) != NULL)
        n++;
    closedir(d);
    return n;
}

TEST(test_a_connection_takes_one_descriptor)
{
    size_t before;

    listen_with((struct channel_limits){0});
    for (size_t i = 0; i < CALLERS; i++)
        (void)connect_caller(i, 0);
    before = count_descriptors();
    channel_close(&x.server);
    assert_in_range(before - count_descriptors(), CALLERS, 2 * CALLERS - 1);
}

/* Back-pressure */

/* Sends until the connection has taken nothing for a while. Returns the number of requests. */
static uint32_t flood(struct channel *c, size_t size)
{
    static const uint8_t content[LIMIT];
    uint32_t n = 0;

    for (int n_busy = 0; n_busy < 100;) {
        assert_true(n * size < 64 << 20);
        if (channel_send(c, n + 1, content, size) == TX_OK) {
            n++;
            n_busy = 0;
        } else {
            n_busy += poll(NULL, 0, 1) + 1;
        }
    }
    return n;
}

static void check_flood(size_t size, uint32_t most_ahead)
{
    struct channel *flooder, *other;
    struct channel_message m;
    uint32_t n, n_taken = 0;
    size_t n_open;

    listen_with((struct channel_limits){0});
    flooder = connect_caller(0, 0);
    other = connect_caller(1, 1);
    n = flood(flooder, size);
    assert_true(n > most_ahead);

    /* The server closes its end only after it has queued the last request. */
    assert_int_equal(channel_send(other, 0, "x", 1), TX_OK);
    n_open = count_descriptors();
    channel_close(other);
    AWAIT(count_descriptors() == n_open - STREAM_DESCRIPTORS - 1)
    continue;
    while (take_request().request != 0)
        n_taken++;
    assert_in_range(n_taken, 0, most_ahead);

    AWAIT(n_taken == n)
    {
        channel_keep(flooder);
        for (; channel_receive(&x.server, &m) == 1; channel_release(&m))
            assert_int_equal(m.id, ++n_taken);
    }
}

TEST(test_a_flood_of_small_requests_waits_and_loses_none)
{
    check_flood(100, 16);
}

TEST(test_a_flood_of_large_requests_waits_and_loses_none)
{
    check_flood(256 << 10, 1);
}

TEST(test_it_closes_while_requests_wait)
{
    struct channel *c;

    listen_with((struct channel_limits){0});
    c = connect_caller(0, 0);
    (void)flood(c, 100);
    channel_close(&x.server);
    assert_true(is_cut(c));
}

TEST(test_unread_replies_are_bounded_and_then_arrive_whole)
{
    static const uint8_t content[LIMIT];
    struct channel_message m;
    uint32_t n_taken = 0;
    struct reply_to to;
    struct channel *c;

    listen_with((struct channel_limits){0});
    c = connect_caller(0, 0);
    assert_int_equal(channel_send(c, 0, "x", 1), TX_OK);
    for (to = take_request(); channel_reply(&x.server, &to, content, LIMIT) == TX_OK; to.request++)
        assert_true(to.request < 32);
    speak(c); /* a heartbeat still passes */
    AWAIT(n_taken == to.request)
    {
        for (; channel_receive(c, &m) == 1; channel_release(&m))
            assert_true(m.id == n_taken++ && m.len == LIMIT);
    }
    assert_int_equal(channel_reply(&x.server, &to, content, LIMIT), TX_OK);
}

TEST(test_a_reply_never_reaches_a_later_connection)
{
    struct channel_message m;
    struct reply_to gone, to;
    struct channel *c;

    listen_with((struct channel_limits){0});
    assert_int_equal(channel_send(connect_caller(0, 0), 1, "x", 1), TX_OK);
    gone = take_request();
    channel_close(&x.callers[0]);
    c = connect_caller(0, 1);
    assert_int_equal(channel_send(c, 2, "x", 1), TX_OK);
    to = take_request();
    (void)channel_reply(&x.server, &gone, "x", 1);
    assert_int_equal(channel_reply(&x.server, &to, "x", 1), TX_OK);
    AWAIT(channel_receive(c, &m) == 1)
    continue;
    channel_release(&m);
    assert_int_equal(m.id, 2);
}

/* Plain connections */

TEST(test_a_malformed_frame_ends_only_its_connection)
{
    static const uint8_t heads[][13] = {
        {2, 0, 0, 0, 0, 0, 0, 0, 4}, /* of another type */
        {1, 0, 0, 0, 0, 0, 0, 0, 3}, /* too short for an id */
        {1, 0, 0, 1, 0, 0, 0, 0, 0}, /* a terabyte */
    };
    struct sp bad, good;

    assert_int_equal(channel_listen(&x.server, x.address, LIMIT, NULL, NULL), TX_OK);
    assert_true(sp_open(&good, x.address));
    for (uint32_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        assert_true(sp_open(&bad, x.address) && sp_write(&bad, heads[i], sizeof heads[i]));
        AWAIT(sp_closed(&bad))
        continue;
        sp_close(&bad);
        assert_true(sp_request(&good, i, "x", 1));
        assert_int_equal(take_request().request, i);
    }
    sp_close(&good);
}
