/* access: which roles may send which request, and which sessions a client may use.
 *
 * It has no state and does no I/O. server determines the caller of every message and checks it here before it
 * passes the message on; admin checks its verbs here. docs/security.md has the same table for users.
 */
#ifndef ASSENT_ACCESS_H
#define ASSENT_ACCESS_H

#include <stdbool.h>

#include "coordinator/ledger/ledger.h"
#include "libtx/shared/secure/keys.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/wire/wire.h"

/* Who sent a request. The pointers are borrowed from the ledger or a keyring: valid until the next log entry is
 * applied. */
struct caller {
    const uint8_t *key; /* KEY_SIZE bytes; NULL: the node runs with `insecure`, so nobody is authenticated and
                           everything is permitted */
    const char *name;
    unsigned roles;
    const char *grant;
};

/* Finds the name, roles and resources of a key. The ledger decides; the node's own keys file counts only for
 * keys that the ledger does not know. Returns false if the key is revoked or unknown. */
bool access_caller(const struct ledger *l, const struct keyring *file, const uint8_t key[KEY_SIZE],
                   struct caller *out);

/* The key's name in the ledger, also if the key is revoked. NULL: the ledger does not know the key. */
const char *access_name(const struct ledger *l, const uint8_t key[KEY_SIZE]);

/* Checks whether the caller may send this request. TX_EDENIED: no; the message names the key that is needed.
 * Two requests need a second check: each verb of a WIRE_ADMIN with access_check_verb(), and each resource of a
 * WIRE_PULL with access_serves(). */
int access_check(const struct ledger *l, const struct caller *c, const struct wire_message *m,
                 struct tx_error *e);
/* Checks whether the caller has one of `roles`, which the action `act` needs ("resolve"). Returns TX_EDENIED if
 * not. */
int access_check_verb(const struct caller *c, const char *act, unsigned roles, struct tx_error *e);

/* Whether the caller may serve this resource and report on its branches. */
bool access_serves(const struct caller *c, const char *resource);

/* Whether the session belongs to the caller: it was opened with the caller's key, with another key of the same
 * name, or without authentication. */
bool access_owns(const struct ledger *l, const struct caller *c, const struct session *s);

#endif
