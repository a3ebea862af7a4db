/* Tests of how long dial lets each address take. The sockets are real, and the test sets the time. */
#include <netinet/in.h>
#include <poll.h>
#include <time.h>
#include <unistd.h>

#include "libtx/shared/net/dial.h"
#include "tests/lib/test.h"

enum { STEP_MS = 500, QUICK_MS = 0, SLOW_MS = 7000, NEVER_MS = 1000000 };

struct server {
    unsigned handshake_ms;
    bool is_standby;
    struct sockaddr_in at;
};

static uint64_t now_ms = 1000;

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    (void)clock_id;
    *tp = (struct timespec){.tv_sec = (time_t)(now_ms / 1000), .tv_nsec = (long)(now_ms % 1000) * 1000000};
    return 0;
}

static bool has_several(void *arg)
{
    (void)arg;
    return true;
}

/* Gives each server an address of its own, because dial remembers those of earlier tests. */
static int open_listener(struct server *s)
{
    static unsigned n_servers;
    socklen_t size = sizeof s->at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    if (s->at.sin_family == 0) {
        s->at.sin_family = AF_INET;
        s->at.sin_addr.s_addr = htonl(INADDR_LOOPBACK + ++n_servers);
    }
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    assert_int_equal(bind(fd, (struct sockaddr *)&s->at, sizeof s->at), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&s->at, &size), 0);
    assert_int_equal(listen(fd, 0), 0);
    return fd;
}

/* Returns whether the server accepts within its turn. A full queue drops the SYN until the handshake is due. */
static bool take_turn(struct dial *d, struct server *s)
{
    const struct sockaddr *at = (struct sockaddr *)&s->at;
    int listener = open_listener(s), filler = socket(AF_INET, SOCK_STREAM, 0);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    unsigned n_silent = d->n_silent;

    assert_int_equal(connect(filler, at, sizeof s->at), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, -1), 1);
    assert_int_equal(connect(fd, at, sizeof s->at), -1);
    dial_watch(d, fd, now_ms);
    for (unsigned ms = 0; ms < s->handshake_ms && d->n_silent == n_silent; ms += STEP_MS) {
        now_ms += STEP_MS;
        dial_end_turn(d, fd, now_ms);
    }
    if (d->n_silent == n_silent) {
        /* Repeat the SYN now, which the kernel would do after a second. */
        assert_int_equal(listen(listener, 8), 0);
        if (connect(fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof *at) == 0)
            (void)connect(fd, at, sizeof s->at);
        assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1), 1);
        dial_watch(d, fd, now_ms);
    }
    close(listener);
    close(filler);
    close(fd);
    return d->n_silent == n_silent;
}

static bool log_in(struct server servers[2])
{
    struct dial d = {0};

    do {
        d = (struct dial){.has_several = has_several, .tries_all = d.has_skipped};
        for (int i = 0; i < 2; i++) {
            if (take_turn(&d, &servers[i]) && !servers[i].is_standby)
                return true;
        }
    } while (d.has_skipped);
    return false;
}

TEST(test_a_slow_primary_is_reached_from_the_second_login_on)
{
    for (int i = 0; i < 4; i++) {
        struct server servers[2];

        servers[i % 2] = (struct server){.handshake_ms = SLOW_MS};
        servers[1 - i % 2] = (struct server){.handshake_ms = i < 2 ? SLOW_MS : NEVER_MS, .is_standby = true};
        assert_false(log_in(servers));
        assert_true(log_in(servers));
        assert_true(log_in(servers));
    }
}

TEST(test_a_quick_standby_keeps_the_turns_short_for_a_minute)
{
    for (int i = 0; i < 2; i++) {
        struct server servers[2];

        servers[i] = (struct server){.handshake_ms = SLOW_MS};
        servers[1 - i] = (struct server){.handshake_ms = QUICK_MS, .is_standby = true};
        for (unsigned ms = 0; ms <= DIAL_MEMORY_MS; ms += DIAL_TURN_MS)
            assert_false(log_in(servers));
        assert_true(log_in(servers));
        assert_true(log_in(servers));
    }
}

TEST(test_a_lost_address_gets_no_long_turn_while_logins_succeed)
{
    struct server servers[2] = {{.handshake_ms = NEVER_MS}, {.handshake_ms = QUICK_MS}};

    for (int i = 0; i < 3; i++) {
        uint64_t began_ms = now_ms;

        assert_true(log_in(servers));
        assert_int_equal(now_ms - began_ms, DIAL_TURN_MS);
        now_ms += DIAL_MEMORY_MS;
    }
}
