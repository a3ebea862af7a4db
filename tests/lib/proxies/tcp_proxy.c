/* tcp_proxy: forwards bytes between connections. Each read becomes a packet, which waits in a queue until it is
 * due. */
#include "tests/lib/proxies/tcp_proxy.h"

#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/world/world.h"

enum {
    ENDS = 256,
    LISTENER = ENDS,
    PACKETS = 256,
    PACKET_BYTES = 65536,
    IDLE_MS = 20,
    HOLD_STEP_MS = 2,
    /* With a limited rate: */
    STEP_MS = 10,
    CATCH_UP_MS = 1000,
    SOCKET_BUFFER_BYTES = 4096, /* a small buffer keeps unsent data with the sender */
};

struct packet {
    uint64_t due_ms;
    int to; /* a socket; -1 after it was closed */
    size_t len;
    char bytes[PACKET_BYTES];
};

struct connection {
    unsigned number, flights;
    bool is_in_request; /* the client was the last to send */
    bool is_frozen;     /* the thread ignores its sockets */
};

struct tcp_proxy {
    struct tcp_proxy_options options;
    pthread_t thread;
    atomic_bool is_over, is_broken;
    atomic_uint connections, open_connections, target_port;
    const void *trigger;
    atomic_size_t trigger_len;        /* set after `trigger`; 0 if no break is planned */
    atomic_uint flights, held_flight; /* `held_flight` is 0 if no hold is planned */
    atomic_uint halved_flight;        /* 0 if none is planned */
    atomic_bool must_cut;

    pthread_mutex_t lock;         /* for the next three fields; the thread releases it while it polls */
    struct pollfd ends[ENDS + 1]; /* i and i ^ 1 belong to one connection; -1 if free */
    struct connection slots[ENDS / 2];
    unsigned free_flights; /* see tcp_proxy_freeze() */

    /* Only the thread uses the rest. */
    uint64_t read_ms; /* the time of the last step */
    bool is_clients_flight;
    size_t received, sent; /* packets so far */
    struct packet queue[PACKETS];
};

/* Connections */

static struct sockaddr_in loopback(unsigned port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

/* Without TCP_NODELAY the kernel would add delays of its own. Accepted sockets inherit the option. */
static int open_socket(void)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    if (fd >= 0) {
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    }
    return fd;
}

static void close_end(struct tcp_proxy *p, size_t end)
{
    for (size_t i = p->sent; i < p->received; i++) {
        if (p->queue[i % PACKETS].to == p->ends[end].fd)
            p->queue[i % PACKETS].to = -1;
    }
    if (p->ends[end].fd >= 0) {
        close(p->ends[end].fd);
        p->open_connections -= end % 2 == 0;
    }
    p->ends[end] = (struct pollfd){.fd = -1, .events = POLLIN};
    p->slots[end / 2].is_frozen = false;
}

static void disconnect(struct tcp_proxy *p, size_t end)
{
    close_end(p, end);
    close_end(p, end ^ 1);
}

static void disconnect_all(struct tcp_proxy *p)
{
    for (size_t i = 0; i < ENDS; i++)
        close_end(p, i);
}

/* Closes the new connection at once if the proxy is broken or full, or if the target refuses. */
static void accept_client(struct tcp_proxy *p)
{
    struct sockaddr_in target = loopback(p->target_port);
    int client = accept4(p->ends[LISTENER].fd, NULL, NULL, SOCK_CLOEXEC);
    size_t i = 0;

    if (client < 0)
        return;
    p->connections++;
    while (i < ENDS && p->ends[i].fd >= 0)
        i += 2;
    if (i == ENDS || p->is_broken) {
        close(client);
        return;
    }
    p->open_connections++;
    p->slots[i / 2] = (struct connection){.number = p->connections};
    p->ends[i].fd = client;
    p->ends[i + 1].fd = open_socket();
    if (connect(p->ends[i + 1].fd, (const struct sockaddr *)&target, sizeof target) != 0)
        disconnect(p, i);
}

/* Bytes */

/* Counts the flight that these bytes belong to, and waits while it is held. */
static void await_flight(struct tcp_proxy *p, bool is_from_client)
{
    if (p->is_clients_flight != is_from_client)
        p->flights++;
    p->is_clients_flight = is_from_client;
    while (tcp_proxy_is_holding(p) && !p->must_cut && !p->is_over)
        poll(NULL, 0, HOLD_STEP_MS);
}

