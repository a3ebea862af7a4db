/* message_proxy: forwards whole messages, and injects faults into them. Each proxy has one thread, which holds
 * the proxy's mutex except while it waits. */
#include "tests/lib/proxies/message_proxy.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/proxies/sp.h"
#include "tests/lib/world/world.h"

enum {
    CONNECTIONS = 64,
    MESSAGE_MAX = 17 << 20,
    LATE_MS = 100,
    LATE_LIMIT = 4096,
    RECORD_LIMIT = 65536,
    IDLE_MS = 200,
};

enum flow_kind { FLOW_UNKNOWN, FLOW_PLAIN, FLOW_TLS };

/* One direction of a connection, with the bytes that are not forwarded yet. */
struct flow {
    int from, to;
    enum flow_kind kind;
    uint8_t *data;
    size_t len, cap;
};

struct connection {
    unsigned connection; /* 0 if this slot is free */
    struct flow flow[2]; /* by enum proxy_direction */
};

struct late {
    uint64_t due_ms;
    struct proxied_message message;
};

struct message_proxy {
    pthread_mutex_t mutex;
    pthread_t thread;
    char listen[WORLD_PATH_SIZE], target[WORLD_PATH_SIZE];
    int listener, wake;
    bool ends, records;
    unsigned seed, n_connections;
    size_t disturbed;
    struct message_faults faults;
    struct connection connections[CONNECTIONS];
    struct late late[LATE_LIMIT]; /* in no order */
    size_t n_late;
    struct proxied_message *recorded;
    size_t n_recorded;
};

static bool chance(struct message_proxy *p, unsigned of_thousand)
{
    return of_thousand > 0 && (unsigned)rand_r(&p->seed) % 1000 < of_thousand;
}

static void *copy(const void *data, size_t len)
{
    void *c = malloc(len + 1);

    assert(c != NULL);
    memcpy(c, data, len);
    return c;
}

/* Connections */

static struct connection *connection_find(struct message_proxy *p, unsigned connection)
{
    for (size_t i = 0; i < CONNECTIONS; i++) {
        if (connection != 0 && p->connections[i].connection == connection)
            return &p->connections[i];
    }
    return NULL;
}

static void connection_end(struct connection *c)
{
    close(c->flow[0].from);
    close(c->flow[0].to);
    free(c->flow[0].data);
    free(c->flow[1].data);
    memset(c, 0, sizeof *c);
}

static void connection_begin(struct message_proxy *p)
{
    int initiator = accept4(p->listener, NULL, NULL, SOCK_CLOEXEC), server;
    struct connection *c = NULL;

    for (size_t i = 0; i < CONNECTIONS && c == NULL; i++)
        c = p->connections[i].connection == 0 ? &p->connections[i] : NULL;
    server = c != NULL ? sp_socket_connect(p->target) : -1;
    if (server < 0) {
        close(initiator);
        return;
    }
    c->connection = ++p->n_connections;
    c->flow[PROXY_TO_SERVER] = (struct flow){.from = initiator, .to = server};
    c->flow[PROXY_TO_INITIATOR] = (struct flow){.from = server, .to = initiator};
}

static bool write_all(int fd, const uint8_t *data, size_t len)
{
    struct sp s = {.fd = fd};

    return sp_write(&s, data, len);
}

static bool connection_write(struct connection *c, const struct proxied_message *m)
{
    return write_all(c->flow[m->way].to, m->body, m->len);
}

static size_t header_size(const struct message_proxy *p, const struct flow *f)
{
    return f->kind == FLOW_TLS ? PROXY_RECORD_HEADER : sp_frame_size(p->listen);
}

bool message_proxy_send_in_hook(struct message_proxy *p, unsigned connection, enum proxy_direction way,
                                const void *body, size_t len)
{
    struct connection *c = connection_find(p, connection);

    return c != NULL && write_all(c->flow[way].to, body, len);
}

/* Messages */

static void keep(struct message_proxy *p, const struct proxied_message *m)
{
    struct proxied_message *k = &p->recorded[p->n_recorded];

    if (!p->records || p->n_recorded == RECORD_LIMIT)
        return;
    *k = *m;
    k->body = copy(m->body, m->len);
    p->n_recorded++;
}

static void delay(struct message_proxy *p, const struct proxied_message *m)
{
    struct late *late = &p->late[p->n_late];

    p->disturbed++;
    if (p->n_late == LATE_LIMIT)
        return; /* the queue is full, so the message is dropped */
    late->due_ms = world_now_ms() + (unsigned)rand_r(&p->seed) % LATE_MS;
    late->message = *m;
    late->message.body = copy(m->body, m->len);
    p->n_late++;
}

static void flip_one_bit(struct message_proxy *p, uint8_t *bytes, size_t n)
{
    bytes[(size_t)rand_r(&p->seed) % n] ^= (uint8_t)(1U << (rand_r(&p->seed) % 8));
    p->disturbed++;
}

