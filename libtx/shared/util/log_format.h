/* log_format: formats the pairs of a log line. Only log.c uses it. Pure. */
#ifndef ASSENT_LOG_FORMAT_H
#define ASSENT_LOG_FORMAT_H

#include <stdarg.h>
#include <stddef.h>

enum { LOG_TEXT_SIZE = 4096 /* longer string arguments are truncated; includes the NUL */ };

/* Like vsnprintf(), but a string argument cannot end its value early, and cannot begin another pair or line:
 *
 * - error=\"%s\": quotation marks in the text become `'`, and backslashes are doubled.
 * - file=%s: the same; if the text contains blanks, it also gets quotation marks.
 * - In any other place, the text must consist of complete pairs.
 *
 * The result is valid UTF-8 without control characters. If it does not fit into `out`, it ends with an
 * ellipsis.
 *
 * Supports %s %d %u %x %%, the lengths l, ll and z, a zero-padded width, and a precision for strings. NULL
 * prints as an empty string. `size` must be at least 8. */
void log_vformat(char *out, size_t size, const char *format, va_list args)
    __attribute__((format(printf, 3, 0)));

#endif
