/* durable: makes the creation, renaming or removal of a file survive a power failure. fsync() on the file
 * itself does not cover its name. Each function returns 0, or -1 with errno set. */
#ifndef ASSENT_UTIL_DURABLE_H
#define ASSENT_UTIL_DURABLE_H

#include <sys/types.h>

/* Forces the directory that contains the file `path` to disk. */
int durable_sync_name(const char *path);
/* Like durable_sync_name(), but also succeeds if the directory cannot be synced at all: this user may not read
 * it, or its file system lacks the operation. */
int durable_try_sync_name(const char *path);
/* The same for a directory, whose path may end in a slash or a dot. */
int durable_try_sync_directory_name(const char *path);
/* Creates the directory unless it exists, and calls durable_try_sync_directory_name(). */
int durable_make_directory(const char *path, mode_t mode);

#endif
