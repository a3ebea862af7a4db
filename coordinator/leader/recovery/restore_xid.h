/* restore_xid: finds out which branches began after this group was restored from a backup, although their
 * sessions are from before that.
 *
 * The lost group may have decided any transaction whose commit was requested before the restore. An application
 * requests it only when all branches have done their work. So nobody has decided a transaction that had written
 * nothing when the present leader began to serve. Clocks cannot show this, because they may be wrong after a
 * disaster. But PostgreSQL numbers transactions in the order in which they begin to write. So the leader asks
 * the agent of each resource for the current xid, its restore xid, and compares it with the branches that scans
 * discover later.
 *
 * Only the leader of a restored group does this, once an operator has confirmed the restore.
 */
#ifndef ASSENT_LEADER_RECOVERY_RESTORE_XID_H
#define ASSENT_LEADER_RECOVERY_RESTORE_XID_H

#include "coordinator/leader/core/state.h"

enum began {
    BEGAN_UNKNOWN, /* this kind of resource does not number its transactions */
    BEGAN_EARLIER, /* the branch may have begun before the restore */
    BEGAN_LATER,
};

extern const struct leader_part restore_xid_part;

/* Returns whether the reported branch began to write before or after its resource's restore xid. */
enum began restore_xid_compare(struct leader *ld, const struct wire_report *r);
/* Remembers a transaction that this RECORD_DECIDE has aborted because it began after the restore: a scan may
 * still discover another of its branches, whose own start is unknown. Call it before decisions_applied(). */
void restore_xid_decided(struct leader *ld, const struct record *r, const struct ledger_result *result);
/* Returns whether the transaction was recently aborted because it began after the restore. */
bool restore_xid_has_aborted(const struct leader *ld, const struct txid *id);

#endif
