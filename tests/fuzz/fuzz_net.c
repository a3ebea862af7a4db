/* fuzz_net: simulates connections, libuv's handles, the clock and a background thread for the targets. */
#include "tests/fuzz/fuzz_net.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <uv.h>

enum { HANDLES = 64, DESCRIPTORS = 1 << 20 /* the first simulated descriptor */, START_MS = 1000000 };

struct letter {
    uint8_t *data;
    size_t len;
    uint32_t id;
    struct reply_to origin;
    bool keyed;
    uint8_t key[KEY_SIZE];
};

struct line {
    struct channel *channel; /* NULL if the slot is free */
    const struct channel_security *security;
    char address[128];
    bool listens, connected;
    unsigned lost;
    struct letter letters[FUZZ_LETTERS];
    size_t n;
};

enum handle_type { TIMER, PREPARE, POLL };

struct handle {
    uv_handle_t *h; /* NULL if the slot is free */
    enum handle_type type;
    bool active;
    uv_timer_cb on_timer;
    uv_prepare_cb on_prepare;
    uv_poll_cb on_poll;
    uint64_t due, repeat;
    unsigned line;
};

static struct {
    bool begun;
    struct fuzz_net_ops ops;
    uint64_t now;
    struct line lines[FUZZ_LINES];
    struct handle handles[HANDLES];
    struct {
        uv_handle_t *h;
        uv_close_cb cb;
    } closing[HANDLES];
    size_t n_closing;
    void *(*thread)(void *arg);
    void *thread_arg;
    uint8_t key[KEY_SIZE]; /* the sender's key of the last received message */
} net;

void fuzz_net_begin(const struct fuzz_net_ops *ops)
{
    memset(&net, 0, sizeof net);
    net.ops = *ops;
    net.now = START_MS;
    net.begun = true;
}

void fuzz_net_end(void)
{
    for (size_t i = 0; i < FUZZ_LINES; i++)
        fuzz_check(net.lines[i].channel == NULL);
    for (size_t i = 0; i < HANDLES; i++)
        fuzz_check(net.handles[i].h == NULL);
    net.begun = false;
}

uint64_t fuzz_net_now(void)
{
    return net.now;
}

void fuzz_net_pass(uint64_t ms)
{
    net.now += ms;
}

/* connections */

static struct line *line_of(const struct channel *c)
{
    fuzz_check(c->socket >= DESCRIPTORS && c->socket < DESCRIPTORS + FUZZ_LINES);
    return &net.lines[c->socket - DESCRIPTORS];
}

static int line_open(struct channel *c, const char *address, const struct channel_security *security,
                     bool listens)
{
    unsigned i = 0;

    while (i < FUZZ_LINES && net.lines[i].channel != NULL)
        i++;
    *c = (struct channel){.socket = -1};
    if (i == FUZZ_LINES || strlen(address) >= sizeof net.lines[i].address)
        return TX_EINVAL;
    c->socket = DESCRIPTORS + (int)i;
    net.lines[i] = (struct line){.channel = c, .security = security, .listens = listens, .connected = true};
    strcpy(net.lines[i].address, address);
    return TX_OK;
}

unsigned fuzz_net_find(const char *address)
{
    unsigned i = 0;

    while (i < FUZZ_LINES && (net.lines[i].channel == NULL || strcmp(net.lines[i].address, address) != 0))
        i++;
    return i;
}

const char *fuzz_net_address(unsigned line)
{
    return net.lines[line].address;
}

bool fuzz_net_deliver(unsigned line, uint32_t id, const uint8_t *key, const void *data, size_t len)
{
    struct line *l = &net.lines[line];
    const struct channel_security *s;
    struct letter *letter;

    if (line >= FUZZ_LINES || l->channel == NULL || !l->connected || l->n == FUZZ_LETTERS)
        return false;
    s = l->security;
    if (l->listens && key != NULL && s != NULL && !s->accept(s->ctx, key))
        return false;
    letter = &l->letters[l->n++];
    *letter = (struct letter){.data = malloc(len > 0 ? len : 1), .len = len, .id = id, .keyed = key != NULL};
    fuzz_check(letter->data != NULL);
    if (len > 0)
        memcpy(letter->data, data, len);
    if (key != NULL)
        memcpy(letter->key, key, KEY_SIZE);
    letter->origin = (struct reply_to){.connection = 1, .request = id};
    return true;
}

