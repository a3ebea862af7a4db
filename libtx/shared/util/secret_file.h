/* secret_file: the one rule for files that hold a key, a token or a password.
 *
 * Only the owner may have access. As in libpq, the group may also read the file if root owns it (PostgreSQL
 * manual, 34.19 "SSL Support"). That is how Kubernetes mounts a Secret. */
#ifndef ASSENT_UTIL_SECRET_FILE_H
#define ASSENT_UTIL_SECRET_FILE_H

#include <stddef.h>

#include "libtx/shared/util/err.h"
#include "libtx/shared/util/textfile.h"

/* Checks an open file. TX_EREFUSED: other users have access, and the message has the remedy; TX_EIO. */
int secret_file_check(int fd, struct tx_error *e);
/* The same for a file that a library will open. A NULL path and a missing file pass. */
int secret_file_check_path(const char *path, struct tx_error *e);

/* Explains why opening `path` failed with the errno `failure`, and returns `code`. The message names the path.
 * If access was denied, it adds the owner, the mode and the remedy. */
int secret_file_explain(const char *path, int failure, int code, struct tx_error *e);

/* Opens and checks the file, and then works like textfile_each_line(). Messages name the path. */
int secret_file_each_line(const char *path, textfile_line_cb take, void *arg, struct tx_error *e);

/* Copies the file's first line to `out`, with its blanks. The password of an empty file is empty. TX_EINVAL:
 * the file cannot be read or is a pipe, or the password is too long or not in the first line; TX_EREFUSED;
 * TX_ENOMEM. */
int secret_file_read_password(const char *path, char *out, size_t size, struct tx_error *e);

#endif
