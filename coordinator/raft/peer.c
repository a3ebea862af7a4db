/* peer: see peer.h.
 *
 * A message begins with 'R', version, kind, newest version (u8 each), the sender's number (u64) and the
 * sender's address. The rest depends on its kind:
 *
 *   Raft:      the bytes of replog's message
 *   greeting:  group, log, last index (u64 each), whether the sender does not hear the receiver (u8), address
 *              for clients, and from version 4 on the version of log records that the sender reads (u8)
 *   note:      the bytes of the note
 *
 * Messages of unknown kinds are ignored.
 *
 * Every message names the newest version that its sender speaks, and nodes write to each other in the newest
 * version that both speak. A node starts with its own oldest version, and returns to it after each new
 * connection, since an older program may run there now. A program that speaks only version 3 names no newest
 * version. The beginning of a message is the same in every version, so that nodes without a common version can
 * report it.
 */
#include "coordinator/raft/peer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/raft/peer_nodes.h"
#include "libtx/shared/util/log.h"

enum {
    PEER_OLDEST = 3, /* version of the previous release */
    PEER_NEWEST = 4,
    PEER_READS_AT_3 = 4, /* newest log record version that a node of protocol version 3 can read */
    PEER_KIND_RAFT = 1,
    PEER_KIND_GREETING = 2,
    PEER_KIND_NOTE = 3,
    PEER_KEEPALIVE_MS = 50, /* interval at which pending handshakes are continued */
    PEER_BATCH = 256,       /* messages received in one loop turn */
};

/* Sending */

/* Writes a message's header to p->out, and returns the version that the rest must use. */
static uint8_t message_begin(struct peers *p, uint64_t to, uint8_t kind)
{
    const struct peer_node *n = peer_node_find(p, to);
    uint8_t version = n == NULL || n->newest < PEER_OLDEST ? PEER_OLDEST
                      : n->newest < PEER_NEWEST            ? n->newest
                                                           : PEER_NEWEST;

    buf_reset(&p->out);
    buf_put_u8(&p->out, 'R');
    buf_put_u8(&p->out, version);
    buf_put_u8(&p->out, kind);
    buf_put_u8(&p->out, PEER_NEWEST);
    buf_put_u64(&p->out, p->options.node_id);
    buf_put_str(&p->out, p->options.address);
    return version;
}

static void bytes_send(struct peers *p, uint8_t kind, uint64_t to, const char *address, const void *data,
                       size_t len)
{
    (void)message_begin(p, to, kind);
    buf_put_bytes(&p->out, data, len);
    peer_node_send(p, to, address);
}

void peer_send(struct peers *p, uint64_t to, const char *address, const void *data, size_t len)
{
    bytes_send(p, PEER_KIND_RAFT, to, address, data, len);
}

void peer_note(struct peers *p, uint64_t to, const char *address, const void *data, size_t len)
{
    bytes_send(p, PEER_KIND_NOTE, to, address, data, len);
}

/* Returns whether node `id` has been silent for PEER_SILENCE_MS. Messages are never answered, so a sender
 * cannot notice that they do not arrive. Instead, each greeting says whether its sender hears the receiver. */
static bool is_silent(struct peers *p, uint64_t id)
{
    const struct peer_node *n = peer_node_find(p, id);

    return n != NULL && uv_now(p->loop) - n->heard_ms >= PEER_SILENCE_MS;
}

void peer_greet(struct peers *p, uint64_t to, const char *address, const struct peer_greeting *greeting)
{
    uint8_t version = message_begin(p, to, PEER_KIND_GREETING);

    buf_put_u64(&p->out, greeting->group);
    buf_put_u64(&p->out, greeting->log);
    buf_put_u64(&p->out, greeting->last_index);
    buf_put_u8(&p->out, is_silent(p, to));
    buf_put_str(&p->out, greeting->clients);
    if (version >= 4)
        buf_put_u8(&p->out, greeting->reads);
    peer_node_send(p, to, address);
}

struct peer_traffic peers_traffic(const struct peers *p)
{
    return p->traffic;
}

/* Receiving */

/* The header of every message between nodes. */
struct head {
    uint8_t version, kind, newest;
    uint64_t from;
    const char *address;
};

