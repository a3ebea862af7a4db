/* replog_arrival: receives the pieces of a snapshot that the leader sends (replog_ship.h), one snapshot at a
 * time. When the file is complete, libraft gets the single message that it stands for (RAFT_INSTALL_SNAPSHOT).
 * Internal to replog. */
#ifndef ASSENT_REPLOG_ARRIVAL_H
#define ASSENT_REPLOG_ARRIVAL_H

#include "coordinator/raft/base/replog_state.h"

/* Takes a piece, and acknowledges how much of the file has arrived. */
void replog_arrival_take(struct replog *r, const struct replog_message *m);
/* Frees what has arrived. */
void replog_arrival_forget(struct replog *r);

#endif
