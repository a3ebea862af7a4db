/* wal_meta: a small file beside the log. It says who this node is, has its term and vote, and names the files
 * that make up the log.
 *
 * The file is always replaced as a whole: written, synced, renamed, and the directory synced. So a damaged
 * file never comes from a crash. That matters, because a node that forgot its vote could vote twice. The file
 * names the first and last segment and the snapshot, so that a missing file is noticed at either end.
 */
#ifndef ASSENT_WAL_META_H
#define ASSENT_WAL_META_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/wal/files/wal_dir.h"

/* Says which log this is. The numbers are random and never 0 on disk. In memory both are 0 if there is no
 * file yet. */
struct wal_identity {
    uint64_t group; /* never changes, because prepared transactions have it in their names */
    uint64_t log;   /* changes when the group begins again from a backup */
};

struct wal_meta {
    struct wal_identity identity;
    uint64_t node_id; /* the node that this directory belongs to */
    /* For Raft. They must be durable before any message of that term is sent. */
    uint64_t term, vote;
    uint64_t first_segment; /* segments below it are not part of the log */
    /* The last one that was made ready; no later one was ever written to. 0: none yet. */
    uint64_t last_segment;
    /* There must be a snapshot of this index or a newer one; 0: none is needed. */
    uint64_t snapshot_index;
    /* If a snapshot has replaced the log: its index, and the log has only later entries. Otherwise 0. */
    uint64_t base_index;
    /* The node has joined an existing group. It gets the log from there, and never begins one itself. */
    bool guest;
    bool sealed; /* the log was cleanly ended, exactly at the place below */
    uint64_t sealed_segment, sealed_offset, sealed_index;
};

/* If there is no file, *m is all zero. TX_ECORRUPT, TX_EIO, TX_ENOMEM. */
int wal_meta_read(const struct wal_dir *d, struct wal_meta *m, struct tx_error *e);
int wal_meta_write(const struct wal_dir *d, const struct wal_meta *m, struct tx_error *e);

#endif
