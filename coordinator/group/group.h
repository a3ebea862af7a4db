/* group: the other nodes of this node's group, and the connections to them.
 *
 * It carries replog's messages (group_send()) and learns from replog who is a member (group_members()). It
 * sends every member a greeting several times a second. Greetings show which nodes are up, how far their logs
 * reach, and where they listen for clients. notes.h has the other messages between nodes, and warnings.h the
 * warnings in the log. */
#ifndef ASSENT_GROUP_H
#define ASSENT_GROUP_H

#include <string.h>

#include "coordinator/auth/authenticate.h"
#include "coordinator/leader/leader.h"
#include "coordinator/raft/replog.h"
#include "coordinator/raft/transport.h"
#include "libtx/shared/net/tls/config.h"

enum {
    GROUP_GREET_MS = 250,
    GROUP_STALL_MS = 5000, /* see group_is_stalled() */
    GROUP_TLS_ERROR_SIZE = sizeof(struct tx_error){0}.msg,
    GROUP_BACKUP_PATH_SHOWN = 120, /* bytes of a directory's path in struct group_backup */
};

struct group;

/* All pointers are borrowed. */
struct group_options {
    uint64_t node_id;
    /* Where this node listens for other nodes, and the address that they use. Both are NULL if it has no
     * peers. */
    const char *peer_listen, *peer_address;
    const char *clients;                     /* this node's address for clients */
    const struct channel_security *security; /* NULL: clear text */
    /* Receives the keys that other nodes send. May be NULL in clear text. */
    struct authenticator *authenticator;
    bool allows_handover; /* false: this node neither bids for the lead nor yields it to a bid (handover.h) */
    /* Receives another node's message from group_send_history(), borrowed. May be NULL. */
    void (*take_history)(uint64_t from, const void *data, size_t len);
};

struct group_tls {
    enum tls_mode mode;
    uint64_t expiry_s;                      /* Unix time at which the node's tls_cert expires; 0: it has none */
    char error[GROUP_TLS_ERROR_SIZE];       /* why callers refuse that certificate; "": they accept it */
    char files_error[GROUP_TLS_ERROR_SIZE]; /* why its changed files are not in use; "": they are */
};

/* The state of a node's daily backup */
struct group_backup {
    bool is_on;
    uint64_t time_s; /* Unix time of the last backup since the node's start; 0: none */
    /* The directory, and why the last attempt has failed; "": it has not. */
    char error[GROUP_BACKUP_PATH_SHOWN + 2 + sizeof(struct tx_error){0}.msg];
};

struct group_node {
    uint64_t id;
    char address[ADDRESS_LIMIT + 1]; /* where other nodes reach this one */
    bool voter;
    bool moved;          /* this node has a new address, and the group's configuration still has the old one */
    uint64_t heard_ms;   /* uv_now() when the node last sent anything; 0: never */
    bool greeted;        /* the node has sent a greeting, so `last_index` is valid */
    uint64_t greeted_ms; /* uv_now() at another node's latest greeting */
    uint64_t last_index; /* the last entry on the node's disk, from its latest greeting */
    /* For how many rounds of greetings the node has been up and behind, without storing an entry. */
    unsigned stalled_rounds;
    /* Where an old copy of the node has started, and when it last reported that; "": nowhere. */
    char copy_address[ADDRESS_LIMIT + 1];
    uint64_t copy_ms;
    bool has_reported_tls;      /* `tls` is valid */
    struct group_tls tls;       /* from the node's latest report */
    struct group_backup backup; /* from another node's latest report */
    unsigned backup_greetings;  /* for how many more of the node's greetings `backup` stays valid */
};

/* Opens the socket for other nodes. Errors: TX_EINVAL, TX_EIO (peer_listen cannot be used), TX_ENOMEM. */
int group_open(struct group **out, uv_loop_t *loop, const struct group_options *options, struct tx_error *e);
/* Starts to send and receive. Borrows `replog` and `leader` until group_stop(). */
void group_start(struct group *g, struct replog *replog, struct leader *leader);
void group_stop(struct group *g);
/* Ignores everything that arrives under this key from now on. */
void group_drop(struct group *g, const uint8_t key[KEY_SIZE]);
/* Frees `g` in a later turn of the loop. */
void group_close(struct group *g);