static void receive(struct tcp_proxy *p, size_t end, size_t most)
{
    struct packet *packet = &p->queue[p->received % PACKETS];
    ssize_t n = recv(p->ends[end].fd, packet->bytes, most < PACKET_BYTES ? most : PACKET_BYTES, 0);
    size_t trigger_len = p->trigger_len;

    if (n <= 0) {
        disconnect(p, end);
    } else if (trigger_len > 0 && memmem(packet->bytes, (size_t)n, p->trigger, trigger_len) != NULL) {
        disconnect_all(p);
        p->trigger_len = 0;
        p->is_broken = true;
    } else {
        bool is_from_client = end % 2 == 0, begins_flight = p->is_clients_flight != is_from_client;

        if (is_from_client && p->options.watch != NULL)
            p->options.watch(p->options.ctx, packet->bytes, (size_t)n, !p->slots[end / 2].is_in_request);
        p->slots[end / 2].is_in_request = is_from_client;
        await_flight(p, is_from_client);
        if (p->halved_flight != 0 && p->halved_flight == p->flights)
            n = begins_flight ? n / 2 : 0;
        packet->len = (size_t)n;
        packet->to = p->ends[end ^ 1].fd;
        packet->due_ms = world_now_ms() + (p->options.delay_ms != NULL ? *p->options.delay_ms : 0);
        p->received++;
    }
}

/* Returns the milliseconds until the next packet is due. */
static int send_due(struct tcp_proxy *p)
{
    for (; p->sent < p->received; p->sent++) {
        const struct packet *packet = &p->queue[p->sent % PACKETS];
        uint64_t now = world_now_ms();

        if (packet->due_ms > now)
            return (int)(packet->due_ms - now);
        if (packet->to >= 0 &&
            send(packet->to, packet->bytes, packet->len, MSG_NOSIGNAL) != (ssize_t)packet->len)
            shutdown(packet->to, SHUT_RDWR);
    }
    return IDLE_MS;
}

/* Waits for the next step if the rate is limited. Returns how many bytes each end may then read. That depends
 * on the elapsed time, so that a late wake-up does not lower the rate. */
static size_t await_allowance(struct tcp_proxy *p)
{
    uint64_t ms;

    if (p->options.bytes_per_second == 0)
        return PACKET_BYTES;
    poll(NULL, 0, STEP_MS);
    ms = world_now_ms() - p->read_ms;
    p->read_ms += ms;
    return p->options.bytes_per_second * (ms < CATCH_UP_MS ? ms : CATCH_UP_MS) / 1000;
}

/* Counts the connection's flight, and freezes the connection if that is one too many. */
static bool may_receive(struct tcp_proxy *p, size_t end)
{
    struct connection *c = &p->slots[end / 2];

    if (p->ends[end].fd < 0 || c->is_frozen)
        return false;
    if (c->flights == 0 || c->is_in_request != (end % 2 == 0))
        c->flights++;
    c->is_frozen = c->flights > p->free_flights;
    return !c->is_frozen;
}

/* Polls a copy of `ends` without the frozen connections. */
static int await_input(struct tcp_proxy *p, struct pollfd ready[ENDS + 1])
{
    int n;

    memcpy(ready, p->ends, sizeof p->ends);
    for (size_t i = 0; i < ENDS; i++) {
        if (p->slots[i / 2].is_frozen)
            ready[i].fd = -1;
    }
    pthread_mutex_unlock(&p->lock);
    n = poll(ready, ENDS + 1, send_due(p));
    pthread_mutex_lock(&p->lock);
    return n;
}

static void *run(void *arg)
{
    struct tcp_proxy *p = arg;

    pthread_mutex_lock(&p->lock);
    while (!p->is_over) {
        struct pollfd ready[ENDS + 1];
        size_t most;

        if (p->must_cut) {
            disconnect_all(p);
            p->held_flight = 0;
            p->must_cut = false;
        }
        if (await_input(p, ready) < 0)
            continue;
        most = await_allowance(p);
        for (size_t i = 0; i < ENDS && most > 0 && p->received - p->sent < PACKETS; i++) {
            if (ready[i].revents != 0 && may_receive(p, i))
                receive(p, i, most);
        }
        if (ready[LISTENER].revents != 0)
            accept_client(p);
    }
    disconnect_all(p);
    pthread_mutex_unlock(&p->lock);
    return NULL;
}

/* Public functions */