static bool take_greeting(struct peers *p, struct cur *c, const struct head *h)
{
    struct peer_greeting g = {.id = h->from, .address = h->address, .group = cur_u64(c)};
    bool deaf;

    g.log = cur_u64(c);
    g.last_index = cur_u64(c);
    deaf = cur_u8(c) != 0;
    g.clients = cur_str_required(c, ADDRESS_LIMIT);
    if (h->version >= 4)
        g.reads = cur_u8(c);
    else if (h->newest == 0)
        g.reads = PEER_READS_AT_3;
    if (!cur_done(c) || *g.clients == '\0' || !p->options.greeted(p->options.ctx, &g))
        return false;
    if (deaf)
        peer_node_reconnect(p, h->from);
    return true;
}

static bool is_trusted_node_key(const struct peers *p, const uint8_t *key)
{
    return p->options.security->accept(p->options.security->ctx, key);
}

static bool key_belongs_to(const struct peers *p, const struct peer_node *n, const uint8_t *key)
{
    if (!n->has_key || key_equal(n->key, key) || !is_trusted_node_key(p, n->key))
        return true;
    return p->options.one_node != NULL && p->options.one_node(p->options.ctx, n->key, key);
}

/* Returns whether the key may send messages as node `from`. Without encryption, any id is accepted. */
static bool may_send_as(struct peers *p, const uint8_t *key, uint64_t from)
{
    const struct peer_node *n = peer_node_find(p, from);

    if (p->options.security == NULL)
        return true;
    if (!is_trusted_node_key(p, key))
        return false;
    if (n == NULL || key_belongs_to(p, n, key))
        return true;
    if (p->options.impersonated != NULL)
        p->options.impersonated(p->options.ctx, from, key);
    return false;
}

static void node_heard(struct peers *p, const struct head *h, const uint8_t *key)
{
    struct peer_node *n = peer_node_at(p, h->from, h->address);

    n->heard_ms = uv_now(p->loop);
    n->newest = h->newest;
    n->has_key = key != NULL;
    if (key != NULL)
        memcpy(n->key, key, KEY_SIZE);
}

static bool take_head(struct cur *c, struct head *h)
{
    bool is_message = cur_u8(c) == 'R';

    h->version = cur_u8(c);
    h->kind = cur_u8(c);
    h->newest = cur_u8(c);
    h->from = cur_u64(c);
    h->address = cur_str_required(c, ADDRESS_LIMIT);
    return is_message && !c->bad && h->from != 0 && *h->address != '\0';
}

/* Reports a node whose protocol version this program does not speak, but only after a second of such messages.
 * A node may use the wrong version for a moment: it has not heard from this node yet, or it remembers a newer
 * program at this address. */
static void refuse_version(struct peers *p, const struct head *h)
{
    struct peer_refusal *r = &p->refusals[h->from % PEER_NODES];
    uint64_t now = uv_now(p->loop);
    char why[TEXT_LIMIT + 1];

    if (now - r->unread_ms > PEER_REFUSAL_MS)
        r->unread_since_ms = now;
    r->unread_ms = now;
    if (now - r->unread_since_ms < PEER_SILENCE_MS)
        return;
    snprintf(
        why, sizeof why,
        "it speaks version %u of the nodes' protocol, and this node %d to %d: upgrade %s, one release after "
        "the other",
        (unsigned)h->version, PEER_OLDEST, PEER_NEWEST, h->version < PEER_OLDEST ? "that node" : "this node");
    if (strcmp(peers_refusal(p, h->from), why) != 0)
        log_line(LOG_ERROR, "version", "node=%" PRIu64 " address=%s error=\"%s\"", h->from, h->address, why);
    peer_node_refused(p, h->from, why);
}

