/* named_waits: who waits for whom among named locks. It joins the ledger's queues with the clients' reports,
 * because a queued request may have been given up. `txns` is the table of reported transactions. */
#ifndef ASSENT_LEADER_DEADLOCK_NAMED_WAITS_H
#define ASSENT_LEADER_DEADLOCK_NAMED_WAITS_H

#include "coordinator/leader/deadlock/open_txn.h"
#include "coordinator/ledger/ledger_locks.h"

/* Returns the queued claim that the client of `t` reports to be waiting for, or NULL. */
const struct lock_claim *named_waits_claim(const struct leader *ld, const struct open_txn *t);
/* Returns whether the queued claim must wait for the lock's owners, according to the reports since since_ms. */
bool named_waits_is_blocked(const struct leader *ld, struct open_txn *txns, const struct lock_claim *c,
                            uint64_t since_ms);
/* Returns the id under which the locker's client would report it. */
struct txid named_waits_id(const struct leader *ld, const struct locker *k);
/* Returns whether the locker cannot end because its thread is blocked for `t`, another entry of its client. */
bool named_waits_stalls(const struct leader *ld, const struct open_txn *t, const struct locker *k);
/* Returns whether the owner is a handle, or shares the lock with one. A rollback does not free such a lock. */
bool named_waits_has_handle(const struct lock_claim *owner);

#endif
