/* log: one line an event, key=value: on a daemon's standard error, or to whoever embeds a participant. Nothing
 * is written before log_init() or log_divert(), so the library is silent by itself. */
#ifndef ASSENT_LOG_H
#define ASSENT_LOG_H

#include <stdbool.h>
#include <stdint.h>

/* LOG_AUDIT is no degree of detail: it is written whatever level is asked for. */
enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG, LOG_AUDIT };

/* Program name in front of each line (borrowed for ever) and the most detailed level that is written. */
void log_init(const char *program, enum log_level level);
/* From here on lines of this thread, up to LOG_INFO, and LOG_AUDIT, go to `sink`, without a newline, and not to
 * standard error; NULL: no longer. */
void log_divert(void (*sink)(void *arg, const char *line), void *arg);
/* "error", "warn", "info", "debug"; -1 where it is none of them ("audit" neither: nothing turns that off). */
int log_level_parse(const char *name);
/* log_line(LOG_INFO, "role", "state=leader term=%llu", term): time, level, event, then the pairs. */
void log_line(enum log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Lines whose number is up to others, so that nobody can fill a disk with them. Zeroed is new. */
struct log_share {
    uint64_t second_ms;         /* when the present second began */
    unsigned written, left_out; /* in it; since the last line */
};
/* Whether there is room for another one in this second; false counts it in left_out, which is the caller's to
 * tell and to clear. */
bool log_share_take(struct log_share *s, uint64_t now_ms);

#endif
