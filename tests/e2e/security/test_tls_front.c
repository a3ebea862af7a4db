/* test_tls_front: a listener with TLS keeps its limits, speaks standard TLS, and serves others beside callers
 * that are silent or slow. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/shared/net/frame.h"
#include "libtx/shared/net/tls/session.h"
#include "tests/lib/kits/tls_kit.h"

TLS_KIT();

enum { CALLERS = 200 };

static const struct tls_kit_settings require = {"require", NULL, NULL};

static int call(const void *bytes, size_t n)
{
    const struct sockaddr_in a = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)tls_kit.port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(connect(fd, (const struct sockaddr *)&a, sizeof a), 0);
    assert_int_equal(send(fd, bytes, n, MSG_NOSIGNAL), n);
    return fd;
}

static bool has_ended(int fd)
{
    char bytes[64];
    ssize_t n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);

    return n == 0 || (n < 0 && errno != EAGAIN);
}

static void await_end(int fd)
{
    UNTIL (has_ended(fd), TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    close(fd);
}

TEST(test_messages_of_every_size_pass)
{
    tls_kit_connect(require, require);
    for (size_t len = TLS_RECORD - 80; len <= TLS_RECORD + 1; len++)
        tls_kit_echo(len);
    tls_kit_echo(1);
    tls_kit_echo(TLS_KIT_LIMIT);
}

TEST(test_a_request_beyond_the_limit_ends_its_connection)
{
    static const uint8_t large[2 * TLS_KIT_LIMIT];

    tls_kit_connect(require, require);
    tls_kit_echo(100);
    tls_kit.n_requests = 0;
    (void)channel_send(&tls_kit.client.channel, 1, large, sizeof large);
    UNTIL (channel_get_state(&tls_kit.client.channel).connections == 2, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    assert_int_equal(tls_kit.n_requests, 0);
    tls_kit_echo(100);
}

TEST(test_a_caller_of_an_older_release_is_logged_with_its_address)
{
    tls_kit_connect(require, require);
    await_end(call(frame_request_greeting, FRAME_GREETING_SIZE));
    tls_kit_await_log("event=tls_refused from=127.0.0.1");
    tls_kit_await_log("If it runs 0.12.0 or older, upgrade it");
}

TEST(test_silent_and_slow_callers_delay_nobody_and_are_not_logged)
{
    static const uint8_t begun[] = {TLS_FIRST_HANDSHAKE, 3, 1, 1, 0, 1};
    int fds[CALLERS];

    tls_kit_connect(require, require);
    for (size_t i = 0; i < CALLERS; i++)
        fds[i] = call(begun, i % 2 == 0 ? 0 : sizeof begun);
    close(call("", 0)); /* a health check */
    tls_kit_dial();
    tls_kit_echo(100);
    assert_false(has_ended(fds[CALLERS - 1]));
    for (size_t i = 0; i < CALLERS; i++)
        await_end(fds[i]);
    tls_kit_echo(100);
    assert_string_equal(tls_kit.log, "");
}

/* A malformed handshake that is let in gets an alert. One beyond the rate gets nothing. */
TEST(test_handshakes_beyond_the_rate_are_closed_unread)
{
    static const uint8_t malformed[] = {TLS_FIRST_HANDSHAKE, 3, 1, 0, 4, 1, 0, 0, 0};
    uint64_t begun_ms = world_now_ms();
    unsigned n_answered = 0;
    uint8_t first;

    assert_int_equal(tls_kit_load(&tls_kit.server, "node_0", require, NULL), TX_OK);
    tls_kit.server.trust.limits.handshakes = 3;
    tls_kit_listen();
    for (size_t i = 0; i < CALLERS; i++) {
        int fd = call(malformed, sizeof malformed);

        n_answered += recv(fd, &first, 1, 0) == 1;
        close(fd);
    }
    assert_in_range(n_answered, 3, 3 * ((world_now_ms() - begun_ms) / 1000 + 2));
}

