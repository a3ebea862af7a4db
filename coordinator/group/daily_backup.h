/* daily_backup: decides when the node backs its own ledger up, and reports the result to the group.
 *
 * A backup is due at the start, on each new day, after a restore, and after a change of keys or resources. It
 * waits until the node has caught up with a leader, and until a restore is confirmed. The event loop only
 * copies the ledger, as for a snapshot. A thread of its own writes the files, and not one of libuv's: the
 * directory may be a network mount, and a hang there must delay neither the log's writes nor the node's exit.
 */
#ifndef ASSENT_GROUP_DAILY_BACKUP_H
#define ASSENT_GROUP_DAILY_BACKUP_H

#include "coordinator/group/backup_dir.h"
#include "coordinator/group/group.h"

/* The default of backup_dir. txcoordd.service and the container image set it, and provide the directory. */
#define DAILY_BACKUP_VARIABLE "ASSENT_BACKUP_DIR"

struct backup_job;

/* A zeroed struct takes no backups. */
struct daily_backup {
    char directory[BACKUP_DIR_LIMIT + 1];
    uv_timer_t timer;
    struct group *group; /* NULL: not started, or stopped */
    const struct replog *replog;
    const struct leader *leader;
    struct backup_job *job;          /* the backup that the thread is writing; NULL: none */
    char date[BACKUP_DIR_DATE_SIZE]; /* the day of the last attempt; "": a backup is due in any case */
    uint64_t not_before_ms;          /* by uv_now() */
    uint64_t overdue_ms;             /* when the wait for a leader becomes a failure; 0: no backup waits */
    unsigned retry_ms;               /* the pause after the last failure; 0: the last attempt succeeded */
    /* The index that this node must apply before the next backup, and the term of the leader that named it. */
    uint64_t target_index, target_term;
    struct group_backup report;
};

/* Chooses the directory: `directory` unless it is NULL, else the variable's, else one beside `data_dir`. Does
 * not touch that directory. TX_EINVAL: the path is too long. */
int daily_backup_init(struct daily_backup *b, const char *directory, const char *data_dir, struct tx_error *e);
/* Does nothing without daily_backup_init(). Borrows its arguments until daily_backup_stop(). */
void daily_backup_start(struct daily_backup *b, uv_loop_t *loop, struct group *group,
                        const struct replog *replog, const struct leader *leader);
/* Call it for each record that the ledger has applied. */
void daily_backup_note_record(struct daily_backup *b, enum record_type type);
/* Waits a moment for a running backup, and then abandons its thread. */
void daily_backup_stop(struct daily_backup *b);

#endif
