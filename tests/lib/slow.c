/* slow: see slow.h. */
#include "tests/lib/slow.h"

#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/world.h"

enum {
    STEP_MS = 10,
    LATE_MS = 1000,
    BUFFER = 4096, /* a small socket buffer keeps unsent data with the sender */
};

struct slow {
    char address[64];
    struct sockaddr_in target;
    unsigned bytes_per_second;
    uint64_t passed_ms; /* when bytes were passed last */
    int listener, ends[2];
    pthread_t thread;
    atomic_bool over;
    atomic_uint connections;
};

static void hang_up(struct slow *s)
{
    for (int i = 0; i < 2; i++) {
        if (s->ends[i] >= 0)
            close(s->ends[i]);
        s->ends[i] = -1;
    }
}

/* Accepts a connection, which replaces the previous one. */
static void take_caller(struct slow *s)
{
    int caller = accept(s->listener, NULL, NULL);

    if (caller < 0)
        return;
    hang_up(s);
    s->connections++;
    s->ends[0] = caller;
    s->ends[1] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (s->ends[1] < 0 || connect(s->ends[1], (const struct sockaddr *)&s->target, sizeof s->target) != 0)
        hang_up(s);
}

/* Forwards up to `most` bytes. Returns false if the end `from` has closed. */
static bool pass(struct slow *s, int from, size_t most)
{
    char bytes[1 << 16];
    ssize_t n = recv(s->ends[from], bytes, most < sizeof bytes ? most : sizeof bytes, MSG_DONTWAIT);

    if (n < 0)
        return true;
    return n > 0 && send(s->ends[!from], bytes, (size_t)n, MSG_NOSIGNAL) == n;
}

/* Returns how many bytes may pass now. It uses the elapsed time, so that a late wake-up does not slow the
 * link. */
static size_t allowance(struct slow *s)
{
    uint64_t now = world_now_ms(), ms = now - s->passed_ms;

    s->passed_ms = now;
    return s->bytes_per_second / 1000 * (ms < LATE_MS ? ms : LATE_MS);
}

static void *run(void *arg)
{
    struct slow *s = arg;

    while (!s->over) {
        struct pollfd p = {.fd = s->listener, .events = POLLIN};
        size_t most = allowance(s);

        if (poll(&p, 1, 0) > 0)
            take_caller(s);
        if (s->ends[0] >= 0 && (!pass(s, 0, most) || !pass(s, 1, most)))
            hang_up(s);
        poll(NULL, 0, STEP_MS);
    }
    hang_up(s);
    return NULL;
}

struct slow *slow_new(unsigned port, unsigned bytes_per_second)
{
    struct slow *s = calloc(1, sizeof *s);
    struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof own;
    int buffer = BUFFER;

    if (s == NULL)
        abort();
    s->ends[0] = s->ends[1] = -1;
    s->bytes_per_second = bytes_per_second;
    s->target = own;
    s->target.sin_port = htons((uint16_t)port);
    s->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (s->listener < 0 || setsockopt(s->listener, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer) != 0 ||
        bind(s->listener, (const struct sockaddr *)&own, sizeof own) != 0 || listen(s->listener, 8) != 0 ||
        getsockname(s->listener, (struct sockaddr *)&own, &size) != 0 ||
        pthread_create(&s->thread, NULL, run, s) != 0)
        abort();
    snprintf(s->address, sizeof s->address, "tcp://127.0.0.1:%u", (unsigned)ntohs(own.sin_port));
    return s;
}

void slow_free(struct slow *s)
{
    s->over = true;
    pthread_join(s->thread, NULL);
    close(s->listener);
    free(s);
}

const char *slow_address(const struct slow *s)
{
    return s->address;
}

unsigned slow_connections(struct slow *s)
{
    return s->connections;
}