static void line_forget(struct line *l)
{
    for (size_t i = 0; i < l->n; i++)
        free(l->letters[i].data);
    l->n = 0;
}

void fuzz_net_connect(unsigned line, bool connected)
{
    struct line *l = &net.lines[line];

    if (line >= FUZZ_LINES || l->channel == NULL || l->listens)
        return;
    l->lost += l->connected && !connected;
    l->connected = connected;
    if (!connected)
        line_forget(l);
}

/* replacements for channel.c */

/* The wrappers must be visible, because ld treats a shared library that uses the same function as a caller. */
#define VISIBLE __attribute__((visibility("default")))
#define WRAP(type, name, ...)                \
    type __real_##name(__VA_ARGS__);         \
    VISIBLE type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

WRAP(int, channel_dial, struct channel *c, const char *address, size_t max_bytes,
     const struct channel_security *security, struct tx_error *e)
{
    if (!net.begun)
        return __real_channel_dial(c, address, max_bytes, security, e);
    return line_open(c, address, security, false) == TX_OK ? TX_OK
                                                           : err_set(e, TX_EINVAL, "no line to %.64s", address);
}

WRAP(int, channel_listen, struct channel *c, const char *address, size_t max_bytes,
     const struct channel_security *security, struct tx_error *e)
{
    if (!net.begun)
        return __real_channel_listen(c, address, max_bytes, security, e);
    return line_open(c, address, security, true);
}

WRAP(void, channel_close, struct channel *c)
{
    if (!net.begun) {
        __real_channel_close(c);
        return;
    }
    if (c->socket == -1)
        return;
    line_forget(line_of(c));
    line_of(c)->channel = NULL;
    c->socket = -1;
}

WRAP(int, channel_fd, const struct channel *c)
{
    return net.begun ? c->socket : __real_channel_fd(c);
}

WRAP(bool, channel_connected, const struct channel *c)
{
    if (!net.begun)
        return __real_channel_connected(c);
    return c->socket != -1 && line_of(c)->connected;
}

WRAP(bool, channel_ready, struct channel *c)
{
    return net.begun ? __wrap_channel_connected(c) : __real_channel_ready(c);
}

WRAP(void, channel_keep, struct channel *c)
{
    if (!net.begun)
        __real_channel_keep(c);
}

WRAP(const char *, channel_why, const struct channel *c)
{
    return net.begun ? "" : __real_channel_why(c);
}

WRAP(struct channel_state, channel_get_state, const struct channel *c)
{
    if (!net.begun)
        return __real_channel_get_state(c);
    if (c->socket == -1)
        return (struct channel_state){.open = false};
    return (struct channel_state){.open = line_of(c)->connected, .lost = line_of(c)->lost};
}

WRAP(void, channel_drop, struct channel *c, const uint8_t key[KEY_SIZE])
{
    if (!net.begun)
        __real_channel_drop(c, key);
}

WRAP(int, channel_send, struct channel *c, uint32_t id, const void *data, size_t len)
{
    if (!net.begun)
        return __real_channel_send(c, id, data, len);
    if (!__wrap_channel_connected(c))
        return TX_EBUSY;
    return net.ops.sent(net.ops.ctx, (unsigned)(c->socket - DESCRIPTORS), id, data, len) ? TX_OK : TX_EBUSY;
}

WRAP(int, channel_reply, struct channel *c, const struct reply_to *to, const void *data, size_t len)
{
    if (!net.begun)
        return __real_channel_reply(c, to, data, len);
    net.ops.replied(net.ops.ctx, to, data, len);
    return TX_OK;
}

