/* trusted: the keys by which a program recognizes its group's coordinators. At first it trusts the
 * coordinators in its keys file. When a coordinator has sent the group's own list, it trusts exactly the keys
 * on that list. So a coordinator that was added later is trusted without a new file, and a revoked one is not.
 */
#ifndef ASSENT_TRUSTED_H
#define ASSENT_TRUSTED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/net/security.h"
#include "libtx/shared/protocol/wire.h"

/* Must not move in memory between trusted_init() and the end of the channels that use it. */
struct trusted_keys {
    const struct security *security; /* borrowed; NULL: no encryption */
    struct channel_security channel;
    uint64_t group; /* the group that this program works with; 0: not known yet */
    size_t n;       /* number of `keys`; while it is 0, the keys file applies */
    uint8_t keys[NODE_KEY_LIMIT * KEY_SIZE];
};

/* If `security` is NULL or insecure, nothing is encrypted and every coordinator is trusted. */
void trusted_init(struct trusted_keys *t, const struct security *security);
/* Returns the `security` argument for channel_dial() to a coordinator. */
const struct channel_security *trusted_channel(const struct trusted_keys *t);
/* Adopts the list of keys that a trusted coordinator has sent. Returns true if a key is no longer trusted; the
 * caller must then reconnect to the other coordinators. */
bool trusted_learn(struct trusted_keys *t, const struct wire_nodes *nodes);

#endif
