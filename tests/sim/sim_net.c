/*
 * sim_net: replaces channel.c. Each request or reply is a packet that may be lost, delayed, duplicated, or
 * replayed much later. A connection to a listening process comes up after a short delay. A partition drops
 * packets silently, while the death of a process closes its connections.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/leader.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/wire_batch.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_world.h"

enum { CONNECT_US = 3000, ADDRESS_SIZE = 32, ECHOES = 16 };

struct packet {
    struct packet *next;
    uint64_t to; /* socket's serial number */
    uint64_t from;
    uint32_t id;
    const struct proc *sender;
    uint64_t sent_us;
    size_t decision; /* numbers a request that may ask for a decision, and its copies; 0: it is none */
    char address[ADDRESS_SIZE]; /* lets a replayed request reach a restarted process; may be empty */
    size_t len;
    uint8_t data[];
};

struct socket_end {
    bool open, listens;
    bool is_down;   /* as in struct channel_state */
    bool has_event; /* the socket is readable without a packet */
    struct proc *proc;
    char address[ADDRESS_SIZE];
    uint64_t peer, up_us; /* the listener that this socket is connected to, and since when */
    struct packet *first, **last;
};

struct net_weather net_weather;

static struct {
    struct socket_end **sockets; /* by serial number */
    uint64_t n, cap;
    uint64_t listeners[SIM_PROCS * 4];
    size_t n_listeners;
    bool cut[SIM_PROCS][SIM_PROCS];
    uint64_t forgotten_us[SIM_PROCS]; /* older packets to or from the process are dropped */
} net;

/* sockets */

static struct socket_end *end_at(uint64_t serial)
{
    struct socket_end *s = serial < net.n ? net.sockets[serial] : NULL;

    return s != NULL && s->open ? s : NULL;
}

static struct socket_end *end_of(int fd)
{
    return fd >= SIM_FD + SIM_FD_SOCKET && fd < SIM_FD + SIM_FD_EVENT ? end_at((uint64_t)(fd - SIM_FD)) : NULL;
}

static uint64_t find_listener(const char *address)
{
    for (size_t i = 0; i < net.n_listeners; i++) {
        if (strcmp(net.sockets[net.listeners[i]]->address, address) == 0)
            return net.listeners[i] + 1;
    }
    return 0;
}

static int end_new(struct channel *c, const char *address, bool listens)
{
    struct socket_end *s = calloc(1, sizeof *s);

    assert(s != NULL && strlen(address) < sizeof s->address);
    if (net.n == net.cap) {
        net.cap = net.cap == 0 ? 256 : net.cap * 2;
        net.sockets = realloc(net.sockets, net.cap * sizeof(struct socket_end *));
        assert(net.sockets != NULL);
    }
    s->open = true;
    s->listens = listens;
    s->proc = sim_self();
    s->last = &s->first;
    strcpy(s->address, address);
    net.sockets[net.n] = s;
    *c = (struct channel){.socket = SIM_FD + (int)net.n};
    if (listens) {
        assert(net.n_listeners < sizeof net.listeners / sizeof *net.listeners);
        net.listeners[net.n_listeners++] = net.n;
    }
    net.n++;
    return TX_OK;
}

static void end_close(uint64_t serial)
{
    struct socket_end *s = net.sockets[serial];

    for (struct packet *p = s->first, *next; p != NULL; p = next) {
        next = p->next;
        free(p);
    }
    for (size_t i = 0; i < net.n_listeners; i++) {
        if (net.listeners[i] == serial)
            net.listeners[i--] = net.listeners[--net.n_listeners];
    }
    free(s);
    net.sockets[serial] = NULL;
}

void net_refuse(const struct proc *node, const struct proc *to)
{
    for (uint64_t i = 0; i < net.n; i++) {
        struct socket_end *s = net.sockets[i];
        const struct socket_end *listener = s != NULL && s->peer != 0 ? end_at(s->peer - 1) : NULL;

        if (listener == NULL || listener->proc != to || s->proc != node)
            continue;
        s->peer = 0;
        s->is_down = s->has_event = true;
        loop_wake(s->proc);
    }
}