/* Applies the faults to a message and forwards it. Returns false if the connection must be closed. */
static bool pass(struct message_proxy *p, struct connection *c, struct proxied_message *m)
{
    const struct message_faults *faults = &p->faults;

    keep(p, m);
    if (faults->hook != NULL && !faults->hook(faults->ctx, p, m)) {
        p->disturbed++;
        return true;
    }
    if (chance(p, faults->flip))
        flip_one_bit(p, m->body, m->len);
    if (chance(p, faults->break_frame)) /* both kinds of header end with the length's two lowest bytes */
        flip_one_bit(p, m->body + header_size(p, &c->flow[m->way]) - 2, 2);
    if (chance(p, faults->lose)) {
        p->disturbed++;
        return true;
    }
    if (chance(p, faults->twice))
        delay(p, m);
    if (chance(p, faults->late)) {
        delay(p, m);
        return true;
    }
    return connection_write(c, m);
}

static void send_late(struct message_proxy *p)
{
    uint64_t now = world_now_ms();

    for (size_t i = p->n_late; i > 0; i--) {
        struct late *late = &p->late[i - 1];
        struct connection *c;

        if (late->due_ms > now)
            continue;
        c = connection_find(p, late->message.connection);
        if (c != NULL && !connection_write(c, &late->message))
            connection_end(c);
        free(late->message.body);
        *late = p->late[--p->n_late];
    }
}

/* Flows */

