/* delay: see delay.h. */
#include "tests/bench/delay.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/world.h"

enum { DELAY_ENDS = 64, DELAY_PACKETS = 256, DELAY_PACKET_BYTES = 4096, DELAY_IDLE_MS = 50 };

struct delayed_packet {
    uint64_t due_ms;
    int to; /* a socket; -1 after it was closed */
    size_t len;
    char bytes[DELAY_PACKET_BYTES];
};

struct delay {
    /* Ends i and i ^ 1 belong to one connection; -1 if free. The listener comes last. */
    struct pollfd ends[DELAY_ENDS + 1];
    struct delayed_packet ring[DELAY_PACKETS];
    size_t received, sent; /* packets so far */
    unsigned target_port;
    const atomic_uint *one_way_ms;
    atomic_bool is_over;
    pthread_t thread;
};

static struct sockaddr_in delay_address(unsigned port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

/* Without TCP_NODELAY the kernel would add delays of its own. Accepted sockets inherit the option. */
static int delay_socket(void)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    if (fd >= 0) {
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    }
    return fd;
}

static void delay_close_end(struct delay *d, size_t end)
{
    for (size_t i = d->sent; i < d->received; i++) {
        if (d->ring[i % DELAY_PACKETS].to == d->ends[end].fd)
            d->ring[i % DELAY_PACKETS].to = -1;
    }
    if (d->ends[end].fd >= 0)
        close(d->ends[end].fd);
    d->ends[end] = (struct pollfd){.fd = -1, .events = POLLIN};
}

static void delay_disconnect(struct delay *d, size_t end)
{
    delay_close_end(d, end);
    delay_close_end(d, end ^ 1);
}

static void delay_accept(struct delay *d)
{
    struct sockaddr_in target = delay_address(d->target_port);
    size_t i = 0;

    while (i < DELAY_ENDS && d->ends[i].fd >= 0)
        i += 2;
    if (i == DELAY_ENDS)
        return;
    d->ends[i].fd = accept4(d->ends[DELAY_ENDS].fd, NULL, NULL, SOCK_CLOEXEC);
    d->ends[i + 1].fd = delay_socket();
    if (d->ends[i].fd < 0 || connect(d->ends[i + 1].fd, (const struct sockaddr *)&target, sizeof target) != 0)
        delay_disconnect(d, i);
}

static void delay_receive(struct delay *d, size_t end)
{
    struct delayed_packet *p = &d->ring[d->received % DELAY_PACKETS];
    ssize_t n = recv(d->ends[end].fd, p->bytes, sizeof p->bytes, 0);

    if (n <= 0) {
        delay_disconnect(d, end);
        return;
    }
    p->len = (size_t)n;
    p->to = d->ends[end ^ 1].fd;
    p->due_ms = world_now_ms() + *d->one_way_ms;
    d->received++;
}

/* Returns the milliseconds until the next packet is due. */
static int delay_send_due(struct delay *d)
{
    for (; d->sent < d->received; d->sent++) {
        const struct delayed_packet *p = &d->ring[d->sent % DELAY_PACKETS];
        uint64_t now = world_now_ms();

        if (p->due_ms > now)
            return (int)(p->due_ms - now);
        if (p->to >= 0 && send(p->to, p->bytes, p->len, MSG_NOSIGNAL) != (ssize_t)p->len)
            shutdown(p->to, SHUT_RDWR);
    }
    return DELAY_IDLE_MS;
}

static void *delay_run(void *arg)
{
    struct delay *d = arg;

    while (!d->is_over) {
        if (poll(d->ends, DELAY_ENDS + 1, delay_send_due(d)) <= 0)
            continue;
        for (size_t i = 0; i < DELAY_ENDS && d->received - d->sent < DELAY_PACKETS; i++) {
            if (d->ends[i].revents != 0)
                delay_receive(d, i);
        }
        if (d->ends[DELAY_ENDS].revents != 0)
            delay_accept(d);
    }
    return NULL;
}

static void delay_release(struct delay *d)
{
    for (size_t i = 0; i <= DELAY_ENDS; i++)
        delay_close_end(d, i);
    free(d);
}

struct delay *delay_new(unsigned port, unsigned target_port, const atomic_uint *one_way_ms)
{
    struct sockaddr_in own = delay_address(port);
    struct delay *d = calloc(1, sizeof *d);
    int listener;

    if (d == NULL)
        return NULL;
    d->target_port = target_port;
    d->one_way_ms = one_way_ms;
    for (size_t i = 0; i <= DELAY_ENDS; i++)
        d->ends[i] = (struct pollfd){.fd = -1, .events = POLLIN};
    listener = d->ends[DELAY_ENDS].fd = delay_socket();
    if (bind(listener, (const struct sockaddr *)&own, sizeof own) == 0 && listen(listener, DELAY_ENDS) == 0 &&
        pthread_create(&d->thread, NULL, delay_run, d) == 0)
        return d;
    delay_release(d);
    return NULL;
}

void delay_free(struct delay *d)
{
    d->is_over = true;
    pthread_join(d->thread, NULL);
    delay_release(d);
}