void net_proc_gone(struct proc *p)
{
    for (const struct proc *node = sim_procs; p->kind == PROC_NODE && node < sim_procs + SIM_NODES; node++) {
        if (!net_is_cut(p, node) && !net_is_cut(node, p))
            net_refuse(node, p);
    }
    for (uint64_t i = 0; i < net.n; i++) {
        if (net.sockets[i] != NULL && net.sockets[i]->proc == p)
            end_close(i);
    }
}

bool net_readable(int fd)
{
    struct socket_end *s = end_of(fd);

    return s != NULL && (s->first != NULL || s->has_event);
}

/* network faults */

static unsigned index_of(const struct proc *p)
{
    return (unsigned)(p - sim_procs);
}

void net_cut(unsigned from, unsigned to, bool cut)
{
    net.cut[from][to] = cut;
}

void net_heal(void)
{
    memset(net.cut, 0, sizeof net.cut);
}

void net_forget(const struct proc *p)
{
    net.forgotten_us[index_of(p)] = sim_now_us;
}

static bool is_forgotten(const struct packet *p, const struct proc *to)
{
    return p->sent_us <= net.forgotten_us[index_of(to)] || p->sent_us <= net.forgotten_us[index_of(p->sender)];
}

bool net_is_cut(const struct proc *from, const struct proc *to)
{
    return net.cut[index_of(from)][index_of(to)];
}

static uint64_t draw_delay(void)
{
    if (sim_chance(net_weather.slow)) {
        sim_count(FAULT_delay);
        return sim_random(sim_chance(1000) ? 4000000 : 80000);
    }
    return 60 + sim_random(500);
}

static void arrive(void *arg, uint64_t x)
{
    struct packet *p = arg;
    struct socket_end *s = end_at(p->to);
    uint64_t listener = s == NULL && p->address[0] != '\0' ? find_listener(p->address) : 0;

    (void)x;
    if (listener != 0)
        s = end_at(listener - 1);
    if (s == NULL || is_forgotten(p, s->proc)) {
        free(p);
        return;
    }
    p->next = NULL;
    *s->last = p;
    s->last = &p->next;
    sim_mix(p->len ^ p->to << 20 ^ p->from << 32);
    if (s->proc->loop != NULL)
        loop_wake(s->proc);
    else
        for (struct fiber *f = s->proc->fibers; f != NULL; f = f->next)
            fiber_wake(f);
}

static void post(const struct packet *p, uint64_t delay, bool twice)
{
    struct packet *copy = malloc(sizeof *p + p->len);
    const struct socket_end *to = end_at(p->to);

    assert(copy != NULL);
    memcpy(copy, p, sizeof *p + p->len);
    if (twice && to != NULL && to->listens)
        snprintf(copy->address, sizeof copy->address, "%s", to->address);
    sim_at(delay, arrive, copy, 0);
}

/*
 * The latest requests to each process. They are replayed after its restart, as peers resend unanswered
 * requests.
 */
static struct {
    struct packet *recent[ECHOES];
    size_t n;
} echoes[SIM_PROCS];

static void remember(const struct proc *to, const struct packet *p)
{
    struct packet **place = &echoes[index_of(to)].recent[echoes[index_of(to)].n++ % ECHOES];

    free(*place);
    *place = malloc(sizeof *p + p->len);
    assert(*place != NULL);
    memcpy(*place, p, sizeof *p + p->len);
    snprintf((*place)->address, sizeof p->address, "%s", end_at(p->to)->address);
}