static bool flow_read(struct flow *f)
{
    ssize_t n;

    if (f->cap - f->len < 65536) {
        f->cap = f->cap * 2 + 65536;
        f->data = realloc(f->data, f->cap);
        assert(f->data != NULL);
    }
    n = recv(f->from, f->data + f->len, f->cap - f->len, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return true;
    f->len += n > 0 ? (size_t)n : 0;
    return n > 0 && f->len < MESSAGE_MAX;
}

/* Finds out what the flow carries, and forwards nanomsg's greeting. Returns how many bytes it forwarded. */
static size_t flow_begin(struct flow *f)
{
    if (f->kind != FLOW_UNKNOWN || f->len == 0)
        return 0;
    if (f->data[0] != 0) { /* the greeting begins with 0, which is no type of record */
        f->kind = FLOW_TLS;
        return 0;
    }
    if (f->len < SP_HEAD)
        return 0;
    f->kind = FLOW_PLAIN;
    return write_all(f->to, f->data, SP_HEAD) ? SP_HEAD : 0;
}

/* Forwards all complete messages. */
static bool flow_pass(struct message_proxy *p, struct connection *c, enum proxy_direction way)
{
    struct flow *f = &c->flow[way];
    size_t at = flow_begin(f), header = header_size(p, f);
    bool goes = true;

    while (goes && f->kind != FLOW_UNKNOWN && f->len - at >= header) {
        uint8_t *start = f->data + at;
        uint64_t len =
            f->kind == FLOW_TLS ? (uint64_t)start[3] << 8 | start[4] : sp_frame_length(p->listen, start);
        struct proxied_message m = {
            .way = way, .connection = c->connection, .len = header + len, .body = start};

        if (f->len - at - header < len)
            break;
        goes = pass(p, c, &m);
        at += header + len;
    }
    memmove(f->data, f->data + at, f->len - at);
    f->len -= at;
    return goes;
}

static void connection_serve(struct message_proxy *p, unsigned connection, enum proxy_direction way)
{
    struct connection *c = connection_find(p, connection);

    if (c != NULL && !(flow_read(&c->flow[way]) && flow_pass(p, c, way)))
        connection_end(c);
}

/* The thread */

struct watch {
    size_t n;
    struct pollfd fds[2 + 2 * CONNECTIONS];
    unsigned connections[2 + 2 * CONNECTIONS];
    enum proxy_direction ways[2 + 2 * CONNECTIONS];
};

static void watch_add(struct watch *w, int fd, unsigned connection, enum proxy_direction way)
{
    w->fds[w->n] = (struct pollfd){.fd = fd, .events = POLLIN};
    w->connections[w->n] = connection;
    w->ways[w->n++] = way;
}

static int wait_for_all(struct message_proxy *p, struct watch *w)
{
    int timeout_ms;

    w->n = 0;
    watch_add(w, p->listener, 0, PROXY_TO_SERVER);
    watch_add(w, p->wake, 0, PROXY_TO_SERVER);
    for (size_t i = 0; i < CONNECTIONS; i++) {
        for (int way = 0; p->connections[i].connection != 0 && way < 2; way++)
            watch_add(w, p->connections[i].flow[way].from, p->connections[i].connection,
                      (enum proxy_direction)way);
    }
    timeout_ms = p->n_late > 0 ? 1 : IDLE_MS;
    pthread_mutex_unlock(&p->mutex);
    timeout_ms = poll(w->fds, w->n, timeout_ms);
    pthread_mutex_lock(&p->mutex);
    return timeout_ms;
}

static void *work(void *arg)
{
    struct message_proxy *p = arg;
    struct watch w;

    pthread_mutex_lock(&p->mutex);
    while (!p->ends) {
        int n = wait_for_all(p, &w);

        if (n > 0 && w.fds[0].revents != 0)
            connection_begin(p);
        for (size_t i = 2; n > 0 && i < w.n; i++) {
            if (w.fds[i].revents != 0)
                connection_serve(p, w.connections[i], w.ways[i]);
        }
        send_late(p);
    }
    pthread_mutex_unlock(&p->mutex);
    return NULL;
}

/* Public functions */

struct message_proxy *message_proxy_new(const char *listen, const char *target)
{
    struct message_proxy *p = calloc(1, sizeof *p);

    assert(p != NULL);
    snprintf(p->listen, sizeof p->listen, "%s", listen);
    snprintf(p->target, sizeof p->target, "%s", target);
    p->listener = sp_socket_listen(listen);
    p->wake = eventfd(0, EFD_CLOEXEC);
    p->seed = (unsigned)world_now_ms();
    p->recorded = calloc(RECORD_LIMIT, sizeof *p->recorded);
    pthread_mutex_init(&p->mutex, NULL);
    if (p->listener < 0 || p->wake < 0 || p->recorded == NULL ||
        pthread_create(&p->thread, NULL, work, p) != 0) {
        fprintf(stderr, "proxy at %s: %s\n", listen, strerror(errno));
        exit(3);
    }
    return p;
}

static void forget(struct message_proxy *p)
{
    for (size_t i = 0; i < p->n_recorded; i++)
        free(p->recorded[i].body);
    p->n_recorded = 0;
}

void message_proxy_free(struct message_proxy *p)
{
    pthread_mutex_lock(&p->mutex);
    p->ends = true;
    (void)eventfd_write(p->wake, 1);
    pthread_mutex_unlock(&p->mutex);
    pthread_join(p->thread, NULL);
    message_proxy_cut(p);
    forget(p);
    for (size_t i = 0; i < p->n_late; i++)
        free(p->late[i].message.body);
    free(p->recorded);
    close(p->listener);
    close(p->wake);
    pthread_mutex_destroy(&p->mutex);
    free(p);
}

const char *message_proxy_address(const struct message_proxy *p)
{
    return p->listen;
}

void message_proxy_set_faults(struct message_proxy *p, const struct message_faults *faults)
{
    static const struct message_faults none;

    pthread_mutex_lock(&p->mutex);
    p->faults = faults != NULL ? *faults : none;
    pthread_mutex_unlock(&p->mutex);
}

size_t message_proxy_disturbed(struct message_proxy *p)
{
    size_t n;

    pthread_mutex_lock(&p->mutex);
    n = p->disturbed;
    pthread_mutex_unlock(&p->mutex);
    return n;
}

void message_proxy_record(struct message_proxy *p)
{
    pthread_mutex_lock(&p->mutex);
    forget(p);
    p->records = true;
    pthread_mutex_unlock(&p->mutex);
}

const struct proxied_message *message_proxy_recorded(struct message_proxy *p, size_t *n)
{
    pthread_mutex_lock(&p->mutex);
    p->records = false;
    *n = p->n_recorded;
    pthread_mutex_unlock(&p->mutex);
    return p->recorded;
}

bool message_proxy_send(struct message_proxy *p, unsigned connection, enum proxy_direction way,
                        const void *body, size_t len)
{
    bool sent;

    pthread_mutex_lock(&p->mutex);
    sent = message_proxy_send_in_hook(p, connection, way, body, len);
    pthread_mutex_unlock(&p->mutex);
    return sent;
}

bool message_proxy_is_open(struct message_proxy *p, unsigned connection)
{
    bool is_open;

    pthread_mutex_lock(&p->mutex);
    is_open = connection_find(p, connection) != NULL;
    pthread_mutex_unlock(&p->mutex);
    return is_open;
}

unsigned message_proxy_connection(struct message_proxy *p)
{
    unsigned last = 0;

    pthread_mutex_lock(&p->mutex);
    for (size_t i = 0; i < CONNECTIONS; i++)
        last = p->connections[i].connection > last ? p->connections[i].connection : last;
    pthread_mutex_unlock(&p->mutex);
    return last;
}

void message_proxy_cut(struct message_proxy *p)
{
    pthread_mutex_lock(&p->mutex);
    for (size_t i = 0; i < CONNECTIONS; i++) {
        if (p->connections[i].connection != 0)
            connection_end(&p->connections[i]);
    }
    pthread_mutex_unlock(&p->mutex);
}
