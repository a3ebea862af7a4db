/* backup_watch: the time of the newest backup that assent-backup.timer has left on this machine.
 *
 * A detached thread reads the directory. It may be a network mount, and a hang there must delay neither the
 * event loop nor the node's exit, which waits for libuv's threads. */
#ifndef ASSENT_GROUP_BACKUP_WATCH_H
#define ASSENT_GROUP_BACKUP_WATCH_H

#include <stdint.h>

#include "libtx/shared/util/err.h"

/* Only txcoordd.service sets this variable, so that no other node on the machine reports its backups. */
#define BACKUP_WATCH_VARIABLE "ASSENT_BACKUP_DIR"

enum { BACKUP_WATCH_MS = 1000 /* the pause between two readings of the directory */ };

/* Watches the variable's directory until the process ends. Does nothing without the variable. TX_EIO. */
int backup_watch_start(struct tx_error *e);
/* Returns a Unix time, or 0 if there is no backup or the directory cannot be read. */
uint64_t backup_watch_get_newest_s(void);

#endif
