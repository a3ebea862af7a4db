/* store: the history's files in the data directory. All functions block, and one thread at a time may call
 * them. A failure costs history, and is only logged and noted in the status.
 *
 * A file has consecutive batches, and its name has the index of its first entry. An empty batch with the span
 * of the whole file precedes them, so a start need not read the rest. No two files overlap. The entries
 * between two files are a gap. */
#ifndef ASSENT_HISTORY_STORE_H
#define ASSENT_HISTORY_STORE_H

#include "coordinator/history/format.h"
#include "coordinator/wal/data_dir.h"

#define HISTORY_PREFIX "history-"

enum {
    HISTORY_FILE_BYTES = 1 << 20, /* a file must fit into a message between nodes */
    HISTORY_WANTED_LIMIT = 16,
};

struct history_limits {
    uint64_t keep_ms;       /* 0: keep no history */
    uint64_t size_bytes;    /* the history also stays within a quarter of the file system */
    uint64_t reserve_bytes; /* the free space that the history leaves to the log */
};

struct history_file {
    struct history_span span;
    uint64_t size_bytes;
    bool is_synced;
};

struct history_store {
    struct wal_dir dir; /* without the lock, which the log holds */
    struct history_limits limits;
    uint64_t log_id;            /* 0 until history_store_load() */
    uint64_t applied_index;     /* the owner sets it to the last entry that the history should have */
    struct history_file *files; /* the oldest first */
    size_t n_files;
    uint64_t size_bytes;          /* of all files */
    bool has_spare_room;          /* older files would fit too */
    char problem[TEXT_LIMIT + 1]; /* why the latest batch was not stored; "": it was */
};

struct history_status {
    uint64_t from_ms; /* the time of the oldest entry; 0: there is none */
    uint64_t size_bytes;
    size_t n_gaps;
    /* The entries that other nodes should supply, the newest first: the gaps, and all before the oldest file.
     */
    struct range wanted[HISTORY_WANTED_LIMIT];
    size_t n_wanted;
    char problem[TEXT_LIMIT + 1];
};

/* Opens the directory, and deletes old files until the reserve is free, so that the log can open on a full
 * disk. Errors: those of wal_dir_open(). */
int history_store_open(struct history_store *s, const char *path, const struct history_limits *limits,
                       struct tx_error *e);
void history_store_close(struct history_store *s);
/* Finds the files of this log, and deletes those of any other. It checks the whole content of those that reach
 * beyond `synced_index`, so that the log's replay replaces what a power cut has damaged. */
void history_store_load(struct history_store *s, uint64_t log_id, uint64_t synced_index);

/* Stores those entries of the batch that no file has yet, without forcing them to disk. Returns whether it has
 * stored any. */
bool history_store_add(struct history_store *s, const struct history_batch *b);
/* Likewise for each intact batch in a file's content that has not expired at `wall_ms`. */
bool history_store_add_file(struct history_store *s, const uint8_t *data, size_t len, uint64_t wall_ms);
/* Deletes the oldest files until the limits hold. */
void history_store_prune(struct history_store *s, uint64_t wall_ms);
/* Forces all files to disk. */
void history_store_sync(struct history_store *s);

/* Returns the newest file that has any entry up to `index`, or NULL. It is valid until the store changes. */
const struct history_file *history_store_find(const struct history_store *s, uint64_t index);
/* Reads and checks a file. The caller must free *data. TX_ECORRUPT: it was damaged, and new files with its
 * intact batches have replaced it. TX_EIO: it cannot be read now. */
int history_store_read(struct history_store *s, const struct history_file *f, uint8_t **data, size_t *len);

void history_store_get_status(const struct history_store *s, struct history_status *out);

#endif
