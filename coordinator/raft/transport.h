/* transport: the connections between the coordinators of a group. They carry one-way messages, which may be
 * lost, duplicated or reordered.
 *
 * There is one channel that listens, and one to each other node, which is opened for the first message to it. A
 * message is a request of that channel which is never answered; only the handshake sends replies. Nothing
 * blocks: a message that the channel does not take at once waits in a queue. It is dropped if the queue is full
 * or if it waits too long, and Raft repeats it.
 *
 * With encryption, a message is accepted only from a trusted coordinator key, which is checked for each
 * message. A node id belongs to the first key that used it, and to other keys of the same node, as long as that
 * key is trusted.
 *
 * Every message carries its sender's id and address, so the others learn when a node has moved. A second
 * process with a node's number does not take its place while that node runs. Nodes regularly
 * send greetings to all members. From these they learn which nodes are up, and where those listen for
 * clients. */
#ifndef ASSENT_RAFT_TRANSPORT_H
#define ASSENT_RAFT_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "coordinator/raft/watermark_list.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/err.h"

enum { PEER_NODES = 16 /* size of the table of other nodes */ };

struct transport;

/* A periodic message that shows other nodes that its sender is up. transport_greet() fills in `id` and
 * `address`. */
struct peer_greeting {
    uint64_t id, group, log;
    uint64_t last_index; /* the last entry on the sender's disk */
    const char *address; /* where the sender listens for other nodes */
    const char *clients; /* where the sender listens for clients */
};

struct transport_options {
    uint64_t node_id;
    const char *listen;  /* NULL: no connections to other nodes; nothing is sent or received */
    const char *address; /* where other nodes reach this one; borrowed */
    /* Callbacks for messages of other nodes. They return false if the sender is not part of this group. */
    bool (*receive)(void *ctx, uint64_t from, const void *data, size_t len);
    bool (*greeted)(void *ctx, const struct peer_greeting *greeting);
    /* Receives a message that was sent with transport_note(). `key` is the sender's key, or NULL without
     * encryption. Returns false if the sender is not part of this group. */
    bool (*noted)(void *ctx, uint64_t from, const uint8_t *key, const void *data, size_t len);
    /* Returns whether two trusted keys belong to the same node, as during a key rotation. If this callback is
     * NULL, they never do. */
    bool (*one_node)(void *ctx, const uint8_t a[KEY_SIZE], const uint8_t b[KEY_SIZE]);
    /* Reports a message that uses a node's number with the key of another node. May be NULL. */
    void (*impersonated)(void *ctx, uint64_t id, const uint8_t key[KEY_SIZE]);
    /* Reports that a node is down, or connected again after that. A node is down if the connection to it has
     * closed and a redial has failed, as after the end of its process. Silence does not count. May be NULL. */
    void (*down)(void *ctx, uint64_t id, bool is_down);
    /* Supplies the watermarks for an outgoing message. A greeting wants all. May be NULL. */
    void (*get_watermarks)(void *ctx, uint64_t to, bool wants_all, struct watermark_list *out);
    /* Receives a message's watermarks, before any other callback gets that message. May be NULL. */
    void (*take_watermarks)(void *ctx, uint64_t from, const struct watermark_list *list);
    void *ctx;
    const struct channel_security *security; /* borrowed; NULL: clear text */
};

/* Opens the socket for other nodes. Errors: TX_EINVAL (not an address), TX_EIO (the address is in use or is
 * not local), TX_ENOMEM. */
int transport_open(struct transport **out, uv_loop_t *loop, const struct transport_options *options,
                   struct tx_error *e);
/* Stops receiving. */
void transport_stop(struct transport *p);
/* Closes all connections, and frees `p` in a later turn of the loop. */
void transport_close(struct transport *p);

/* Sends a Raft message to node `to`. Uses the address from which the node was last heard; `address` is the
 * fallback until then. */
void transport_send(struct transport *p, uint64_t to, const char *address, const void *data, size_t len);
/* Like transport_send(), for a message that the receiver passes to its `noted` callback instead of Raft. */
void transport_note(struct transport *p, uint64_t to, const char *address, const void *data, size_t len);
/* Like transport_send(), for a greeting. */
void transport_greet(struct transport *p, uint64_t to, const char *address,
                     const struct peer_greeting *greeting);

/* Closes the connections to all nodes that are not in this list, and forgets their addresses. */
void transport_keep(struct transport *p, const uint64_t *ids, size_t n);
/* Returns why the node was unreachable in the last few seconds: a failed handshake, or no common protocol
 * version. Returns "" if neither happened; the node may still be down. */
const char *transport_refusal(const struct transport *p, uint64_t id);
/* Returns the key of the node's last message, or NULL if there was none or it was not encrypted. */
const uint8_t *transport_key(const struct transport *p, uint64_t id);
/* Ends all incoming encrypted connections that use this key. */
void transport_drop(struct transport *p, const uint8_t key[KEY_SIZE]);
/* Totals since the start. `sent` and `received` are bytes, without the overhead of encryption. */
struct peer_traffic {
    uint64_t sent_messages, received_messages, sent, received;
};
struct peer_traffic transport_traffic(const struct transport *p);
#endif
