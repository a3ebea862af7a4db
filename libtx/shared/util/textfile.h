/* textfile: reads hand-written files line by line, whichever editor saved them. */
#ifndef ASSENT_UTIL_TEXTFILE_H
#define ASSENT_UTIL_TEXTFILE_H

#include <stdio.h>

#include "libtx/shared/util/err.h"

enum { TEXTFILE_LIMIT = 16 << 20 /* maximum file size in bytes */ };

#define TEXTFILE_STRAY_CR \
    "a carriage return within the line; save the file with the line ends of Unix or Windows"

/* Called for each line, without its line ending. It may modify `line`. Any result but 0 stops the reading. */
typedef int (*textfile_line_cb)(void *arg, char *line, unsigned number, struct tx_error *e);

/* Calls `take` for each line. Accepts the line ends of Unix and Windows, and skips a byte-order mark at the
 * beginning. If `take` returns an error, puts "path:number: " in front of its message. TX_EINVAL: has a NUL
 * byte or a stray carriage return, or is larger than TEXTFILE_LIMIT; TX_EIO: cannot be read; TX_ENOMEM. */
int textfile_each_line(FILE *f, const char *path, textfile_line_cb take, void *arg, struct tx_error *e);
/* Like textfile_each_line(), but leaves each line its carriage returns, and its newline if it has one. */
int textfile_each_raw_line(FILE *f, const char *path, textfile_line_cb take, void *arg, struct tx_error *e);

/* Call this before a daemon's loop, or a library on it, opens a file. TX_EINVAL: it is a pipe or a device other
 * than /dev/null, so reading it could wait forever. A NULL path and a missing file pass. */
int textfile_check_rereadable(const char *path, struct tx_error *e);

/* Checks the encoding of a file before another library reads it. TX_EINVAL: it begins with a
 * byte-order mark, or is not rereadable. Returns TX_OK if it cannot open the file, because that library reports
 * this itself. */
int textfile_check_plain(const char *path, struct tx_error *e);

/* Removes ASCII's white space from both ends, in place. */
char *textfile_trim(char *s);

#endif
