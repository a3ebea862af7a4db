/* peer_nodes: the table of the other nodes, with the connection and the queue of each. Internal to peer. */
#ifndef ASSENT_PEER_NODES_H
#define ASSENT_PEER_NODES_H

#include "coordinator/raft/line/peer.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/words.h"

enum {
    PEER_MESSAGE_LIMIT = 2 << 20, /* bytes; replog's messages stay below 1 MiB */
    /* After a cut in the network, TCP may wait up to two minutes before it tries again. So after this silence,
     * and again after the same time, the connection is replaced by a new one. */
    PEER_SILENCE_MS = 1000,
    PEER_REFUSAL_MS = 5000, /* how long the reason for a refusal is remembered */
};

struct peer_message;

struct peer_node {
    uint64_t id; /* 0: this entry is free */
    uint64_t heard_ms, dialled_ms;
    struct channel channel;            /* closed: no connection */
    uv_poll_t *poll;                   /* watches `channel`; NULL: no connection */
    struct peer_message *first, *last; /* messages that wait until the channel takes them; NULL: none */
    size_t waiting;                    /* size of these messages in bytes */
    uint8_t newest; /* newest version that the node speaks; 0: not heard since the last new connection */
    bool has_key;
    uint8_t key[KEY_SIZE]; /* the key with which it was last heard */
    char address[ADDRESS_LIMIT + 1];
};

/* Why a node was refused. Kept apart from struct peer_node, which is cleared when the node is no longer a
 * member. */
struct peer_refusal {
    uint64_t id, seen_ms;
    char why[TEXT_LIMIT + 1];
    uint64_t unread_ms, unread_since_ms; /* last and first message of a version that this program lacks */
};

struct peers {
    struct peer_options options;
    uv_loop_t *loop;
    uv_poll_t poll;
    uv_timer_t retry; /* runs while messages wait */
    uv_timer_t keep;
    int handles;             /* not closed yet */
    struct channel listener; /* closed: no connections to other nodes */
    struct peer_node nodes[PEER_NODES];
    struct peer_refusal refusals[PEER_NODES]; /* index: the node's number modulo the size */
    struct buf out;
    struct peer_traffic traffic;
};

/* Returns the node's entry; NULL: none. */
struct peer_node *peer_node_find(struct peers *p, uint64_t id);
/* Returns the node's entry, and notes this address in it. Closes its connection if the address has changed. */
struct peer_node *peer_node_at(struct peers *p, uint64_t id, const char *address);
/* Closes the connection, and drops the messages that wait for it. */
void peer_node_close(struct peer_node *n);
/* Handles a greeting which says that its sender does not hear this node. Their messages arrive here, so only
 * the connection to them is broken, and is replaced. It is kept while a large message is still on its way. */
void peer_node_deaf(struct peers *p, uint64_t id);
/* Remembers the reason for peers_refusal(), unless it is "". */
void peer_node_refused(struct peers *p, uint64_t id, const char *why);
/* Sends the message in `out`. Prefers the address from which the node was last heard: `address` comes from the
 * configuration, which may be older. */
void peer_node_send(struct peers *p, uint64_t to, const char *address);

#endif
