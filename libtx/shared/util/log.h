/* log: writes one line of key=value pairs for each event. A daemon writes to standard error; a program that
 * embeds a participant gets the lines itself. Before log_init() or log_divert() nothing is written, so the
 * library alone is silent. */
#ifndef ASSENT_UTIL_LOG_H
#define ASSENT_UTIL_LOG_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* LOG_AUDIT is not a verbosity level: audit lines are always written. */
enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG, LOG_AUDIT };

/* Sets the program's name, which begins each line and must stay valid, and the most detailed level to write. */
void log_init(const char *program, enum log_level level);
/* Sends this thread's lines to `sink` instead of standard error, without a newline: levels up to LOG_INFO, and
 * LOG_AUDIT. NULL: back to standard error. */
void log_divert(void (*sink)(void *arg, const char *line), void *arg);
/* Returns whether this thread's lines go anywhere. */
bool log_is_on(void);
/* Parses "error", "warn", "info" or "debug". Returns -1 for anything else, including "audit", which cannot be
 * switched off. */
int log_level_parse(const char *name);
/* Writes a line with time, level and event, and then the pairs, as in log_line(LOG_INFO, "role", "state=leader
 * term=%llu", term). A string argument cannot forge a pair or a line; log_vformat() explains this, and lists
 * the valid conversions. */
void log_line(enum log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Like log_line(), but may use the spool's reserve: for an operator's action, or the reason for an exit. */
void log_vital_line(enum log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Writes a vital line without a prefix to standard error, whatever log_init() and log_divert() have set. */
void log_plain_text(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Standard error may hang, so a daemon writes it through a spool (spool.h). */

struct spool;
struct tx_error;

/* Starts a spool that writes to standard error, and reports dropped lines there. Returns TX_ENOMEM. */
int log_open_spool(struct spool **out, struct tx_error *e);
/* Sends the process's later lines through a spool. Call it after dropping capabilities, or its thread keeps
 * them. */
int log_start(struct tx_error *e);
bool log_is_stalled(void);
uint64_t log_count_dropped(void);
/* Writes the waiting lines, unless the reader hangs. Call it before _exit() or abort(). */
void log_drain(void);
/* Like log_drain(), for the end of main(). Later lines are dropped. */
void log_stop(void);

/* Limits the rate of log lines that other programs can cause, so that nobody can fill a disk with them.
 * Initialize it with zeros. */
struct log_limiter {
    uint64_t second_ms;         /* start of the current one-second window */
    unsigned written, left_out; /* lines written in this window; lines dropped since the last written one */
};
/* Returns whether another line may be written in this second. If not, counts it in left_out. The caller logs
 * that number and resets it. */
bool log_limiter_allows(struct log_limiter *s, uint64_t now_ms);

/* Formatting the pairs of a line. Pure. */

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
