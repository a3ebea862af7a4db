/* plain_keys: the keys that have reached the leader over TCP without TLS. `tls = require` would refuse their
 * programs. It does no I/O, and all times are monotonic milliseconds.
 *
 * Several programs may share a key, so one message with TLS does not clear it. A key leaves the list
 * PLAIN_KEY_MOVED_MS after its last message without TLS if it has used TLS since, and otherwise after
 * PLAIN_KEY_IDLE_MS. */
#ifndef ASSENT_AUTH_PLAIN_KEYS_H
#define ASSENT_AUTH_PLAIN_KEYS_H

#include "libtx/shared/net/keys.h"

enum {
    PLAIN_KEY_LIMIT = 64, /* in a full list, a new key replaces the one that was seen longest ago */
    PLAIN_KEY_MOVED_MS = 60000,
    PLAIN_KEY_IDLE_MS = 86400000,
};

struct plain_key {
    uint8_t key[KEY_SIZE];
    uint64_t seen_ms; /* time of its last message without TLS */
    bool has_moved;   /* a message with TLS has arrived after seen_ms */
};

/* The caller zeroes this struct. */
struct plain_keys {
    bool is_watching;
    uint64_t since_ms; /* when the watch began */
    size_t n;
    struct plain_key items[PLAIN_KEY_LIMIT];
};

/* Only a leader watches. A change of the role empties the list. */
void plain_keys_set_role(struct plain_keys *p, uint64_t now, bool is_leader);
/* Call this for each authenticated message. */
void plain_keys_note(struct plain_keys *p, uint64_t now, const uint8_t key[KEY_SIZE], bool lacks_tls);
/* Removes the keys whose time is over. Call it before you read `items`. */
void plain_keys_expire(struct plain_keys *p, uint64_t now);

#endif
