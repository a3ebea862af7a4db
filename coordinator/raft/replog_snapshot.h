/* replog_snapshot: hands snapshots to the wal: this node's own, and those from the leader. Internal to replog.
 */
#ifndef ASSENT_REPLOG_SNAPSHOT_H
#define ASSENT_REPLOG_SNAPSHOT_H

#include "coordinator/raft/replog_state.h"

/* Takes a snapshot if the log has grown enough since the last one. */
void replog_snapshot_if_due(struct replog *r);
/* Replaces state and log by the snapshot in r->arrival. libraft has already dropped its own log. */
void replog_snapshot_install(struct replog *r, const struct raft_update *u);

#endif
