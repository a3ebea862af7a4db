/* test_listener: which addresses a listener accepts, who can reach it there, and the errors for other
 * addresses. */
#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libtx/shared/net/server/listener.h"
#include "tests/lib/test.h"

/* A fake name server */

static const struct {
    const char *name, *addresses[2];
} names[] = {
    {"both.example", {"127.0.0.1", "::1"}},        {"partly-here.example", {"192.0.2.1", "127.0.0.1"}},
    {"twice.example", {"127.0.0.1", "127.0.0.1"}}, /* as from two lines in /etc/hosts */
    {"elsewhere.example", {"192.0.2.1", NULL}},    {"localhost", {"192.0.2.1", NULL}}, /* never looked up */
};

static struct addrinfo *make_info(const char *text, struct addrinfo *next)
{
    struct addrinfo *a = calloc(1, sizeof *a);
    struct sockaddr_in6 *in6 = calloc(1, sizeof *in6);
    struct sockaddr_in *in = (struct sockaddr_in *)in6;

    a->ai_family = strchr(text, ':') != NULL ? AF_INET6 : AF_INET;
    a->ai_addrlen = a->ai_family == AF_INET ? sizeof *in : sizeof *in6;
    a->ai_addr = (struct sockaddr *)in6;
    a->ai_addr->sa_family = (sa_family_t)a->ai_family;
    (void)inet_pton(a->ai_family, text, a->ai_family == AF_INET ? (void *)&in->sin_addr : &in6->sin6_addr);
    a->ai_next = next;
    return a;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **out)
{
    (void)service;
    (void)hints;
    *out = NULL;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        for (int j = 0; strcmp(names[i].name, name) == 0 && j < 2; j++) {
            if (names[i].addresses[j] != NULL)
                *out = make_info(names[i].addresses[j], *out);
        }
    }
    return *out != NULL ? 0 : EAI_NONAME;
}

void freeaddrinfo(struct addrinfo *list)
{
    struct addrinfo *next;

    for (; list != NULL; list = next) {
        next = list->ai_next;
        free(list->ai_addr);
        free(list);
    }
}

/* Helpers */

static union {
    struct sockaddr any;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
} loopback;

static socklen_t set_loopback(int family, uint16_t port)
{
    memset(&loopback, 0, sizeof loopback);
    if (family == AF_INET) {
        loopback.in = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
        loopback.in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        return sizeof loopback.in;
    }
    loopback.in6 = (struct sockaddr_in6){
        .sin6_family = AF_INET6, .sin6_port = htons(port), .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    return sizeof loopback.in6;
}

static bool reaches(int family, uint16_t port)
{
    socklen_t size = set_loopback(family, port);
    int s = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool yes = s >= 0 && connect(s, &loopback.any, size) == 0;

    if (s >= 0)
        close(s);
    return yes;
}

/* Binds a socket to this port of the family's loopback address and returns it. If *port is 0 it picks a free
 * port and stores it there. -1: the machine has no such address. */
static int take_port(int family, uint16_t *port)
{
    socklen_t size = set_loopback(family, *port);
    int s = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (s < 0 || bind(s, &loopback.any, size) != 0 || listen(s, 1) != 0 ||
        getsockname(s, &loopback.any, &size) != 0) {
        close(s);
        return -1;
    }
    *port = ntohs(family == AF_INET ? loopback.in.sin_port : loopback.in6.sin6_port);
    return s;
}

static uint16_t free_port(void)
{
    uint16_t port = 0;
    int s = take_port(AF_INET, &port);

    assert_true(s >= 0);
    close(s);
    return port;
}

static bool has_ipv6(void)
{
    uint16_t port = 0;
    int s = take_port(AF_INET6, &port);

    if (s >= 0)
        close(s);
    return s >= 0;
}

/* Tests */

TEST(test_who_reaches_it)
{
    static const struct {
        const char *host;
        bool ipv4, ipv6;
    } cases[] = {
        {"127.0.0.1", true, false},
        {"*", true, false},
        {"[::1]", false, true},
        {"[::]", true, true},
        {"localhost", true, true},
        {"both.example", true, true},
        {"partly-here.example", true, false},
        {"twice.example", true, false},
    };
    bool ipv6 = has_ipv6();
    char address[64];
    struct tx_error e;
    struct listener l;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint16_t port = free_port();

        if (!ipv6 && !cases[i].ipv4)
            continue;
        snprintf(address, sizeof address, "tcp://%s:%u", cases[i].host, port);
        if (listener_open(&l, address, &e) != TX_OK)
            fail_msg("%s", e.msg);
        if (reaches(AF_INET, port) != cases[i].ipv4 || reaches(AF_INET6, port) != (cases[i].ipv6 && ipv6))
            fail_msg("%s is not reached as it should be", address);
        listener_close(&l, false);
    }
}

TEST(test_what_is_refused)
{
    static const struct {
        const char *address;
        int code;
        const char *words;
    } cases[] = {
        {"nonsense", TX_EINVAL, "write tcp://host:port"},
        {"tcp://localhost", TX_EINVAL, "write tcp://host:port"},
        {"tcp://256.0.0.1:7000", TX_EIO, "write an address of this machine"},
        {"tcp://192.0.2.1:7000", TX_EIO, "write an address of this machine"},
        {"tcp://elsewhere.example:7000", TX_EIO, "write an address of this machine"},
        {"tcp://nobody.example:7000", TX_EIO, "no address was found for this name"},
    };
    struct tx_error e;
    struct listener l;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(listener_open(&l, cases[i].address, &e), cases[i].code);
        if (strstr(e.msg, cases[i].address) == NULL || strstr(e.msg, cases[i].words) == NULL)
            fail_msg("%s: %s", cases[i].address, e.msg);
    }
}

/* Listening fails if one of the name's addresses is in use, since callers would reach another process there. */
TEST(test_a_name_that_is_taken_in_part)
{
    uint16_t port = free_port();
    int other = take_port(AF_INET6, &port);
    struct listener l;
    char address[64];
    struct tx_error e;

    if (other < 0)
        skip();
    snprintf(address, sizeof address, "tcp://localhost:%u", port);
    assert_int_equal(listener_open(&l, address, &e), TX_EIO);
    assert_non_null(strstr(e.msg, "in use; stop the other process"));
    close(other);
    assert_int_equal(listener_open(&l, address, &e), TX_OK);
    listener_close(&l, false);
}
