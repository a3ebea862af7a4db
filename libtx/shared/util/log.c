/* log: see log.h. */
#include "libtx/shared/util/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "libtx/shared/util/log_format.h"

enum {
    LINES_PER_SECOND = 5,
    LINE_SIZE = LOG_TEXT_SIZE + 256, /* room for a whole audit line and its prefix */
};

static const char *const level_names[] = {"error", "warn", "info", "debug", "audit"};
static const char *log_program = "assent";
static int log_max = -1;
/* The sink is per thread, because a program may embed several independent participants. */
static _Thread_local void (*log_sink)(void *arg, const char *line);
static _Thread_local void *log_sink_arg;

void log_init(const char *program, enum log_level level)
{
    log_program = program;
    log_max = (int)level;
}

void log_divert(void (*sink)(void *arg, const char *line), void *arg)
{
    log_sink_arg = arg;
    log_sink = sink;
}

int log_level_parse(const char *name)
{
    for (int i = 0; i <= LOG_DEBUG; i++) {
        if (strcmp(level_names[i], name) == 0)
            return i;
    }
    return -1;
}

static bool is_written(enum log_level level)
{
    int most = log_sink != NULL ? (int)LOG_INFO : log_max;

    return most >= 0 && (level == LOG_AUDIT || (int)level <= most);
}

void log_line(enum log_level level, const char *event, const char *format, ...)
{
    struct timespec now;
    struct tm utc;
    char line[LINE_SIZE], when[32];
    va_list args;
    int n;

    if (!is_written(level))
        return;
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &utc);
    strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%S", &utc);
    n = snprintf(line, sizeof line, "%s.%03ldZ %s %s event=%s ", when, now.tv_nsec / 1000000, log_program,
                 level_names[level], event);
    va_start(args, format);
    log_vformat(line + n, sizeof line - (size_t)n, format, args);
    va_end(args);
    if (log_sink != NULL)
        log_sink(log_sink_arg, line);
    else
        fprintf(stderr, "%s\n", line);
}

bool log_limiter_allows(struct log_limiter *s, uint64_t now_ms)
{
    if (now_ms - s->second_ms >= 1000) {
        s->second_ms = now_ms;
        s->written = 0;
    }
    if (s->written == LINES_PER_SECOND) {
        s->left_out++;
        return false;
    }
    s->written++;
    return true;
}
