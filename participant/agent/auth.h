/* auth: the keys of the clients that may connect here, and their grants. They come from the leader. Also writes
 * the audit lines about refusals.
 *
 * A WORK message has either all keys or none. Until the first keys have come the agent trusts no client,
 * because it cannot distinguish their keys from unknown ones. */
#ifndef ASSENT_PARTICIPANT_AGENT_AUTH_H
#define ASSENT_PARTICIPANT_AGENT_AUTH_H

#include <stdint.h>

#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/log.h"

struct client_key;

/* A zeroed struct has no keys. */
struct agent_auth {
    uint64_t version; /* the coordinator's version of the keys; 0: none have come yet */
    struct client_key *table;
};

/* Replaces the keys by those in `work`, if it has any. Calls `gone` for each key that is no longer trusted;
 * within `gone`, agent_auth_client_name() already uses the new keys. TX_ENOMEM: nothing has changed. */
int agent_auth_take_keys(struct agent_auth *c, const struct wire_work *work,
                         void (*gone)(void *arg, const uint8_t key[KEY_SIZE]), void *arg, struct tx_error *e);
/* The name of the client with this key, borrowed until the next agent_auth_take_keys(). NULL: no client has
 * this key. */
const char *agent_auth_client_name(const struct agent_auth *c, const uint8_t key[KEY_SIZE]);
/* Returns TX_EDENIED, with the remedy, unless this known key may send statements to the resource. */
int agent_auth_check_grant(const struct agent_auth *c, const uint8_t key[KEY_SIZE], const char *resource,
                           struct tx_error *e);
/* Returns the name of a client that may send statements to `granted` but not to `other`, or NULL. */
const char *agent_auth_find_narrow(const struct agent_auth *c, const char *granted, const char *other);
void agent_auth_release(struct agent_auth *c);

/* Something that the agent refused a client. */
struct agent_denial {
    const char *name;     /* the client's name; NULL: unknown */
    const uint8_t *key;   /* NULL: the message came in clear text */
    const char *act;      /* "handshake", "exec", "finish" */
    const char *resource; /* NULL if the refusal concerns no resource */
    const char *why;
};

/* Writes an audit line. Only a few lines a second are written and the others counted, so that nobody can fill
 * the disk with them. */
void agent_auth_log_denial(struct log_limiter *lines, uint64_t now_ms, const struct agent_denial *what);

#endif
