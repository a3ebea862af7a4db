/* log_cache: the log's entries in memory. They start shortly before the last snapshot. The wal (the log on
 * disk) borrows their bytes from here while it writes them. */
#ifndef ASSENT_RAFT_LOG_CACHE_H
#define ASSENT_RAFT_LOG_CACHE_H

#include <stddef.h>
#include <stdint.h>

#include "coordinator/raft/replog.h"

struct replog_entry {
    uint64_t term;
    uint32_t type; /* an enum raft_entry_type */
    uint32_t len;
    uint8_t *data;        /* owned */
    replog_propose_cb cb; /* callback of the proposal that waits for this entry, or NULL */
    void *arg;
};

struct log_cache {
    struct replog_entry *entries; /* entries[i] has the index first + i */
    uint64_t first;
    size_t n, cap;
    size_t bytes;       /* total size of the entries' data */
    uint8_t **replaced; /* data of removed entries, which the wal may still be reading */
    size_t n_replaced;
};

void log_cache_init(struct log_cache *log);
void log_cache_release(struct log_cache *log);

/* Index of the last entry; first - 1 if there is none. */
uint64_t log_cache_last(const struct log_cache *log);
/* Returns the entry with this index, which must exist. Borrowed until the log changes. */
struct replog_entry *log_cache_at(const struct log_cache *log, uint64_t index);
/* Appends an entry. Always takes ownership of e->data. May return TX_ENOMEM. */
int log_cache_add(struct log_cache *log, const struct replog_entry *e);
/* Removes all entries from `index` on. The wal may still be writing them, so their data is kept until
 * log_cache_free_replaced(). May return TX_ENOMEM. */
int log_cache_truncate(struct log_cache *log, uint64_t index);
void log_cache_free_replaced(struct log_cache *log);
/* Removes all entries, keeping their data like log_cache_truncate(). The next entry gets the index `first`. */
int log_cache_restart(struct log_cache *log, uint64_t first);
/* Frees all entries before `keep`. The wal must have written them. */
void log_cache_drop_before(struct log_cache *log, uint64_t keep);

#endif
