/* restore: makes a backup the ledger of a new group with the old group's id.
 *
 * This implements txcoordd --restore. It proposes the backup to the new group's log, piece by piece; the node
 * serves nobody before the last piece is applied. Until then a marker file in the data directory says that the
 * directory must not be used, in case this process dies in between.
 *
 * ◆ The marker's removal is on disk before the node serves. A marker that returned after a power failure would
 * tell the operator to empty a directory with acknowledged decisions. */
#ifndef ASSENT_RESTORE_H
#define ASSENT_RESTORE_H

#include "coordinator/ledger/backup.h"
#include "coordinator/raft/replog.h"

#define RESTORE_MARKER_NAME "restoring"

struct restore;

/* Looks for the marker file of an unfinished restore in this directory. TX_EREFUSED: there is one; the message
 * says what to do. */
int restore_check(const char *data_dir, struct tx_error *e);

/* Reads the backup from `path`, and writes nothing. `point` is the restore point to which
 * the databases were restored, or NULL. TX_EREFUSED: data_dir is not empty, or the point left a resource out
 * and `allows_partial` is false. Other errors: TX_EINVAL, TX_EIO, TX_ECORRUPT, TX_EPROTO, TX_ENOMEM. */
int restore_open(struct restore **out, const char *path, const char *point, bool allows_partial,
                 const char *data_dir, struct tx_error *e);
/* Puts the marker file into data_dir. Call it before the log is opened. TX_EIO. */
int restore_mark(const struct restore *r, struct tx_error *e);
/* Returns the id that the new group must have. */
uint64_t restore_group(const struct restore *r);
/* Proposes all pieces. Call it when this node leads. `done` is called when all pieces are applied and the
 * marker file is removed, or with the error. */
void restore_run(struct restore *r, struct replog *replog, uint64_t wall,
                 void (*done)(void *arg, int rc, const struct tx_error *e), void *arg);
/* `r` may be NULL. */
void restore_free(struct restore *r);

#endif
