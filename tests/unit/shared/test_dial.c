/* Tests of how long dial lets each address take. The sockets are real, and the test sets the time. */
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <time.h>
#include <unistd.h>

#include "libtx/shared/net/dial.h"
#include "tests/lib/kits/dial_kit.h"

enum { STEP_MS = 500, QUICK_MS = 0, SLOW_MS = 7000, NEVER_MS = 1000000 };

struct server {
    unsigned handshake_ms;
    bool is_standby;
    struct sockaddr_in at;
};

static uint64_t now_ms = 1000;
static unsigned n_look_ups;

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    (void)clock_id;
    *tp = (struct timespec){.tv_sec = (time_t)(now_ms / 1000), .tv_nsec = (long)(now_ms % 1000) * 1000000};
    return 0;
}

/* Counts look-ups, and finds nothing. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
    (void)name, (void)service, (void)req, (void)pai;
    n_look_ups++;
    return EAI_NONAME;
}

/* Gives each server an address of its own, because dial remembers those of earlier tests. */
static struct silent_port open_port(struct server *s)
{
    static unsigned n_servers;
    in_addr_t host = s->at.sin_family == 0 ? INADDR_LOOPBACK + ++n_servers : ntohl(s->at.sin_addr.s_addr);
    struct silent_port port = silent_port_open(host, ntohs(s->at.sin_port));

    s->at = port.at;
    return port;
}

/* Returns whether the server accepts within its turn. A full queue drops the SYN until the handshake is due. */
static bool take_turn(struct dial *d, struct server *s)
{
    const struct sockaddr *at = (struct sockaddr *)&s->at;
    const struct silent_port port = open_port(s);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    unsigned n_silent = d->n_silent;

    assert_int_equal(connect(fd, at, sizeof s->at), -1);
    dial_watch(d, fd, now_ms);
    for (unsigned ms = 0; ms < s->handshake_ms && d->n_silent == n_silent; ms += STEP_MS) {
        now_ms += STEP_MS;
        dial_end_turn(d, fd, now_ms);
    }
    if (d->n_silent == n_silent) {
        /* Repeat the SYN now, which the kernel would do after a second. */
        assert_int_equal(listen(port.listener, 8), 0);
        if (connect(fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof *at) == 0)
            (void)connect(fd, at, sizeof s->at);
        assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1), 1);
        dial_watch(d, fd, now_ms);
    }
    silent_port_close(&port);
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

TEST(test_only_a_single_host_name_is_looked_up)
{
    assert_false(dial_names_several("/run/postgresql", NULL));
    assert_false(dial_names_several("@postgresql", NULL));
    assert_false(dial_names_several(NULL, NULL));
    assert_false(dial_names_several("db", "127.0.0.1"));
    assert_true(dial_names_several("db1,db2", NULL));
    assert_int_equal(n_look_ups, 0);

    assert_false(dial_names_several("db", NULL));
    assert_int_equal(n_look_ups, 1);
}
