/* peer_nodes: the table of the other nodes, with the connection and the queue of each. Internal to peer. */
#ifndef ASSENT_PEER_NODES_H
#define ASSENT_PEER_NODES_H

#include "coordinator/raft/peer.h"
#include "libtx/shared/protocol/words.h"
#include "libtx/shared/util/buf.h"

enum {
    PEER_MESSAGE_LIMIT = 2 << 20, /* bytes; replog's messages stay below 1 MiB */
    /* After a network partition, TCP may wait up to two minutes before it retransmits. So while a node is
     * silent, its connection is replaced at this interval. */
    PEER_SILENCE_MS = 1000,
    PEER_REFUSAL_MS = 5000, /* how long the reason for a refusal is remembered */
};

struct peer_message;

struct peer_node {
    uint64_t id; /* 0: this entry is free */
    uint64_t heard_ms, dialled_ms;
    struct channel channel;            /* closed while there is no connection */
    uv_poll_t *poll;                   /* watches `channel`; NULL: no connection */
    struct peer_message *first, *last; /* messages that wait until the channel takes them; NULL: none */
    size_t waiting;                    /* total bytes of the queued messages */
    uint8_t newest; /* newest version that the node speaks; 0: not heard since the last new connection */
    bool has_key;
    uint8_t key[KEY_SIZE]; /* the key of the node's last message */
    char address[ADDRESS_LIMIT + 1];
};

/* Why a node was refused. Kept apart from struct peer_node, which is cleared when the node is no longer a
 * member. */
struct peer_refusal {
    uint64_t id, seen_ms;
    char why[TEXT_LIMIT + 1];
    uint64_t unread_ms, unread_since_ms; /* times of the last and first message in an unsupported version */
};

struct peers {
    struct peer_options options;
    uv_loop_t *loop;
    uv_poll_t poll;
    uv_timer_t retry; /* runs while messages wait */
    uv_timer_t keep;
    int handles;             /* libuv handles that are not closed yet */
    struct channel listener; /* closed if this node runs alone */
    struct peer_node nodes[PEER_NODES];
    struct peer_refusal refusals[PEER_NODES]; /* indexed by node id modulo the size */
    struct buf out;
    struct peer_traffic traffic;
};

/* Returns the node's entry; NULL: none. */
struct peer_node *peer_node_find(struct peers *p, uint64_t id);
/* Finds or creates the node's entry, and stores the address in it. Closes its connection if the address has
 * changed. */
struct peer_node *peer_node_at(struct peers *p, uint64_t id, const char *address);
/* Closes the connection, and drops the messages that wait for it. */
void peer_node_close(struct peer_node *n);
/* Handles a node's report that it receives nothing from this one. The report arrived, so only the outgoing
 * connection is broken. Replaces that connection, unless it is still sending a large message. */
void peer_node_reconnect(struct peers *p, uint64_t id);
/* Remembers the reason for peers_refusal(), unless it is "". */
void peer_node_refused(struct peers *p, uint64_t id, const char *why);
/* Sends the message in p->out. Prefers the address from which the node was last heard: `address` comes from the
 * configuration, which may be older. */
void peer_node_send(struct peers *p, uint64_t to, const char *address);

#endif
