/* authenticate: this node's own key, and the check of every key that connects to it. The ledger's keys decide;
 * the node's keys file counts only for keys that the ledger does not know.
 *
 * The node's channels call it for every handshake. It audits the programs that it refuses. After each change of
 * the ledger's keys it closes the connections of other nodes whose key was revoked. Connections of revoked
 * clients stay open, and the server refuses their requests. */
#ifndef ASSENT_AUTH_AUTHENTICATE_H
#define ASSENT_AUTH_AUTHENTICATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "coordinator/auth/audit.h"
#include "coordinator/auth/key_lists.h"
#include "coordinator/ledger/ledger.h"
#include "coordinator/raft/replog.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/net/keys.h"

struct authenticator {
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
    uint64_t version;    /* version of the ledger's keys when authenticator_drop_revoked() last checked them */
    /* Until this uv_now(), an unknown key gets no answer; see authenticator_end_grace(). */
    uint64_t grace_end_ms;
};

struct authenticator_options {
    struct security_options security;
    struct channel_limits limits;
    struct audit *audit; /* borrowed, as is the loop */
    uv_loop_t *loop;
};

/* Reads this node's key and keys file. Errors are those of security_open(). `auth` must not move until
 * authenticator_release(). */
int authenticator_open(struct authenticator *auth, const struct authenticator_options *options,
                       struct tx_error *e);
void authenticator_release(struct authenticator *auth);

/* These return NULL if the node runs with `insecure`. */
const struct channel_security *authenticator_everybody(const struct authenticator *auth);
const struct channel_security *authenticator_nodes(const struct authenticator *auth);
const struct keyring *authenticator_file(const struct authenticator *auth);

/* Sets when the authenticator starts to give unknown keys a reason for the refusal. A node that has just
 * started, or has no leader, may not have received the newest keys yet. Until it has, it stays silent instead
 * of wrongly reporting a key as unknown. */
void authenticator_end_grace(struct authenticator *auth, bool leading, bool knows_leader);

/* Whether this node trusts the key as a coordinator's, judging by its own ledger, log and keys file. A list
 * that another node has sent does not count here. */
bool authenticator_is_coordinator(const struct authenticator *auth, const uint8_t key[KEY_SIZE]);

/* Stores the list of coordinators' keys that the node with key `by` has sent. Ignores it if this node trusts
 * `by` only through such a list: otherwise a revoked key could leave other keys trusted. Returns false if the
 * list is malformed. */
bool authenticator_take_keys(struct authenticator *auth, const uint8_t by[KEY_SIZE], const void *list,
                             size_t len);

/* Whether both are trusted coordinators' keys with the same name. Then they are the old and the new key of one
 * node. */
bool authenticator_one_node(const struct authenticator *auth, const uint8_t a[KEY_SIZE],
                            const uint8_t b[KEY_SIZE]);

/* Call this while there is no leader. From then on the authenticator also trusts coordinators' keys from log
 * entries that are not applied yet, so that a leader can be elected. It refuses all keys that they revoke. */
void authenticator_look_ahead(struct authenticator *auth, const struct replog *log);
/* Call this after log entries were applied. Once all entries that authenticator_look_ahead() has read are
 * applied, the authenticator goes back to using the applied ledger. */
void authenticator_caught_up(struct authenticator *auth, const struct replog *log);

/* If the ledger's keys have changed since the last call, calls `drop` for each revoked key. */
void authenticator_drop_revoked(struct authenticator *auth, void (*drop)(const uint8_t key[KEY_SIZE]));

/* Computes the group's keys as they will be when all entries of this node's log are applied.
 *
 * Nodes trust each other by the keys in the ledger, and a node applies an entry only when a leader reports it
 * as committed. But after a stop of the whole group, no leader can be elected before the nodes trust each
 * other. So without a leader, a node also uses the entries of its log that are not applied yet.
 *
 * Such an entry may never be committed. Then, for a while, the node trusts a key that an operator was adding,
 * or refuses one that an operator was revoking.
 *
 * Returns a ledger that contains only keys; the caller frees it. NULL: no unapplied entry changes a key, so
 * `now` is up to date. Ends the program if memory runs out. */
struct ledger *keys_ahead(const struct ledger *now, const struct replog *log);

#endif