WRAP(int, channel_receive, struct channel *c, struct channel_message *m)
{
    struct line *l;
    struct letter first;

    if (!net.begun)
        return __real_channel_receive(c, m);
    l = line_of(c);
    if (l->n == 0)
        return 0;
    first = l->letters[0];
    memmove(&l->letters[0], &l->letters[1], --l->n * sizeof first);
    memcpy(net.key, first.key, KEY_SIZE);
    *m = (struct channel_message){.data = first.data,
                                  .chunk = first.data,
                                  .len = first.len,
                                  .id = first.id,
                                  .origin = first.origin,
                                  .key = first.keyed ? net.key : NULL};
    return 1;
}

WRAP(void, channel_release, struct channel_message *m)
{
    if (!net.begun) {
        __real_channel_release(m);
        return;
    }
    free(m->chunk);
    m->data = m->chunk = NULL;
}

WRAP(bool, channel_part, const struct channel_message *whole, const void *data, size_t len,
     struct channel_message *out)
{
    if (!net.begun)
        return __real_channel_part(whole, data, len, out);
    *out = *whole;
    out->data = out->chunk = malloc(len + 1);
    out->len = len;
    fuzz_check(out->chunk != NULL);
    memcpy(out->chunk, data, len);
    return true;
}

/* replacements for libuv */

static struct handle *handle_of(const void *h)
{
    for (size_t i = 0; i < HANDLES; i++) {
        if (net.handles[i].h == h)
            return &net.handles[i];
    }
    fuzz_broken(__FILE__, __LINE__, "a handle that is known");
}

static struct handle *handle_add(uv_loop_t *loop, void *h, enum handle_type type)
{
    struct handle *own = NULL;

    for (size_t i = 0; i < HANDLES; i++) {
        fuzz_check(net.handles[i].h != h);
        if (own == NULL && net.handles[i].h == NULL)
            own = &net.handles[i];
    }
    fuzz_check(own != NULL);
    *own = (struct handle){.h = h, .type = type};
    ((uv_handle_t *)h)->loop = loop;
    return own;
}

WRAP(uint64_t, uv_now, const uv_loop_t *loop)
{
    return net.begun ? net.now : __real_uv_now(loop);
}

WRAP(int, uv_timer_init, uv_loop_t *loop, uv_timer_t *h)
{
    if (!net.begun)
        return __real_uv_timer_init(loop, h);
    (void)handle_add(loop, h, TIMER);
    return 0;
}

WRAP(int, uv_timer_start, uv_timer_t *h, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    struct handle *own;

    if (!net.begun)
        return __real_uv_timer_start(h, cb, timeout, repeat);
    own = handle_of(h);
    own->active = true;
    own->on_timer = cb;
    own->due = net.now + timeout;
    own->repeat = repeat;
    return 0;
}

WRAP(int, uv_timer_stop, uv_timer_t *h)
{
    if (!net.begun)
        return __real_uv_timer_stop(h);
    handle_of(h)->active = false;
    return 0;
}

WRAP(int, uv_prepare_init, uv_loop_t *loop, uv_prepare_t *h)
{
    if (!net.begun)
        return __real_uv_prepare_init(loop, h);
    (void)handle_add(loop, h, PREPARE);
    return 0;
}

WRAP(int, uv_prepare_start, uv_prepare_t *h, uv_prepare_cb cb)
{
    if (!net.begun)
        return __real_uv_prepare_start(h, cb);
    handle_of(h)->active = true;
    handle_of(h)->on_prepare = cb;
    return 0;
}

WRAP(int, uv_poll_init, uv_loop_t *loop, uv_poll_t *h, int fd)
{
    if (!net.begun)
        return __real_uv_poll_init(loop, h, fd);
    handle_add(loop, h, POLL)->line = (unsigned)(fd - DESCRIPTORS);
    return 0;
}

WRAP(int, uv_poll_start, uv_poll_t *h, int events, uv_poll_cb cb)
{
    if (!net.begun)
        return __real_uv_poll_start(h, events, cb);
    handle_of(h)->active = true;
    handle_of(h)->on_poll = cb;
    return 0;
}

