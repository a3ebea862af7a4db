/* gate: this node's own key, and the check of every key that connects to it. The ledger's keys decide; the
 * node's keys file counts only for keys that the ledger does not know.
 *
 * The node's channels call it for every handshake. It audits the programs that it refuses. After each change of
 * the ledger's keys it closes the connections of other nodes whose key was revoked. Connections of revoked
 * clients stay open, and the server refuses their requests. */
#ifndef ASSENT_GATE_H
#define ASSENT_GATE_H

#include <stdbool.h>
#include <uv.h>

#include "coordinator/auth/audit.h"
#include "coordinator/auth/relayed_keys.h"
#include "coordinator/ledger/ledger.h"
#include "coordinator/raft/replog.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/net/security.h"

struct gate {
    struct security security;
    struct channel_security everybody; /* for the clients' socket: accepts every known key */
    struct channel_security nodes;     /* for the nodes' socket: accepts only coordinators */
    const struct ledger *ledger; /* NULL until the ledger is opened; meanwhile only the keys file counts */
    struct audit *audit;
    uv_loop_t *loop;
    struct relayed_keys relayed; /* the newest list of coordinators' keys that another node has sent */
    /* The keys as they will be once the whole log is applied. If set, they decide which nodes to trust. */
    struct ledger *ahead;
    uint64_t ahead_last; /* last log entry that `ahead` contains */
    uint64_t version;    /* version of the ledger's keys when gate_drop_revoked() last checked them */
    /* Until this uv_now(), an unknown key gets no answer; see gate_settle(). */
    uint64_t settled_ms;
};

struct gate_options {
    struct security_options security;
    struct secure_limits limits;
    struct audit *audit; /* borrowed, as is the loop */
    uv_loop_t *loop;
};

/* Reads this node's key and keys file. Errors are those of security_open(). `g` must not move until
 * gate_release(). */
int gate_open(struct gate *g, const struct gate_options *options, struct tx_error *e);
void gate_release(struct gate *g);

/* These return NULL if the node runs with `insecure`. */
const struct channel_security *gate_everybody(const struct gate *g);
const struct channel_security *gate_nodes(const struct gate *g);
const struct keyring *gate_file(const struct gate *g);

/* Sets when the gate starts to give unknown keys a reason for the refusal. A node that has just started, or has
 * no leader, may not have received the newest keys yet. Until it has, it stays silent instead of wrongly
 * reporting a key as unknown. */
void gate_settle(struct gate *g, bool leading, bool knows_leader);

/* Whether this node trusts the key as a coordinator's, judging by its own ledger, log and keys file. A list
 * that another node has sent does not count here. */
bool gate_is_coordinator(const struct gate *g, const uint8_t key[KEY_SIZE]);

/* Stores the list of coordinators' keys that the node with key `by` has sent. Ignores it if this node trusts
 * `by` only through such a list: otherwise a revoked key could leave other keys trusted. Returns false if the
 * list is malformed. */
bool gate_take_keys(struct gate *g, const uint8_t by[KEY_SIZE], const void *list, size_t len);

/* Whether both are trusted coordinators' keys with the same name. Then they are the old and the new key of one
 * node. */
bool gate_one_node(const struct gate *g, const uint8_t a[KEY_SIZE], const uint8_t b[KEY_SIZE]);

/* Call this while there is no leader. From then on the gate also trusts coordinators' keys from log entries
 * that are not applied yet, so that a leader can be elected. */
void gate_look_ahead(struct gate *g, const struct replog *log);
/* Call this after log entries were applied. Once all entries that gate_look_ahead() has read are applied, the
 * gate goes back to using the applied ledger. */
void gate_caught_up(struct gate *g, const struct replog *log);

/* If the ledger's keys have changed since the last call, calls `drop` for each revoked key. */
void gate_drop_revoked(struct gate *g, void (*drop)(const uint8_t key[KEY_SIZE]));

#endif
