/* key_file: opens a file that decides who is trusted, or one with a secret key. */
#ifndef ASSENT_UTIL_KEY_FILE_H
#define ASSENT_UTIL_KEY_FILE_H

#include <stdbool.h>
#include <stdio.h>

#include "libtx/shared/util/err.h"

/* TX_EREFUSED: other users may write the file, or read the secret; TX_EINVAL: it is no regular file; TX_EIO. */
int key_file_open(FILE **out, const char *path, bool is_secret, struct tx_error *e);

/* The two steps of key_file_open(). The first returns a descriptor, or -1 and errno. The second takes ownership
 * of it, even on failure. */
int key_file_open_unchecked(const char *path);
int key_file_check(FILE **f, int fd, const char *path, bool is_secret, struct tx_error *e);

#endif