static void echo(uint64_t listener)
{
    const struct socket_end *s = net.sockets[listener];

    for (size_t i = 0; i < ECHOES; i++) {
        const struct packet *p = echoes[index_of(s->proc)].recent[i];

        if (p == NULL || strcmp(p->address, s->address) != 0 || sim_chance(5000))
            continue;
        sim_count(FAULT_echo);
        post(p, sim_random(200000), false);
    }
}

void net_echo(const struct proc *p)
{
    for (size_t i = 0; i < net.n_listeners; i++) {
        if (net.sockets[net.listeners[i]]->proc == p)
            echo(net.listeners[i]);
    }
}

/* A client counts the answers "not proposed", because a real connection delivers each message at most once. So
 * only a request that a leader has taken arrives twice, and only at a leader. */
enum fate { FATE_OPEN, FATE_TAKEN, FATE_REFUSED };
enum { FATES = 1 << 20 };
static uint8_t fates[FATES];

static bool is_follower(const struct proc *p)
{
    return p->kind == PROC_NODE && !(node_leads(p) && leader_is_active(node_leader(p)));
}

static bool is_batch_or(const struct packet *p, enum wire_type type)
{
    return wire_batch_is(p->data, p->len) ||
           (p->len >= WIRE_HEADER_SIZE && p->data[0] == 'A' && p->data[2] == type);
}

static size_t number_decision(const struct proc *from, const struct proc *to, const struct packet *p)
{
    static size_t n;

    if (from->kind == PROC_NODE || to->kind != PROC_NODE || !is_batch_or(p, WIRE_DECIDE))
        return 0;
    n = n % (FATES - 1) + 1;
    fates[n] = FATE_OPEN;
    return n;
}

static bool may_deliver(const struct packet *p, const struct proc *to)
{
    enum fate before = fates[p->decision];

    if (p->decision == 0)
        return true;
    if (before == FATE_OPEN)
        fates[p->decision] = is_follower(to) ? FATE_REFUSED : FATE_TAKEN;
    return before == FATE_OPEN || (before == FATE_TAKEN && !is_follower(to));
}

static void transmit(const struct proc *from, const struct proc *to, struct packet *p)
{
    sim_tally->messages++;
    p->decision = number_decision(from, to, p);
    if (end_at(p->to) != NULL && end_at(p->to)->listens)
        remember(to, p);
    if (net_is_cut(from, to))
        return;
    if (sim_chance(net_weather.drop)) {
        sim_count(FAULT_drop);
        return;
    }
    post(p, draw_delay(), false);
    if (is_follower(from) && is_batch_or(p, WIRE_ERROR))
        return;
    if (sim_chance(net_weather.duplicate)) {
        sim_count(FAULT_duplicate);
        post(p, draw_delay(), true);
    }
    if (sim_chance(net_weather.replay)) {
        sim_count(FAULT_replay);
        post(p, 500000 + sim_random(9000000), true);
    }
}

static struct packet *packet_new(uint64_t from, uint64_t to, uint32_t id, const void *data, size_t len)
{
    struct packet *p = malloc(sizeof *p + len);

    assert(p != NULL);
    *p = (struct packet){
        .to = to, .from = from, .id = id, .sender = net.sockets[from]->proc, .sent_us = sim_now_us, .len = len};
    memcpy(p->data, data, len);
    return p;
}

/* channel.h */

int channel_dial(struct channel *c, const char *address, size_t max_bytes,
                 const struct channel_security *security, struct tx_error *e)
{
    (void)max_bytes;
    (void)security;
    (void)e;
    return end_new(c, address, false);
}

int channel_listen(struct channel *c, const char *address, size_t max_bytes,
                   const struct channel_security *security, struct tx_error *e)
{
    (void)max_bytes;
    (void)security;
    if (find_listener(address) != 0)
        return err_set(e, TX_EIO, "%s is taken", address);
    end_new(c, address, true);
    if (!world_calm() && sim_chance(4000))
        echo(find_listener(address) - 1);
    return TX_OK;
}

