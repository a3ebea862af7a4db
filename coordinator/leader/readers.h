/* readers: which log records every node of the group can read. A node stops when it meets a record that is too
 * new for it. So the leader writes a new kind of record only after every member has reported that it can read
 * it. That includes members that are joining, and members that are down: they will read the log when they are
 * back.
 *
 * Members report their version in the messages between nodes. The versions are kept in memory only, so after a
 * restart this node must hear from each member once.
 */
#ifndef ASSENT_READERS_H
#define ASSENT_READERS_H

#include "coordinator/leader/leader_internal.h"

/* Checks whether every member can read records of this version. Call it before proposing a record that is newer
 * than RECORD_COMMON: readers_check(ld, record_version(&r), e). TX_EREFUSED: the message names the node that
 * must be upgraded or started. */
int readers_check(const struct leader *ld, unsigned version, struct tx_error *e);

#endif
