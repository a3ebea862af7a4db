/* Tests of the blocking PostgreSQL login with addresses that never answer. */
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"

static bool has_several(void *arg)
{
    (void)arg;
    return true;
}

/* Returns a port that drops each SYN, because its queue is full. */
static unsigned open_silent_port(int fds[2])
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof at;

    fds[0] = socket(AF_INET, SOCK_STREAM, 0);
    fds[1] = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fds[0], (struct sockaddr *)&at, size), 0);
    assert_int_equal(getsockname(fds[0], (struct sockaddr *)&at, &size), 0);
    assert_int_equal(listen(fds[0], 0), 0);
    assert_int_equal(connect(fds[1], (struct sockaddr *)&at, size), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = fds[0], .events = POLLIN}, 1, -1), 1);
    return ntohs(at.sin_port);
}

TEST(test_a_skipped_address_stays_silent_if_no_time_is_left_to_try_it)
{
    int fds[4];
    struct dial earlier = {.has_several = has_several, .present = {"127.0.0.1", open_silent_port(fds)}};
    struct pg_blocking b = rm_pg_blocking_new(DIAL_TURN_MS / 10);
    char settings[128];

    snprintf(settings, sizeof settings, "host=127.0.0.1,127.0.0.1 port=%u,%u user=nobody", earlier.present.port,
             open_silent_port(fds + 2));
    dial_give_up(&earlier);
    assert_false(rm_pg_blocking_connect(&b, settings, "test"));
    PQfinish(b.pg);
    for (int i = 0; i < 4; i++)
        close(fds[i]);
    assert_true(dial_was_silent(&earlier.present));
}