void channel_close(struct channel *c)
{
    if (end_of(c->socket) != NULL)
        end_close((uint64_t)(c->socket - SIM_FD));
    c->socket = -1;
}

int channel_fd(const struct channel *c)
{
    return c->socket;
}

bool channel_connected(const struct channel *c)
{
    struct socket_end *s = end_of(c->socket);
    uint64_t listener = s == NULL || s->listens ? 0 : find_listener(s->address);

    if (listener == 0) {
        if (s != NULL)
            s->peer = 0;
        return false;
    }
    if (s->peer != listener) {
        if (net_is_cut(s->proc, net.sockets[listener - 1]->proc) ||
            net_is_cut(net.sockets[listener - 1]->proc, s->proc))
            return false;
        s->peer = listener;
        s->is_down = false;
        s->up_us = sim_now_us + sim_random(CONNECT_US);
    }
    return sim_now_us >= s->up_us;
}

bool channel_ready(struct channel *c)
{
    return channel_connected(c);
}

void channel_keep(struct channel *c)
{
    (void)channel_connected(c);
}

const char *channel_why(const struct channel *c)
{
    (void)c;
    return "";
}

struct channel_state channel_get_state(const struct channel *c)
{
    const struct socket_end *s = end_of(c->socket);

    return (struct channel_state){.open = c->socket >= 0, .down = s != NULL && s->is_down};
}

void channel_check_name(struct channel *c)
{
    (void)c;
}

void channel_skip_addresses(struct channel *c, unsigned n)
{
    (void)c;
    (void)n;
}

void channel_drop(struct channel *c, const uint8_t key[KEY_SIZE])
{
    (void)c;
    (void)key;
}

int channel_send(struct channel *c, uint32_t id, const void *data, size_t len)
{
    uint64_t self = (uint64_t)(c->socket - SIM_FD);
    struct socket_end *s = end_of(c->socket);
    struct packet *p;

    if (s == NULL || !channel_connected(c))
        return TX_EBUSY;
    sim_point("a send");
    p = packet_new(self, s->peer - 1, id, data, len);
    transmit(s->proc, net.sockets[s->peer - 1]->proc, p);
    free(p);
    sim_point("a request sent");
    return TX_OK;
}

int channel_reply(struct channel *c, const struct reply_to *to, const void *data, size_t len)
{
    uint64_t self = (uint64_t)(c->socket - SIM_FD), dest = to->connection;
    struct socket_end *s = end_of(c->socket), *d;
    struct packet *p;

    d = end_at(dest);
    if (s == NULL || d == NULL)
        return TX_OK;
    sim_point("an answer");
    p = packet_new(self, dest, to->request, data, len);
    transmit(s->proc, d->proc, p);
    free(p);
    sim_point("an answer sent");
    return TX_OK;
}

int channel_receive(struct channel *c, struct channel_message *m)
{
    struct socket_end *s = end_of(c->socket);
    struct packet *p = s != NULL ? s->first : NULL;

    if (s != NULL)
        s->has_event = false;
    if (p == NULL)
        return 0;
    s->first = p->next;
    if (s->first == NULL)
        s->last = &s->first;
    if (!may_deliver(p, s->proc)) {
        free(p);
        return channel_receive(c, m);
    }
    memset(m, 0, sizeof *m);
    m->data = p->data;
    m->len = p->len;
    m->id = p->id;
    m->chunk = p;
    m->origin = (struct reply_to){.connection = p->from, .request = p->id};
    sim_point("a message received");
    return 1;
}

void channel_release(struct channel_message *m)
{
    free(m->chunk);
    m->chunk = m->data = NULL;
}

bool channel_part(const struct channel_message *whole, const void *data, size_t len,
                  struct channel_message *out)
{
    *out = *whole;
    out->data = out->chunk = malloc(len);
    out->len = len;
    if (out->chunk == NULL)
        return false;
    memcpy(out->chunk, data, len);
    return true;
}