static void message_take(struct peers *p, const struct channel_message *m)
{
    struct head h;
    struct cur c;
    bool taken = false;

    cur_init(&c, m->data, m->len);
    if (!take_head(&c, &h) || h.from == p->options.node_id || !may_send_as(p, m->key, h.from))
        return;
    if (h.version < PEER_OLDEST || h.version > PEER_NEWEST) {
        refuse_version(p, &h);
        return;
    }
    if (h.kind == PEER_KIND_RAFT)
        taken = p->options.receive(p->options.ctx, h.from, c.p, (size_t)(c.end - c.p));
    else if (h.kind == PEER_KIND_GREETING)
        taken = take_greeting(p, &c, &h);
    else if (h.kind == PEER_KIND_NOTE && p->options.noted != NULL)
        taken = p->options.noted(p->options.ctx, h.from, m->key, c.p, (size_t)(c.end - c.p));
    /* Record the sender only if its message was accepted, so that another group cannot replace an address. */
    if (taken)
        node_heard(p, &h, m->key);
}

static void on_peers_readable(uv_poll_t *poll, int status, int events)
{
    struct peers *p = poll->data;
    struct channel_message m;

    (void)status;
    (void)events;
    for (int i = 0; i < PEER_BATCH && p->listener.socket >= 0; i++) {
        if (channel_receive(&p->listener, &m) != 1)
            return;
        p->traffic.received_messages++;
        p->traffic.received += m.len;
        message_take(p, &m);
        channel_release(&m);
    }
}

void peers_drop(struct peers *p, const uint8_t key[KEY_SIZE])
{
    channel_drop(&p->listener, key);
}

/* Opening and closing */

/* Continues the handshakes, so that connections are ready before they are needed. */
static void on_keep(uv_timer_t *timer)
{
    struct peers *p = timer->data;

    for (size_t i = 0; i < PEER_NODES; i++) {
        channel_keep(&p->nodes[i].channel);
        peer_node_refused(p, p->nodes[i].id, channel_why(&p->nodes[i].channel));
    }
}

static int listen_at(struct peers *p, struct tx_error *e)
{
    int rc = channel_listen(&p->listener, p->options.listen, PEER_MESSAGE_LIMIT, p->options.security, e);

    if (rc != TX_OK)
        return rc;
    if (uv_poll_init(p->loop, &p->poll, channel_fd(&p->listener)) != 0)
        return err_set(e, TX_EIO, "cannot watch the message socket of %s", p->options.listen);
    p->poll.data = p;
    uv_poll_start(&p->poll, UV_READABLE, on_peers_readable);
    return TX_OK;
}

static void peers_free(struct peers *p)
{
    for (size_t i = 0; i < PEER_NODES; i++)
        peer_node_close(&p->nodes[i]);
    channel_close(&p->listener);
    buf_release(&p->out);
    free(p);
}

int peers_open(struct peers **out, uv_loop_t *loop, const struct peer_options *options, struct tx_error *e)
{
    struct peers *p = calloc(1, sizeof *p);
    int rc = TX_OK;

    if (p == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    p->options = *options;
    p->loop = loop;
    p->listener.socket = -1;
    for (size_t i = 0; i < PEER_NODES; i++)
        p->nodes[i].channel.socket = -1;
    buf_init(&p->out);
    if (options->listen != NULL)
        rc = listen_at(p, e);
    if (rc != TX_OK) {
        peers_free(p);
        return rc;
    }
    uv_timer_init(loop, &p->retry);
    uv_timer_init(loop, &p->keep);
    p->retry.data = p->keep.data = p;
    uv_timer_start(&p->keep, on_keep, PEER_KEEPALIVE_MS, PEER_KEEPALIVE_MS);
    *out = p;
    return TX_OK;
}

void peers_stop(struct peers *p)
{
    if (p->listener.socket >= 0)
        uv_poll_stop(&p->poll);
}

static void on_peers_closed(uv_handle_t *handle)
{
    struct peers *p = handle->data;

    if (--p->handles == 0)
        peers_free(p);
}

void peers_close(struct peers *p)
{
    p->handles = 2 + (p->listener.socket >= 0);
    for (size_t i = 0; i < PEER_NODES; i++)
        peer_node_close(&p->nodes[i]);
    uv_close((uv_handle_t *)&p->retry, on_peers_closed);
    uv_close((uv_handle_t *)&p->keep, on_peers_closed);
    if (p->listener.socket >= 0)
        uv_close((uv_handle_t *)&p->poll, on_peers_closed);
}
