/* peer_nodes: see peer_nodes.h. */
#include "coordinator/raft/peer_nodes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/net/security.h"

enum {
    PEER_BUFFER = 16 << 20, /* bytes that may wait for one node; replog has at most a quarter of it in flight */
    PEER_RETRY_MS = 1,
    PEER_STALE_MS = 500,          /* older queued messages are dropped, because the node is probably down */
    PEER_REQUEST = 1,             /* all messages use this request id, since none is answered */
    PEER_RECONNECT_GAP_MS = 2000, /* minimum time between reconnects to a node that cannot hear this one */
};

struct peer_message {
    struct peer_message *next;
    uint64_t queued_ms;
    size_t len;
    uint8_t data[];
};

/* Nodes */

struct peer_node *peer_node_find(struct peers *p, uint64_t id)
{
    for (size_t i = 0; i < PEER_NODES; i++) {
        if (p->nodes[i].id == id)
            return &p->nodes[i];
    }
    return NULL;
}

static void queue_drop_first(struct peer_node *n)
{
    struct peer_message *m = n->first;

    n->waiting -= m->len;
    n->first = m->next;
    if (n->first == NULL)
        n->last = NULL;
    free(m);
}

static void poll_freed(uv_handle_t *handle)
{
    free(handle);
}

void peer_node_close(struct peer_node *n)
{
    while (n->first != NULL)
        queue_drop_first(n);
    if (n->poll != NULL)
        uv_close((uv_handle_t *)n->poll, poll_freed);
    n->poll = NULL;
    channel_close(&n->channel);
}

static void node_clear(struct peer_node *n)
{
    peer_node_close(n);
    *n = (struct peer_node){.channel.socket = -1};
}

/* Returns a free entry. If there is none, evicts the node that has been silent longest. */
static struct peer_node *node_room(struct peers *p)
{
    struct peer_node *oldest = &p->nodes[0];

    for (size_t i = 0; i < PEER_NODES; i++) {
        if (p->nodes[i].id == 0)
            return &p->nodes[i];
        if (p->nodes[i].heard_ms < oldest->heard_ms)
            oldest = &p->nodes[i];
    }
    node_clear(oldest);
    return oldest;
}

struct peer_node *peer_node_at(struct peers *p, uint64_t id, const char *address)
{
    struct peer_node *n = peer_node_find(p, id);

    if (n != NULL && strcmp(n->address, address) == 0)
        return n;
    if (n != NULL)
        peer_node_close(n);
    else
        n = node_room(p);
    n->id = id;
    memcpy(n->address, address, strlen(address) + 1);
    return n;
}

/* Reads from an outgoing connection. Only handshake replies arrive there, and channel_receive() handles them
 * itself. */
static void on_handshake_reply(uv_poll_t *poll, int status, int events)
{
    struct peer_node *n = poll->data;
    struct channel_message m;

    (void)status;
    (void)events;
    while (channel_receive(&n->channel, &m) == 1)
        channel_release(&m);
}

/* Opens a connection. Without encryption it refuses addresses on other machines. Such an address can come from
 * another node's greeting, or from a log that was written while the group used keys. */
static void node_dial(struct peers *p, struct peer_node *n, uint64_t now)
{
    n->dialled_ms = now;
    n->newest = 0;
    if (p->options.security == NULL && !security_is_local(n->address))
        return;
    if (channel_dial(&n->channel, n->address, PEER_MESSAGE_LIMIT, p->options.security, NULL) != TX_OK)
        return;
    n->poll = malloc(sizeof *n->poll);
    if (n->poll == NULL || uv_poll_init(p->loop, n->poll, channel_fd(&n->channel)) != 0) {
        free(n->poll);
        n->poll = NULL;
        peer_node_close(n);
        return;
    }
    n->poll->data = n;
    uv_poll_start(n->poll, UV_READABLE, on_handshake_reply);
}

void peer_node_refused(struct peers *p, uint64_t id, const char *why)
{
    struct peer_refusal *r = &p->refusals[id % PEER_NODES];

    if (*why == '\0')
        return;
    r->id = id;
    r->seen_ms = uv_now(p->loop);
    snprintf(r->why, sizeof r->why, "%s", why);
}

