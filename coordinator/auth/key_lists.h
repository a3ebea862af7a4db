/* key_lists: the two lists of keys that nodes send each other outside of the log. It does no I/O. */
#ifndef ASSENT_AUTH_KEY_LISTS_H
#define ASSENT_AUTH_KEY_LISTS_H

#include "coordinator/ledger/ledger.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/buf.h"

/* The coordinators' keys.
 *
 * A node that was down when a coordinator's key was added does not trust that coordinator. If that coordinator
 * leads now, the node never receives the entry that adds the key. So nodes send each other the coordinators'
 * keys of their applied ledger. A node may rely on such a list, since it trusts the sender with everything
 * else, too. Two rules limit the list: it never brings back a key that the receiver knows as revoked, and it
 * counts only as long as the receiver trusts the sender without any list. */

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

/* The operators in a node's keys file that the ledger does not know.
 *
 * Only the leader writes keys into the ledger. An operator who has lost the last operator's key adds a line
 * with a new key to one node's keys file, but cannot know which node leads. So every node sends such lines to
 * the others, and the leader adds them. This gives nobody additional rights: whoever can write to a node's keys
 * file could also make that node the leader, and become an operator that way.
 *
 * A key that the ledger knows is never sent or added, not even a revoked one.
 */

/* The most operators in one message. The rest are sent once the ledger has these. */
enum { FILE_OPERATORS = 8 };

/* Appends the list to `out` and returns the number of operators in it. Writes nothing if that is 0. */
size_t file_operators_write(const struct keyring *file, const struct ledger *l, struct buf *out);
/* Calls f() with each operator of the list. Returns false if it is malformed; f() may have been called before
 * that. */
bool file_operators_read(const void *data, size_t len, void (*f)(void *arg, const struct key_entry *entry),
                         void *arg);

#endif
