/* peer: the connections between the coordinators of a group. They carry one-way messages, which may be lost,
 * duplicated or reordered.
 *
 * There is one channel that listens, and one to each other node, which is opened for the first message to it. A
 * message is a request of that channel which is never answered; only the handshake uses the way back. Nothing
 * blocks: a message that the channel does not take at once waits in a queue. It is dropped if the queue is full
 * or if it waits too long, and Raft repeats it.
 *
 * With security, a message counts only if it comes with the key of a trusted coordinator, which is checked for
 * each message. A node's number belongs to the first key that used it, and to other keys of the same node, as
 * long as that key is trusted.
 *
 * Every message has its sender's number and address, so a node that has moved is found again when it sends to
 * the others. Nodes send greetings to all members all the time. From these they learn which nodes are up, and
 * where those listen for clients.
 */
#ifndef ASSENT_PEER_H
#define ASSENT_PEER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "libtx/shared/line/channel.h"
#include "libtx/shared/util/err.h"

enum { PEER_NODES = 16 /* largest number of nodes that it knows */ };

struct peers;

/* Tells another node that this one is up. peer_greet() fills in the sender and its address. */
struct peer_greeting {
    uint64_t id, group, log;
    uint64_t last_index; /* end of its log */
    uint8_t reads;       /* newest version of log records that it can read; 0: unknown */
    const char *address; /* for other nodes */
    const char *clients; /* for clients */
};

struct peer_options {
    uint64_t node_id;
    const char *listen;  /* NULL: no connections to other nodes; nothing is sent or received */
    const char *address; /* where other nodes reach this one; borrowed */
    /* Callbacks for messages of other nodes. They return false if the sender is not part of this group. */
    bool (*receive)(void *ctx, uint64_t from, const void *data, size_t len);
    bool (*greeted)(void *ctx, const struct peer_greeting *greeting);
    /* Gets what peer_note() has sent. `key` is the sender's key; NULL: clear text. Returns false as above. */
    bool (*noted)(void *ctx, uint64_t from, const uint8_t *key, const void *data, size_t len);
    /* Whether two trusted keys belong to one node, which has changed its key. NULL: never. */
    bool (*one_node)(void *ctx, const uint8_t a[KEY_SIZE], const uint8_t b[KEY_SIZE]);
    /* Reports a message that uses a node's number with the key of another node. May be NULL. */
    void (*impersonated)(void *ctx, uint64_t id, const uint8_t key[KEY_SIZE]);
    void *ctx;
    const struct channel_security *security; /* borrowed; NULL: clear text */
};

/* Opens the socket for other nodes. TX_EINVAL (not an address), TX_EIO (the address is in use, or not of this
 * machine), TX_ENOMEM. */
int peers_open(struct peers **out, uv_loop_t *loop, const struct peer_options *options, struct tx_error *e);
/* Stops receiving. */
void peers_stop(struct peers *p);
/* Closes all connections, and frees `p` in a later turn of the loop. */
void peers_close(struct peers *p);

/* Sends a Raft message to node `to`. Uses the address from which the node was last heard; `address` counts only
 * if it was never heard. */
void peer_send(struct peers *p, uint64_t to, const char *address, const void *data, size_t len);
/* Does the same for any other message that is not a greeting. */
void peer_note(struct peers *p, uint64_t to, const char *address, const void *data, size_t len);
/* Closes the connections to all nodes that are not in this list, and forgets their addresses. */
void peers_keep(struct peers *p, const uint64_t *ids, size_t n);
/* Why the node could not be reached within the last seconds: the reason for a failed handshake, or that the two
 * have no common version. "": neither has happened; the node may still be silent. */
const char *peers_refusal(const struct peers *p, uint64_t id);
/* The key with which the node was last heard. NULL: it was not heard yet, or in clear text. */
const uint8_t *peers_key(const struct peers *p, uint64_t id);
/* Ignores everything that arrives under this key from now on. */
void peers_drop(struct peers *p, const uint8_t key[KEY_SIZE]);
/* Messages since the start, and their bytes without encryption. */
struct peer_traffic {
    uint64_t sent_messages, received_messages, sent, received;
};
struct peer_traffic peers_traffic(const struct peers *p);
void peer_greet(struct peers *p, uint64_t to, const char *address, const struct peer_greeting *greeting);

#endif
