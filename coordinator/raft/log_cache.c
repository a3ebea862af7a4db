/* log_cache: keeps the log's recent entries in an array, and frees replaced ones only when the wal no longer
 * reads them. */
#include "coordinator/raft/log_cache.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void log_cache_init(struct log_cache *log)
{
    *log = (struct log_cache){.first = 1};
}

void log_cache_release(struct log_cache *log)
{
    for (size_t i = 0; i < log->n; i++)
        free(log->entries[i].data);
    free(log->entries);
    log_cache_free_replaced(log);
    log_cache_init(log);
}

uint64_t log_cache_last(const struct log_cache *log)
{
    return log->first + log->n - 1;
}

struct replog_entry *log_cache_at(const struct log_cache *log, uint64_t index)
{
    assert(index >= log->first && index - log->first < log->n);
    return &log->entries[index - log->first];
}

int log_cache_add(struct log_cache *log, const struct replog_entry *e)
{
    size_t cap = log->cap == 0 ? 1024 : log->cap * 2;
    struct replog_entry *grown;

    if (log->n == log->cap) {
        grown = realloc(log->entries, cap * sizeof *grown);
        if (grown == NULL) {
            free(e->data);
            return TX_ENOMEM;
        }
        log->entries = grown;
        log->cap = cap;
    }
    log->entries[log->n++] = *e;
    log->bytes += e->len;
    return 0;
}

/* Moves the data of the entries from position `from` on to `replaced`. Allocates first, so that a failure
 * leaves the log unchanged. */
static int set_aside(struct log_cache *log, size_t from)
{
    size_t need = log->n_replaced + (log->n - from);
    uint8_t **grown = realloc(log->replaced, (need + 1) * sizeof *grown);

    if (grown == NULL)
        return TX_ENOMEM;
    log->replaced = grown;
    for (size_t i = from; i < log->n; i++) {
        log->replaced[log->n_replaced++] = log->entries[i].data;
        log->bytes -= log->entries[i].len;
    }
    log->n = from;
    return 0;
}

int log_cache_truncate(struct log_cache *log, uint64_t index)
{
    assert(index >= log->first && index <= log_cache_last(log));
    return set_aside(log, (size_t)(index - log->first));
}

int log_cache_restart(struct log_cache *log, uint64_t first)
{
    int rc = set_aside(log, 0);

    log->first = first;
    return rc;
}

void log_cache_free_replaced(struct log_cache *log)
{
    for (size_t i = 0; i < log->n_replaced; i++)
        free(log->replaced[i]);
    free(log->replaced);
    log->replaced = NULL;
    log->n_replaced = 0;
}

void log_cache_drop_before(struct log_cache *log, uint64_t keep)
{
    size_t gone = keep > log->first ? (size_t)(keep - log->first) : 0;

    if (gone == 0)
        return;
    assert(gone <= log->n);
    for (size_t i = 0; i < gone; i++) {
        log->bytes -= log->entries[i].len;
        free(log->entries[i].data);
    }
    log->n -= gone;
    log->first += gone;
    memmove(log->entries, log->entries + gone, log->n * sizeof *log->entries);
}
