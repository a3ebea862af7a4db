/* keys_ahead: the group's keys as they will be when all entries of this node's log are applied.
 *
 * Nodes trust each other by the keys in the ledger, and a node applies an entry only when a leader reports it
 * as committed. But after a stop of the whole group, no leader can be elected before the nodes trust each
 * other. So without a leader, a node also uses the entries of its log that are not applied yet.
 *
 * Such an entry may never be committed. Then, for a while, the node trusts a key that an operator was adding,
 * or refuses one that an operator was revoking. */
#ifndef ASSENT_KEYS_AHEAD_H
#define ASSENT_KEYS_AHEAD_H

#include "coordinator/ledger/ledger.h"
#include "coordinator/raft/replog.h"

/* Returns a ledger that contains only keys; the caller frees it. NULL: no unapplied entry changes a key, so
 * `now` is up to date. Ends the program if memory runs out. */
struct ledger *keys_ahead(const struct ledger *now, const struct replog *log);

#endif
