/* backup_dir: the files in a node's directory of daily backups. It blocks on the disk, and uses no shared
 * state, so any thread may call it.
 *
 * BACKUP_FILE_NEWEST is the newest backup, and daily-YYYY-MM-DD.backup the last one of that day. A file with
 * such a name is always complete. */
#ifndef ASSENT_GROUP_BACKUP_DIR_H
#define ASSENT_GROUP_BACKUP_DIR_H

#include "coordinator/ledger/backup.h"

enum {
    BACKUP_DIR_DAYS = 7, /* how many dated files stay */
    BACKUP_DIR_DATE_SIZE = sizeof "2000-01-01",
    BACKUP_DIR_LIMIT = 3072, /* the longest directory path, in bytes; a file's name must still fit */
};

/* Creates the directory if it is missing, stores the backup `file` under both names, and deletes the dated
 * files that are no longer needed. It keeps one copy of a backup that is from before a restore, or newer.
 *
 * TX_EREFUSED, and no file is replaced: a name has a newer backup, or another group's. TX_EIO, TX_EPROTO,
 * TX_ENOMEM. Messages name files without the directory. */
int backup_dir_store(const char *directory, const char *date, const struct buf *file, struct tx_error *e);

#endif
