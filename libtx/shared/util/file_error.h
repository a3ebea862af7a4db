/* file_error: explains why a program cannot use a file or a directory. */
#ifndef ASSENT_UTIL_FILE_ERROR_H
#define ASSENT_UTIL_FILE_ERROR_H

#include <stdbool.h>

/* Returns whether the program runs as root, and another user owns `path` or the directory that hides it. That
 * explains EACCES, because the daemons give up root's privileges. */
bool file_error_needs_owner(const char *path);
/* Returns the text of the errno `failure`, for EACCES with a remedy. It is valid until the thread's next call.
 */
const char *file_error_text(const char *path, int failure);

#endif
