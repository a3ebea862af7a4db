/* replog_arrival: receives the pieces of a snapshot that the leader sends (replog_ship.h), one snapshot at a
 * time. When the file is complete, libraft gets it as one RAFT_INSTALL_SNAPSHOT message. Internal to replog. */
#ifndef ASSENT_REPLOG_ARRIVAL_H
#define ASSENT_REPLOG_ARRIVAL_H

#include "coordinator/raft/replog_state.h"

/* Stores a piece, and acknowledges how much of the file has arrived. */
void replog_arrival_take(struct replog *r, const struct replog_message *m);
/* Discards the snapshot that is being received. */
void replog_arrival_forget(struct replog *r);

#endif
