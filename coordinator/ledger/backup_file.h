/* backup_file: the names and the lock on which txcoordd and txadmin agree when they write backups. */
#ifndef ASSENT_LEDGER_BACKUP_FILE_H
#define ASSENT_LEDGER_BACKUP_FILE_H

#include <limits.h>
#include <stdio.h>

#include "libtx/shared/util/err.h"

/* The newest backup in a node's backup_dir */
#define BACKUP_FILE_NEWEST "assent.backup"
/* Appended to a backup's name, with a number from 1 on, this names a copy from before a restore. */
#define BACKUP_FILE_KEPT_SUFFIX ".before-restore-%u"
/* Appended to a node's data_dir, this is the default of its backup_dir. */
#define BACKUP_FILE_DIR_SUFFIX ".backups"

/* Opens the temporary file `path` for writing, waits for its lock and empties it. Only its owner can read it,
 * because a backup contains enough data to act in a client's session. Rename or remove the file before
 * fclose() releases the lock. Returns NULL with errno set if that fails. */
FILE *backup_file_open_part(const char *path);
/* Finds an unused name for keeping the backup `path`, which is from before a restore. TX_EINVAL: the name
 * would be too long. */
int backup_file_name_kept(const char *path, char out[PATH_MAX], struct tx_error *e);

#endif
