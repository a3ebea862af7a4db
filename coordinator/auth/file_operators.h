/* file_operators: the operators in a node's keys file that the ledger does not know, as a list that nodes send
 * to each other.
 *
 * Only the leader writes keys into the ledger. An operator who has lost the last operator's key adds a line
 * with a new key to one node's keys file, but cannot know which node leads. So every node sends such lines to
 * the others, and the leader adds them. This gives nobody additional rights: whoever can write to a node's keys
 * file could also make that node the leader, and become an operator that way.
 *
 * A key that the ledger knows is never sent or added, not even a revoked one.
 */
#ifndef ASSENT_FILE_OPERATORS_H
#define ASSENT_FILE_OPERATORS_H

#include <stdbool.h>
#include <stddef.h>

#include "coordinator/ledger/ledger.h"

/* The most operators in one message. The rest are sent once the ledger has these. */
enum { FILE_OPERATORS = 8 };

/* Appends the list to `out` and returns the number of operators in it. Writes nothing if that is 0. */
size_t file_operators_write(const struct keyring *file, const struct ledger *l, struct buf *out);
/* Calls f() with each operator of the list. Returns false if it is malformed; f() may have been called before
 * that. */
bool file_operators_read(const void *data, size_t len, void (*f)(void *arg, const struct key_entry *entry),
                         void *arg);

#endif