const char *peers_refusal(const struct peers *p, uint64_t id)
{
    const struct peer_refusal *r = &p->refusals[id % PEER_NODES];

    return r->id == id && uv_now(p->loop) - r->seen_ms <= PEER_REFUSAL_MS ? r->why : "";
}

const uint8_t *peers_key(const struct peers *p, uint64_t id)
{
    for (size_t i = 0; i < PEER_NODES; i++) {
        if (p->nodes[i].id == id && p->nodes[i].has_key)
            return p->nodes[i].key;
    }
    return NULL;
}

void peers_keep(struct peers *p, const uint64_t *ids, size_t n)
{
    for (size_t i = 0; i < PEER_NODES; i++) {
        bool kept = false;

        for (size_t k = 0; k < n; k++)
            kept = kept || p->nodes[i].id == ids[k];
        if (kept || p->nodes[i].id == 0)
            continue;
        node_clear(&p->nodes[i]);
    }
}

void peer_node_reconnect(struct peers *p, uint64_t id)
{
    struct peer_node *n = peer_node_find(p, id);

    if (n != NULL && n->poll != NULL && !channel_get_state(&n->channel).moving &&
        uv_now(p->loop) - n->dialled_ms >= PEER_RECONNECT_GAP_MS)
        peer_node_close(n);
}

/* Sending */

/* Sends without queueing. This often fails during a burst, because the channel accepts a message only when the
 * previous one is in the kernel's buffer. */
static bool send_now(struct peers *p, struct peer_node *n, const void *data, size_t len)
{
    if (channel_send(&n->channel, PEER_REQUEST, data, len) != TX_OK)
        return false;
    p->traffic.sent_messages++;
    p->traffic.sent += len;
    return true;
}

/* Sends the waiting messages until the socket takes no more. */
static void queue_flush(struct peers *p, struct peer_node *n)
{
    while (n->first != NULL) {
        if (uv_now(p->loop) - n->first->queued_ms <= PEER_STALE_MS &&
            !send_now(p, n, n->first->data, n->first->len))
            return;
        queue_drop_first(n);
    }
}

static void on_retry(uv_timer_t *timer)
{
    struct peers *p = timer->data;
    bool waits = false;

    for (size_t i = 0; i < PEER_NODES; i++) {
        queue_flush(p, &p->nodes[i]);
        waits = waits || p->nodes[i].first != NULL;
    }
    if (!waits)
        uv_timer_stop(timer);
}

/* Queues the message in p->out. Drops it if there is no connection, room or memory. */
static void queue_add(struct peers *p, struct peer_node *n)
{
    bool room = n->waiting + p->out.len <= PEER_BUFFER && channel_connected(&n->channel);
    struct peer_message *m = room ? malloc(sizeof *m + p->out.len) : NULL;

    if (m == NULL)
        return;
    m->next = NULL;
    m->queued_ms = uv_now(p->loop);
    m->len = p->out.len;
    memcpy(m->data, p->out.data, m->len);
    if (n->last != NULL)
        n->last->next = m;
    else
        n->first = m;
    n->last = m;
    n->waiting += m->len;
    if (!uv_is_active((uv_handle_t *)&p->retry))
        uv_timer_start(&p->retry, on_retry, PEER_RETRY_MS, PEER_RETRY_MS);
}

void peer_node_send(struct peers *p, uint64_t to, const char *address)
{
    struct peer_node *n = peer_node_find(p, to);
    uint64_t now = uv_now(p->loop);

    if (p->listener.socket < 0 || p->out.failed || p->out.len > PEER_MESSAGE_LIMIT)
        return;
    if (n == NULL && (address == NULL || strlen(address) > ADDRESS_LIMIT))
        return;
    if (n == NULL || (n->heard_ms == 0 && address != NULL && strlen(address) <= ADDRESS_LIMIT))
        n = peer_node_at(p, to, address);
    if (channel_get_state(&n->channel).looking_up || channel_get_state(&n->channel).moving)
        n->dialled_ms = now;
    if (n->poll != NULL && now - n->heard_ms >= PEER_SILENCE_MS && now - n->dialled_ms >= PEER_SILENCE_MS)
        peer_node_close(n);
    if (n->poll == NULL)
        node_dial(p, n, now);
    if (n->poll != NULL && (n->first != NULL || !send_now(p, n, p->out.data, p->out.len)))
        queue_add(p, n);
}
