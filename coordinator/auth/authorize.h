/* authorize: which roles may send which request, and which sessions a client may use.
 *
 * It has no state and does no I/O. The coordinator checks every request here before it acts on it.
 * wire_table.h gives the roles of each request, and docs/reference/security.md repeats them for users. */
#ifndef ASSENT_AUTH_AUTHORIZE_H
#define ASSENT_AUTH_AUTHORIZE_H

#include <stdbool.h>

#include "coordinator/ledger/ledger.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/err.h"

/* Who sent a request. The pointers are borrowed from the ledger or a keyring: valid until the next log entry is
 * applied. */
struct sender {
    const uint8_t *key; /* KEY_SIZE bytes; NULL: the node runs with `insecure`, so nobody is authenticated and
                           everything is permitted */
    const char *name;
    unsigned roles;
    const char *grant;
};

/* Finds the name, roles and resources of a key. The ledger decides; the node's own keys file counts only for
 * keys that the ledger does not know. Returns false if the key is revoked or unknown. */
bool authorize_sender(const struct ledger *l, const struct keyring *file, const uint8_t key[KEY_SIZE],
                      struct sender *out);

/* Returns the key's name, even if the key is revoked. Returns NULL if the ledger does not know the key. */
const char *authorize_name(const struct ledger *l, const uint8_t key[KEY_SIZE]);

/* Checks whether the sender may send this request. If not, returns TX_EDENIED with a message that names the
 * role that is needed. Afterwards, check the command of a WIRE_ADMIN with authorize_command(), and each
 * resource of a WIRE_PULL with authorize_serves(). */
int authorize_request(const struct ledger *l, const struct sender *sender, const struct wire_message *m,
                      struct tx_error *e);
/* Returns TX_EDENIED unless the sender has one of `roles`. `act` describes the request in the error message, as
 * in "add a node". */
int authorize_command(const struct sender *sender, const char *act, unsigned roles, struct tx_error *e);

/* Whether the sender may serve this resource and report on its branches. */
bool authorize_serves(const struct sender *sender, const char *resource);

/* Whether the session belongs to the sender: it was opened with the sender's key, with another key of the same
 * name, or without authentication. */
bool authorize_owns(const struct ledger *l, const struct sender *sender, const struct session *s);

#endif