/* replog's callbacks; `group` is a struct group. */
void group_send(void *group, uint64_t to, const char *address, const void *data, size_t len);
void group_members(void *group, const struct replog_member *members, size_t n);

/* Sends a message about the history to a member. It may be lost. */
void group_send_history(struct group *g, uint64_t to, const struct buf *message);

/* Returns true once a leader has told this process that a restore in place is waiting for a node. */
bool group_is_restore_pending(const struct group *g);

/* Call this when an operator moves the lead away from this node. */
void group_note_relief(struct group *g);
bool group_allows_handover(const struct group *g);

struct group_tls group_get_own_tls(const struct group *g);
/* Returns false if the node is another one that is down or has reported nothing, as in an insecure group. */
bool group_find_tls(const struct group *g, const struct group_node *n, struct group_tls *out);
/* Whether callers refuse the node's certificate, but accept that of this node. It must not get the lead then.
 */
bool group_is_less_fit(const struct group *g, const struct group_node *n);
/* If callers refuse the certificate of some other node, returns a voter with a good one. Otherwise, or if there
 * is none, returns 0, which lets replog_transfer() choose. */
uint64_t group_find_successor(const struct group *g);

void group_set_own_backup(struct group *g, const struct group_backup *backup);
/* Returns the state of the node's daily backup. NULL stands for this node. Borrowed until the next turn of the
 * loop. */
const struct group_backup *group_get_backup(const struct group *g, const struct group_node *n);
/* Finds the last entry on another node's disk. Returns false unless that node has just sent a greeting. */
bool group_find_stored_index(const struct group *g, uint64_t id, uint64_t *index);

/* Whether peer_listen is set. Without it, no other node can join. */
bool group_is_listening(const struct group *g);
/* Returns the address at which other nodes reach this one, or NULL without peer_listen. */
const char *group_peer_address(const struct group *g);
/* Returns why the node was recently unreachable, or ""; see transport_refusal(). */
const char *group_refusal(const struct group *g, uint64_t id);
struct peer_traffic group_traffic(const struct group *g);
/* The members, including this node. Borrowed until the next turn of the loop. */
const struct group_node *group_nodes(const struct group *g, size_t *n);
/* Returns NULL if the node is not a member. */
const struct group_node *group_find(const struct group *g, uint64_t id);
size_t group_voters(const struct group *g);
/* Writes the members that are up, including this node, with their keys, and returns their number. In clear text
 * it returns 0. */
size_t group_live_nodes(const struct group *g, struct leader_live_node out[PEER_NODES]);
/* Whether the node is this one, or has sent something within the last 2 seconds. */
bool group_alive(const struct group *g, const struct group_node *n);
/* Returns "up", "silent" (it has missed some greetings and is probably down), or "down" (group_alive() is
 * false). */
const char *group_state(const struct group *g, const struct group_node *n);
/* If this node has no group, and programs of some group have contacted it since it started, returns why it must
 * not create one, with the remedy. Otherwise returns NULL. */
const char *group_earlier_warning(const struct group *g);
/* Returns advice for the operator if the group has no leader. */
const char *group_remedy(const struct group *g);
/* Explains to an operator why there is no leader: "node 2 (tcp://…) is unreachable, 1 of 3 reachable, 2
 * needed". */
void group_describe(const struct group *g, char *text, size_t size);

/* Whether the node is a voter that is up and lacks entries, but has stored none for GROUP_STALL_MS. */
static inline bool group_is_stalled(const struct group_node *n)
{
    return n->stalled_rounds >= GROUP_STALL_MS / GROUP_GREET_MS;
}

/* Whether an old copy has taken the node's place. An original that runs beside its copy keeps sending, and so
 * does not count. */
static inline bool group_is_old_copy(const struct group_node *n)
{
    return strcmp(n->copy_address, n->address) == 0 && n->copy_ms > n->heard_ms + 3 * GROUP_GREET_MS;
}

static inline size_t group_voters_alive(const struct group *g)
{
    size_t n, alive = 0;
    const struct group_node *nodes = group_nodes(g, &n);

    for (size_t i = 0; i < n; i++)
        alive += nodes[i].voter && group_alive(g, &nodes[i]);
    return alive;
}

#endif
