/* data_dir: the data directory and its files. Unless a comment says otherwise, a change is durable when the
 * function returns. */
#ifndef ASSENT_WAL_DATA_DIR_H
#define ASSENT_WAL_DATA_DIR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/err.h"

enum { WAL_DIR_NAME_SIZE = 40 };

struct wal_dir {
    char *path;
    int fd;      /* the directory's descriptor; -1: not open */
    int lock_fd; /* holds the lock on the file `lock` */
};

/* Opens the directory and locks it for this process until wal_dir_close(). TX_EBUSY: another process holds
 * the lock; the message has its pid. TX_EIO: the directory cannot be read or written. TX_ENOMEM. After an
 * error nothing stays open. */
int wal_dir_open(struct wal_dir *d, const char *path, struct tx_error *e);
void wal_dir_close(struct wal_dir *d);

/* Sets and returns TX_EIO. The message has the file's name, the text of errno, and what to do. `name` is NULL
 * for the directory itself. */
int wal_dir_error(const struct wal_dir *d, const char *name, struct tx_error *e);
/* Sets and returns TX_ECORRUPT. The message says what is wrong with the file, and what to do. */
int wal_dir_damaged(const struct wal_dir *d, const char *name, const char *what, struct tx_error *e);

/* Makes a file's name from its prefix, which ends with "-", and its number: "log-00000007". */
void wal_dir_name(char out[WAL_DIR_NAME_SIZE], const char *prefix, uint64_t number);
/* Lists the numbers of all files with this prefix, ascending. The caller must free *numbers. Errors: TX_EIO,
 * TX_ENOMEM. */
int wal_dir_list(const struct wal_dir *d, const char *prefix, uint64_t **numbers, size_t *n,
                 struct tx_error *e);

/* Reads a whole file. The caller must free *data. If the file does not exist, *data is NULL, which is not an
 * error. */
int wal_dir_read(const struct wal_dir *d, const char *name, uint8_t **data, size_t *len, struct tx_error *e);
/* Creates or overwrites a file and syncs its content, but not the directory. */
int wal_dir_write(const struct wal_dir *d, const char *name, const void *data, size_t len, struct tx_error *e);
/* Renames a complete, synced file to `to`, and replaces a file of that name. */
int wal_dir_publish(const struct wal_dir *d, const char *from, const char *to, struct tx_error *e);
/* Renames a file. Does not sync the directory. */
int wal_dir_rename(const struct wal_dir *d, const char *from, const char *to, struct tx_error *e);
/* Removes a file if it exists. Does not sync the directory. */
int wal_dir_remove(const struct wal_dir *d, const char *name, struct tx_error *e);
int wal_dir_sync(const struct wal_dir *d, struct tx_error *e);

/* Reads exactly `len` bytes. Returns 0, or sets and returns errno, which is EIO if the file is too short. */
int wal_dir_pread(int fd, uint8_t *data, size_t len, uint64_t offset);
/* Writes all bytes. Returns 0, or the errno of the failure. Does not sync. */
int wal_dir_pwrite(int fd, const void *data, size_t len, uint64_t offset);

#endif