WRAP(void, uv_close, uv_handle_t *h, uv_close_cb cb)
{
    if (!net.begun) {
        __real_uv_close(h, cb);
        return;
    }
    handle_of(h)->h = NULL;
    fuzz_check(net.n_closing < HANDLES);
    net.closing[net.n_closing].h = h;
    net.closing[net.n_closing++].cb = cb;
}

static void turn_handle(struct handle *own)
{
    void *h = own->h;

    if (own->type == TIMER && own->due <= net.now) {
        own->active = own->repeat != 0;
        own->due = net.now + own->repeat;
        own->on_timer(h);
    } else if (own->type == PREPARE) {
        own->on_prepare(h);
    } else if (own->type == POLL && net.lines[own->line].n > 0) {
        own->on_poll(h, 0, UV_READABLE);
    }
}

void fuzz_net_turn(void)
{
    for (int type = TIMER; type <= POLL; type++) {
        for (size_t i = 0; i < HANDLES; i++) {
            if (net.handles[i].h != NULL && net.handles[i].active && (int)net.handles[i].type == type)
                turn_handle(&net.handles[i]);
        }
    }
    while (net.n_closing > 0) {
        net.n_closing--;
        if (net.closing[net.n_closing].cb != NULL)
            net.closing[net.n_closing].cb(net.closing[net.n_closing].h);
    }
}

/* replacements for the C library */

WRAP(int, clock_gettime, clockid_t clock, struct timespec *t)
{
    if (!net.begun || clock != CLOCK_MONOTONIC)
        return __real_clock_gettime(clock, t);
    *t = (struct timespec){(time_t)(net.now / 1000), (long)(net.now % 1000) * 1000000};
    return 0;
}

int __real_poll(struct pollfd *fds, nfds_t n, int ms);
VISIBLE int __wrap_poll(struct pollfd *fds, nfds_t n, int ms);

/* Polls simulated and real descriptors without waiting. */
static int look(struct pollfd *fds, nfds_t n)
{
    int ready = 0;

    for (nfds_t i = 0; i < n; i++) {
        fds[i].revents = 0;
        if (fds[i].fd >= DESCRIPTORS)
            fds[i].revents = net.lines[fds[i].fd - DESCRIPTORS].n > 0 ? POLLIN : 0;
        else if (fds[i].fd >= 0)
            (void)__real_poll(&fds[i], 1, 0);
        ready += fds[i].revents != 0;
    }
    return ready;
}

int __wrap_poll(struct pollfd *fds, nfds_t n, int ms)
{
    uint64_t until;
    int ready;

    if (!net.begun)
        return __real_poll(fds, n, ms);
    until = net.now + (ms > 0 ? (uint64_t)ms : 0);
    ready = look(fds, n);
    if (ready == 0 && ms > 0) {
        net.ops.sleeps(net.ops.ctx, (uint64_t)ms);
        ready = look(fds, n);
    }
    if (ready == 0 && net.now < until)
        net.now = until;
    return ready;
}

WRAP(int, pthread_create, pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
    if (!net.begun)
        return __real_pthread_create(thread, attr, run, arg);
    net.thread = run;
    net.thread_arg = arg;
    memset(thread, 0, sizeof *thread);
    return 0;
}

WRAP(int, pthread_join, pthread_t thread, void **result)
{
    if (!net.begun)
        return __real_pthread_join(thread, result);
    net.thread = NULL;
    return 0;
}

WRAP(int, pthread_cond_timedwait, pthread_cond_t *c, pthread_mutex_t *m, const struct timespec *until)
{
    if (!net.begun)
        return __real_pthread_cond_timedwait(c, m, until);
    net.ops.goes_idle(net.ops.ctx);
    return 0;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *c, pthread_mutex_t *m)
{
    if (!net.begun)
        return __real_pthread_cond_wait(c, m);
    net.ops.goes_idle(net.ops.ctx);
    return 0;
}

void fuzz_net_run_thread(void)
{
    if (net.thread != NULL)
        (void)net.thread(net.thread_arg);
}