static bool start_listening(struct tcp_proxy *p)
{
    struct sockaddr_in own = loopback(p->options.port);
    socklen_t size = sizeof own;
    int fd = open_socket(), buffer = SOCKET_BUFFER_BYTES;

    p->ends[LISTENER].fd = fd;
    own.sin_addr.s_addr = htonl(INADDR_LOOPBACK + p->options.has_second_address);
    if (p->options.bytes_per_second != 0 && setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer) != 0)
        return false;
    if (bind(fd, (const struct sockaddr *)&own, size) != 0 || listen(fd, ENDS) != 0 ||
        getsockname(fd, (struct sockaddr *)&own, &size) != 0)
        return false;
    p->options.port = ntohs(own.sin_port);
    return true;
}

struct tcp_proxy *tcp_proxy_new(const struct tcp_proxy_options *options)
{
    struct tcp_proxy *p = calloc(1, sizeof *p);

    if (p == NULL)
        abort();
    pthread_mutex_init(&p->lock, NULL);
    p->free_flights = UINT_MAX;
    p->options = *options;
    p->target_port = options->target_port;
    for (size_t i = 0; i <= ENDS; i++)
        p->ends[i] = (struct pollfd){.fd = -1, .events = POLLIN};
    if (!start_listening(p) || pthread_create(&p->thread, NULL, run, p) != 0) {
        fprintf(stderr, "proxy for port %u: %s\n", options->target_port, strerror(errno));
        exit(3);
    }
    return p;
}

void tcp_proxy_free(struct tcp_proxy *p)
{
    p->is_over = true;
    pthread_join(p->thread, NULL);
    close(p->ends[LISTENER].fd);
    pthread_mutex_destroy(&p->lock);
    free(p);
}

unsigned tcp_proxy_port(const struct tcp_proxy *p)
{
    return p->options.port;
}

void tcp_proxy_redirect(struct tcp_proxy *p, unsigned target_port)
{
    p->target_port = target_port;
}

unsigned tcp_proxy_connections(const struct tcp_proxy *p)
{
    return p->connections;
}

unsigned tcp_proxy_open_connections(const struct tcp_proxy *p)
{
    return p->open_connections;
}

void tcp_proxy_break_at(struct tcp_proxy *p, const void *bytes, size_t n)
{
    p->trigger = bytes;
    p->trigger_len = n;
}

bool tcp_proxy_is_broken(const struct tcp_proxy *p)
{
    return p->is_broken;
}

void tcp_proxy_mend(struct tcp_proxy *p)
{
    p->is_broken = false;
}

void tcp_proxy_hold_at(struct tcp_proxy *p, unsigned n)
{
    p->held_flight = n > 0 ? p->flights + n : 0;
}

bool tcp_proxy_is_holding(const struct tcp_proxy *p)
{
    return p->held_flight != 0 && p->held_flight == p->flights;
}

void tcp_proxy_halve_at(struct tcp_proxy *p, unsigned n)
{
    p->halved_flight = n > 0 ? p->flights + n : 0;
}

void tcp_proxy_cut(struct tcp_proxy *p)
{
    p->must_cut = true;
    while (p->must_cut)
        poll(NULL, 0, HOLD_STEP_MS);
}

static void set_frozen(struct tcp_proxy *p, bool is_frozen, unsigned free_flights)
{
    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < ENDS; i += 2)
        p->slots[i / 2].is_frozen = is_frozen && p->ends[i].fd >= 0;
    p->free_flights = free_flights;
    pthread_mutex_unlock(&p->lock);
}

void tcp_proxy_freeze(struct tcp_proxy *p, unsigned free_flights)
{
    set_frozen(p, true, free_flights);
}

void tcp_proxy_thaw(struct tcp_proxy *p)
{
    set_frozen(p, false, UINT_MAX);
}

static bool has_event(const struct tcp_proxy *p, size_t end, short event)
{
    return poll(&(struct pollfd){.fd = p->ends[end].fd, .events = event}, 1, 0) == 1;
}

bool tcp_proxy_is_stalled(struct tcp_proxy *p, unsigned number)
{
    bool is_stalled = false;

    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < ENDS; i += 2) {
        if (p->slots[i / 2].number == number && p->slots[i / 2].is_frozen && !has_event(p, i, POLLRDHUP))
            is_stalled = has_event(p, i, POLLIN) || has_event(p, i + 1, POLLIN);
    }
    pthread_mutex_unlock(&p->lock);
    return is_stalled;
}

unsigned tcp_proxy_abandoned_connections(struct tcp_proxy *p)
{
    unsigned n = 0;

    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < ENDS; i += 2)
        n += p->slots[i / 2].is_frozen && has_event(p, i, POLLRDHUP);
    pthread_mutex_unlock(&p->lock);
    return n;
}
