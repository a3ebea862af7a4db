/* replog_disk: reports to libraft what is on the disk: at the start, and whenever the wal has stored more.
 * Internal to replog. */
#ifndef ASSENT_REPLOG_DISK_H
#define ASSENT_REPLOG_DISK_H

#include "coordinator/raft/replog_state.h"

/* Starts libraft with the recovered snapshot and log, once the node has a group. */
void replog_disk_start(struct replog *r);

/* The wal's callbacks. `ctx` is the struct replog. */
void replog_disk_persisted(void *ctx, uint64_t index);
void replog_disk_snapshotted(void *ctx, struct snapshot *s);
void replog_disk_installed(void *ctx, uint64_t index);
void replog_disk_failed(void *ctx, const struct tx_error *e);

#endif