TEST(test_a_caller_sends_only_tls_even_if_the_server_has_none)
{
    int listener = world_listen(tls_kit.world, tls_kit.port, 1), fd;
    uint8_t first;

    assert_int_equal(fcntl(listener, F_SETFL, O_NONBLOCK), 0);
    assert_int_equal(tls_kit_load(&tls_kit.client, "client", require, NULL), TX_OK);
    tls_kit_dial();
    for (int attempt = 0; attempt < 2; attempt++) {
        UNTIL ((fd = accept(listener, NULL, NULL)) >= 0, TLS_KIT_PATIENCE_MS)
            tls_kit_turn();
        UNTIL (recv(fd, &first, 1, MSG_DONTWAIT) == 1, TLS_KIT_PATIENCE_MS)
            tls_kit_turn();
        assert_int_equal(first, TLS_FIRST_HANDSHAKE);
        assert_int_equal(send(fd, "\0SP\0\0\x31\0\0", FRAME_GREETING_SIZE, 0), FRAME_GREETING_SIZE);
        tls_kit_await_refusal("sends clear text");
        close(fd);
    }
    close(listener);
}

TEST(test_a_child_closes_its_copies_and_connects_anew)
{
    pid_t child;
    int status;

    tls_kit_connect(require, require);
    tls_kit_echo(100);
    child = fork();
    if (child == 0) {
        struct channel_message m;

        channel_close(&tls_kit.server.channel);
        tls_kit_dial();
        while (!channel_ready(&tls_kit.client.channel) && channel_receive(&tls_kit.client.channel, &m) >= 0)
            world_sleep_ms(1);
        _exit(0);
    }
    UNTIL (waitpid(child, &status, WNOHANG) == child, TLS_KIT_PATIENCE_MS)
        tls_kit_turn();
    assert_int_equal(status, 0);
    tls_kit_echo(100);
    assert_int_equal(channel_get_state(&tls_kit.client.channel).connections, 1);
}

TEST(test_no_other_transport_opens_a_port_without_tls)
{
    char address[64];

    snprintf(address, sizeof address, "ws://127.0.0.1:%u", tls_kit.port);
    assert_int_equal(tls_kit_load(&tls_kit.server, "node_0", require, NULL), TX_OK);
    assert_int_equal(channel_listen(&tls_kit.server.channel, address, 100, &tls_kit.server.trust, NULL),
                     TX_EINVAL);
}

TEST(test_an_address_in_use_is_named)
{
    struct channel second;
    struct tx_error e;

    tls_kit_connect(require, require);
    assert_int_equal(channel_listen(&second, tls_kit.address, 100, &tls_kit.server.trust, &e), TX_EIO);
    assert_non_null(strstr(e.msg, "in use"));
    tls_kit_echo(100);
}

/* OpenSSL as the client. If it gets the server's proof of its key, it answers with a wrong one, so that the
 * server ends the connection. */

#define CERTIFICATE " -cert tls-client.crt -key tls-client.key"

static const struct outsider {
    const char *name, *flags;
    bool is_answered;
    const char *logged;
} outsiders[] = {
    {"OpenSSL connects with TLS 1.3", "-alpn assent/1 -tls1_3" CERTIFICATE, true, ""},
    {"OpenSSL is refused with TLS 1.2", "-alpn assent/1 -tls1_2" CERTIFICATE, false, "unsupported protocol"},
    {"OpenSSL is refused without a certificate", "-alpn assent/1 -tls1_3", false, "a certificate"},
    {"TLS without ALPN is from an older release", "-tls1_3" CERTIFICATE, false, "upgrade it"},
};

static void check_outsider(void **state)
{
    const struct outsider *row = *state;
    struct world_output o;
    char script[512];

    tls_kit_connect((struct tls_kit_settings){"require", "right", "server"},
                    (struct tls_kit_settings){"require", "right", "client"});
    snprintf(script, sizeof script,
             "cd \"$0\"; rm -f heard; { until [ -s heard ]; do sleep 0.05; done; head -c 96 /dev/zero; } |"
             "{ openssl s_client -quiet -connect 127.0.0.1:%u -CAfile tls-right.crt -verify_hostname localhost "
             "-verify_return_error %s 2>/dev/null; echo; } >heard; wc -c <heard",
             tls_kit.port, row->flags);
    o = world_run(tls_kit.world, WORLD_ARGS("/bin/sh", "-c", script, world_dir(tls_kit.world)));
    assert_int_equal(strcmp(o.text, "1\n") != 0, row->is_answered);
    world_output_release(&o);
    tls_kit_await_log(row->logged);
}

TEST_ROWS(outsiders, check_outsider);
