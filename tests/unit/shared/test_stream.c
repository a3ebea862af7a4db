/*
 * test_stream: a caller's connection to a server that the test plays. The stream must make its descriptor
 * readable whenever it has work to do.
 */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libtx/shared/net/stream.h"
#include "tests/lib/proxies/sp.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

enum { LIMIT = 8 << 20, WAIT_MS = 5000, REP = SP_REQ + 1 };

static const uint8_t header[SP_HEADER] = {0x80, 0, 0, 7};
static const uint8_t greeting[SP_HEAD] = {0, 'S', 'P', 0, 0, REP, 0, 0};

struct line {
    char address[64];
    int listener;
    struct sp server; /* the accepted connection */
    struct stream *stream;
};

/* Drives the stream until the condition holds. */
static void await(struct line *l, bool (*holds)(struct line *l))
{
    int patience = countdown_patience(WAIT_MS);
    struct frame frame;

    while (!holds(l)) {
        struct pollfd p = {.fd = stream_fd(l->stream), .events = POLLIN};

        if (poll(&p, 1, patience) != 1)
            fail_msg("the descriptor was not readable, and nothing happened");
        assert_false(stream_receive(l->stream, &frame));
    }
}

static bool has_called(struct line *l)
{
    struct pollfd p = {.fd = l->listener, .events = POLLIN};

    return poll(&p, 1, 0) == 1;
}

static bool is_connected(struct line *l)
{
    return stream_connected(l->stream);
}

static bool is_not_connected(struct line *l)
{
    return !stream_connected(l->stream);
}

static bool is_refused(struct line *l)
{
    return stream_is_refused(l->stream);
}

static bool is_not_refused(struct line *l)
{
    return !is_refused(l);
}

static void take_call(struct line *l, const uint8_t *answer)
{
    uint8_t theirs[SP_HEAD];

    await(l, has_called);
    l->server = (struct sp){.fd = accept(l->listener, NULL, NULL), .address = l->address};
    stream_keep(l->stream);
    assert_int_equal(recv(l->server.fd, theirs, SP_HEAD, MSG_WAITALL), SP_HEAD);
    assert_int_equal(theirs[5], SP_REQ);
    assert_true(sp_write(&l->server, answer, SP_HEAD));
}

