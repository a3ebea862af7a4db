/* backup: the ledger in a file. Pure, except for backup_load() and backup_read().
 *
 * The file has a magic number and a version (u32 each), the group, a log index and a length (u64 each), a
 * snapshot of the ledger at that index, and a checksum (u64) of everything before it.
 * Only a restore point's file has version 2. It adds `point` (a string), `next_session` (u64) and
 * `is_partial` (u8) before the checksum. */
#ifndef ASSENT_LEDGER_BACKUP_H
#define ASSENT_LEDGER_BACKUP_H

#include <stdint.h>
#include <stdio.h>

#include "coordinator/ledger/ledger.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

struct backup {
    uint64_t group, index;
    uint64_t
        generation; /* ledger_generation() of a backup that has been read; it orders backups before `index` */
    const uint8_t *ledger; /* borrowed from `file` */
    size_t len;
    const char *point;     /* the unique name of the backup's restore point; NULL for a plain backup */
    uint64_t next_session; /* with `point`: above every session that had a branch before the point */
    bool is_partial;       /* the restore point left a resource out */
    struct buf file;
};

void backup_make(const struct ledger *l, uint64_t index, struct buf *out);
/* Encodes everything in `b` except `generation` and `file`. */
void backup_write(const struct backup *b, struct buf *out);

/* Reads and checks the whole file, including whether its snapshot can be restored. TX_EIO, TX_ECORRUPT,
 * TX_EPROTO, TX_ENOMEM. Call backup_release() in any case. */
int backup_load(struct backup *b, const char *path, struct tx_error *e);
/* Like backup_load(), from a stream or from memory. `name` is for messages. */
int backup_read(struct backup *b, FILE *f, const char *name, struct tx_error *e);
int backup_decode(struct backup *b, const void *data, size_t len, const char *name, struct tx_error *e);
/* Checks that `fresh` may take the place of `old`. TX_EREFUSED: `old` is newer, belongs to another group or to
 * a restore point, or has revoked a key that works in `fresh`. TX_ENOMEM. After TX_OK, *is_new_log says whether
 * the group was restored between the two. */
int backup_check_successor(const struct backup *old, const struct backup *fresh, bool *is_new_log,
                           struct tx_error *e);
/* Checks that a salvage of the same log keeps the unfinished decisions of `old`. The salvage's own index does
 * not show that: it is the end of the log. TX_EREFUSED, TX_ENOMEM. */
int backup_check_salvage(const struct backup *old, uint64_t confirmed_index, struct tx_error *e);
/* Marks the loaded ledger as lacking no decision, because the operator has restored all databases to `point`.
 * TX_EINVAL: the backup does not belong to that point. TX_ECORRUPT, TX_ENOMEM. */
int backup_rewind(struct backup *b, const char *point, const char *path, struct tx_error *e);
void backup_release(struct backup *b);

#endif
