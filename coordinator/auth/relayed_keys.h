/* relayed_keys: a list of the coordinators' keys, as nodes send it to each other.
 *
 * A node that was down when a coordinator's key was added does not trust that coordinator. If that coordinator
 * leads now, the node never receives the entry that adds the key. So nodes send each other the coordinators'
 * keys of their applied ledger. A node may rely on such a list, since it trusts the sender with everything
 * else, too. Two rules limit the list: it never brings back a key that the receiver knows as revoked, and it
 * counts only as long as the receiver trusts the sender without any list.
 *
 * group.c sends and receives the lists, and gate.c uses them. */
#ifndef ASSENT_RELAYED_KEYS_H
#define ASSENT_RELAYED_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "coordinator/ledger/ledger.h"

struct relayed_key {
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1];
};

/* The coordinators' keys as another node has sent them. All zeros until a list arrives. */
struct relayed_keys {
    uint64_t version;     /* ledger_keys_version() of the sender's ledger */
    uint8_t by[KEY_SIZE]; /* the sender's key */
    size_t n;
    struct relayed_key keys[NODE_KEY_LIMIT];
};

/* Appends this ledger's list, in the format of a message to another node. */
void relayed_keys_write(const struct ledger *l, struct buf *out);
/* Stores the list if it is newer than `t`. Returns false if it is malformed. */
bool relayed_keys_read(struct relayed_keys *t, const uint8_t by[KEY_SIZE], const void *data, size_t len);
/* The name of the key. NULL: the list does not have it. */
const char *relayed_keys_name(const struct relayed_keys *t, const uint8_t key[KEY_SIZE]);

#endif
