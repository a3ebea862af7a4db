/* commit_brokers: keeps the decision in the ledger if the client leaves a broker's branch to others.
 *
 * ◆ Recovery takes a broker's "not found" for success, although it may come from the wrong broker. If the
 * branch turns up later, only the record can finish it. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_COMMIT_BROKERS_H
#define ASSENT_LIBTX_TXN_COMMIT_COMMIT_BROKERS_H

#include "libtx/txn/commit/commit.h"

/* Returns whether a broker may still have a prepared branch, so that the transaction must not be acknowledged.
 */
bool commit_needs_record(const struct commit *c);
/* Lets the session acknowledge such a transaction once this program's own scans have lacked those
 * branches for a day. Without a known decision, it is never acknowledged. */
void commit_acknowledge_later(const struct commit *c);
/* Returns whether another session of the branch's broker is committing. They take turns, so that their messages
 * keep their order. */
bool commit_is_broker_busy(const struct commit *c, const struct txn_branch *b);

#endif
