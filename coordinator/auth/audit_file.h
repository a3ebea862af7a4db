/* audit_file: appends lines to the file of the setting audit_log. A spool (spool.h) does the writing, so a hung
 * disk does not stop the node. */
#ifndef ASSENT_AUTH_AUDIT_FILE_H
#define ASSENT_AUTH_AUDIT_FILE_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

enum { AUDIT_LINE = 4096 /* bytes of a line without its time, including its NUL */ };

struct audit_file;

/* Appends to `path`, or creates it with mode 0600. Returns TX_EIO, TX_ENOMEM, or TX_EINVAL if the path is not a
 * regular file. */
int audit_file_open(struct audit_file **out, const char *path, struct tx_error *e);
/* Returns the error that audit_file_open() would, but neither opens nor creates the file. NULL passes. */
int audit_file_check(const char *path, struct tx_error *e);
/* Writes the waiting lines, unless the disk hangs, and frees `f`. */
void audit_file_close(struct audit_file *f);
/* Opens the path again after the lines so far. If that fails, logs it and keeps the old file. */
void audit_file_reopen(struct audit_file *f);
/* Writes the time and `text`. If that fails, the text and the reason go to the daemon's log. */
void audit_file_write(struct audit_file *f, const char *text);
/* Whether the file hangs, or has failed while the daemon's log hangs. */
bool audit_file_is_stalled(struct audit_file *f);
/* Waits until the lines so far are written, unless the disk hangs. */
void audit_file_drain(struct audit_file *f);

#endif
