/* dial_kit: ports that never answer, for tests of logins with several addresses. */
#ifndef ASSENT_TESTS_DIAL_KIT_H
#define ASSENT_TESTS_DIAL_KIT_H

#include <netinet/in.h>
#include <poll.h>
#include <stdbool.h>
#include <unistd.h>

#include "tests/lib/test.h"

/* A stub for dial.has_several. */
static inline bool has_several(void *arg)
{
    (void)arg;
    return true;
}

/* A listener that drops each SYN, because the connection `filler` has filled its queue. */
struct silent_port {
    int listener, filler;
    struct sockaddr_in at;
};

/* Takes both numbers in host byte order. With port 0, the kernel chooses one. */
static inline struct silent_port silent_port_open(in_addr_t host, in_port_t port)
{
    struct silent_port p = {
        .listener = socket(AF_INET, SOCK_STREAM, 0),
        .filler = socket(AF_INET, SOCK_STREAM, 0),
        .at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(host), .sin_port = htons(port)}};
    struct sockaddr *at = (struct sockaddr *)&p.at;
    socklen_t size = sizeof p.at;

    setsockopt(p.listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    assert_int_equal(bind(p.listener, at, size), 0);
    assert_int_equal(getsockname(p.listener, at, &size), 0);
    assert_int_equal(listen(p.listener, 0), 0);
    assert_int_equal(connect(p.filler, at, size), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = p.listener, .events = POLLIN}, 1, -1), 1);
    return p;
}

static inline void silent_port_close(const struct silent_port *p)
{
    close(p->listener);
    close(p->filler);
}

#endif
