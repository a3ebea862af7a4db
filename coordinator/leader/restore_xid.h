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
 * Only the leader of a restored group does this, once an operator has confirmed the restore (original.h).
 */
#ifndef ASSENT_LEADER_RESTORE_XID_H
#define ASSENT_LEADER_RESTORE_XID_H

#include "coordinator/leader/leader_internal.h"

enum began {
    BEGAN_UNKNOWN, /* this kind of resource does not number its transactions */
    BEGAN_EARLIER, /* the branch may have begun before the restore */
    BEGAN_LATER,
};

struct restore_xids *restore_xid_new(void);

void restore_xid_tick(struct leader *ld);
/* Returns whether the reported branch began to write before or after its resource's restore xid. */
enum began restore_xid_compare(struct leader *ld, const struct wire_report *r);
/* Call it for each logged decision. It remembers transactions that were aborted because they began after the
 * restore: a scan may still discover another branch of theirs, whose own start is unknown. */
void restore_xid_decided(struct leader *ld, const struct txid *id, const struct decision *decision);
/* Returns whether the transaction was recently aborted because it began after the restore. */
bool restore_xid_has_aborted(const struct leader *ld, const struct txid *id);
void restore_xid_clear(struct leader *ld);

#endif