static void open_line(struct line *l, const char *host)
{
    struct sockaddr_in at;
    socklen_t size = sizeof at;
    struct tx_error e;

    l->listener = sp_socket_listen("tcp://127.0.0.1:0");
    assert_int_equal(getsockname(l->listener, (struct sockaddr *)&at, &size), 0);
    snprintf(l->address, sizeof l->address, "tcp://%s:%u", host, ntohs(at.sin_port));
    if (stream_open(&l->stream, l->address, LIMIT, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

static void connect_line(struct line *l, const char *host)
{
    open_line(l, host);
    take_call(l, greeting);
    await(l, is_connected);
}

static void close_line(struct line *l)
{
    stream_close(l->stream);
    sp_close(&l->server);
    close(l->listener);
}

static void assert_receives(struct line *l, const char *text)
{
    struct frame frame;

    while (!stream_receive(l->stream, &frame)) {
        struct pollfd p = {.fd = stream_fd(l->stream), .events = POLLIN};

        assert_int_equal(poll(&p, 1, countdown_patience(WAIT_MS)), 1);
    }
    assert_int_equal(frame.id, 7);
    assert_int_equal(frame.len, strlen(text));
    assert_memory_equal(frame.data, text, frame.len);
    free(frame.data);
}

/* Writes an answer to request 7 in wire format. Returns its length. */
static size_t put_answer(const struct line *l, uint8_t *out, const char *text)
{
    size_t frame = sp_frame_size(l->address), len = strlen(text);

    sp_frame(l->address, SP_HEADER + len, out);
    memcpy(out + frame, header, SP_HEADER);
    memcpy(out + frame + SP_HEADER, text, len);
    return frame + SP_HEADER + len;
}

TEST(test_answers_come_in_pieces)
{
    static const char *const texts[] = {"one", "", "and the third"};
    uint8_t bytes[256];
    struct line l;
    size_t n = 0;

    connect_line(&l, "127.0.0.1");
    for (int i = 0; i < 3; i++)
        n += put_answer(&l, bytes + n, texts[i]);
    for (size_t i = 0; i < n; i += 5) {
        assert_true(sp_write(&l.server, bytes + i, n - i < 5 ? n - i : 5));
        stream_keep(l.stream);
    }
    for (int i = 0; i < 3; i++)
        assert_receives(&l, texts[i]);
    close_line(&l);
}

/* The server reads `left` bytes while the stream sends the rest of its request. */
static void read_all(struct line *l, size_t left)
{
    static uint8_t some[65536];

    while (left > 0) {
        struct pollfd p[] = {{.fd = l->server.fd, .events = POLLIN},
                             {.fd = stream_fd(l->stream), .events = POLLIN}};
        ssize_t n;

        assert_true(poll(p, 2, countdown_patience(WAIT_MS)) > 0);
        stream_keep(l->stream);
        n = recv(l->server.fd, some, sizeof some, MSG_DONTWAIT);
        assert_int_not_equal(n, 0); /* 0 would mean that the stream has hung up */
        if (n > 0)
            left -= (size_t)n;
    }
}

/* A request larger than the socket's buffer goes out in parts, and no other request gets in between. */
TEST(test_a_large_request_leaves_in_parts)
{
    uint8_t *large = calloc(1, LIMIT);
    struct line l;

    connect_line(&l, "127.0.0.1");
    assert_int_equal(stream_send(l.stream, 7, large, LIMIT), TX_OK);
    free(large);
    assert_false(stream_has_room(l.stream));
    assert_int_equal(stream_send(l.stream, 7, "x", 1), TX_EBUSY);
    read_all(&l, sp_frame_size(l.address) + SP_HEADER + LIMIT);
    assert_int_equal(stream_send(l.stream, 7, "x", 1), TX_OK);
    close_line(&l);
}

/* The server trickles bytes until stream_is_moving() returns `moving`. */
static void read_until_moving(struct line *l, bool moving)
{
    uint64_t end_ms = clock_now_ms() + (uint64_t)countdown_patience(2 * WAIT_MS);
    struct frame frame;

    while (stream_is_moving(l->stream) != moving) {
        if (clock_now_ms() > end_ms)
            fail_msg("it goes on for ever");
        assert_true(sp_write(&l->server, header, SP_HEADER));
        assert_false(stream_receive(l->stream, &frame));
        poll(NULL, 0, 10);
    }
}

/* A damaged length makes later answers look like the rest of one message. The caller must not wait forever. */
TEST(test_a_message_that_never_ends)
{
    uint8_t frame[16] = {0};
    struct line l;

    connect_line(&l, "127.0.0.1");
    sp_frame(l.address, LIMIT, frame);
    assert_true(sp_write(&l.server, frame, sp_frame_size(l.address) + SP_HEADER));
    read_until_moving(&l, true);
    read_until_moving(&l, false);
    close_line(&l);
}

/* An answer sent just before the server closes still arrives. Nothing is sent on the closed connection. */
TEST(test_the_last_answer_counts)
{
    uint8_t bytes[64];
    struct line l;

    connect_line(&l, "127.0.0.1");
    assert_true(sp_write(&l.server, bytes, put_answer(&l, bytes, "farewell")));
    sp_close(&l.server);
    assert_int_equal(stream_send(l.stream, 7, "x", 1), TX_EBUSY);
    assert_receives(&l, "farewell");
    await(&l, is_not_connected);
    take_call(&l, greeting);
    await(&l, is_connected);
    assert_int_equal(stream_send(l.stream, 7, "x", 1), TX_OK);
    close_line(&l);
}

TEST(test_who_speaks_otherwise_is_left)
{
    static const uint8_t other[SP_HEAD] = {0, 'S', 'P', 0, 0, SP_REQ, 0, 0};
    uint8_t frame[16] = {0};
    struct line l;

    open_line(&l, "127.0.0.1");
    take_call(&l, other);
    await(&l, has_called);
    sp_close(&l.server);
    take_call(&l, greeting);
    await(&l, is_connected);
    sp_frame(l.address, LIMIT + SP_HEADER + 1, frame);
    assert_true(sp_write(&l.server, frame, sizeof frame));
    await(&l, is_not_connected);
    close_line(&l);
}

/* The stream backs off from a server that closes each connection at once. */
TEST(test_pauses_grow)
{
    enum { CALLS = 6, LEAST_MS = 250 /* twice as long as with equal pauses */ };
    uint64_t begun_ms = clock_now_ms();
    struct line l;

    open_line(&l, "127.0.0.1");
    for (int i = 0; i < CALLS; i++) {
        take_call(&l, greeting);
        await(&l, is_connected);
        sp_close(&l.server);
        await(&l, is_not_connected);
    }
    assert_true(clock_now_ms() - begun_ms >= LEAST_MS);
    close_line(&l);
}

TEST(test_names_are_looked_up)
{
    struct line l;

    connect_line(&l, "127.1"); /* needs the resolver, but no name server */
    close_line(&l);
    connect_line(&l, "localhost");
    close_line(&l);
    connect_line(&l, "*;127.0.0.1");
    close_line(&l);
    connect_line(&l, "lo;127.0.0.1");
    close_line(&l);
}

TEST(test_addresses)
{
    static const char *const bad[] = {
        "",           "localhost:7401", "tcp://",          "tcp://:7401",   "tcp://a",
        "tcp://a:",   "tcp://a:0",      "tcp://a:65536",   "tcp://a:7401x", "tcp://a b:7401",
        "ipc://",     "tcp://;a:7401",  "tcp://[::1:7401", "udp://a:7401",  "tcp://a/b:7401",
        "tcp://a:-1", "tcp://a:7401;b",
    };
    static const char *const good[] = {"tcp://127.0.0.1:1", "tcp://[::1]:1", "tcp://no-such.host.invalid:1",
                                       "ipc:///tmp/nobody-listens", "tcp://no-such-interface;127.0.0.1:1"};
    struct stream *s;

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        if (stream_open(&s, bad[i], LIMIT, NULL) != TX_EINVAL)
            fail_msg("\"%s\" is taken for an address", bad[i]);
    }
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_int_equal(stream_open(&s, good[i], LIMIT, NULL), TX_OK);
        stream_close(s);
    }
}

static int socket_option(int fd, int level, int name)
{
    int value = 0;

    assert_int_equal(getsockopt(fd, level, name, &value, &(socklen_t){sizeof value}), 0);
    return value;
}

TEST(an_idle_connection_is_kept_alive)
{
    struct sockaddr_in caller, own;
    struct line l;
    int fd = 0;

    connect_line(&l, "127.0.0.1");
    assert_int_equal(getpeername(l.server.fd, (struct sockaddr *)&caller, &(socklen_t){sizeof caller}), 0);
    while (getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof own}) != 0 ||
           own.sin_port != caller.sin_port)
        assert_true(++fd < FD_SETSIZE);
    assert_int_equal(socket_option(fd, SOL_SOCKET, SO_KEEPALIVE), 1);
    assert_int_equal(socket_option(fd, IPPROTO_TCP, TCP_KEEPIDLE), 15);
    close_line(&l);
}

TEST(test_a_refusal_ends_if_the_host_falls_silent)
{
    static const uint8_t alert[SP_HEAD] = {21};
    struct line l;
    int waiting;

    open_line(&l, "127.0.0.1");
    take_call(&l, alert);
    await(&l, is_refused);
    assert_int_equal(listen(l.listener, 0), 0);
    waiting = sp_socket_connect(l.address); /* fills the kernel's queue, so that the next connect() hangs */
    await(&l, is_not_refused);
    close(waiting);
    close_line(&l);
}
