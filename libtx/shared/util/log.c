/* log: formats log lines so that no value can forge a pair, and writes them. */
#include "libtx/shared/util/log.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>
#include <unistd.h>

#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/spool.h"
#include "libtx/shared/util/utf8.h"

enum {
    LINES_PER_SECOND = 5,
    LINE_SIZE = LOG_TEXT_SIZE + 256, /* room for a whole audit line and its prefix */
};

/* Appending to the line */

static const char ellipsis[] = "…\""; /* marks a value that did not fit */

struct line {
    char *out;
    size_t len, room; /* `room` excludes the space for the ellipsis */
    bool quoted;      /* between quotation marks */
    bool full;        /* something did not fit, so nothing more is added */
};

static void put_raw(struct line *l, const char *p, size_t n)
{
    l->full = l->full || n > l->room - l->len;
    if (l->full)
        return;
    memcpy(l->out + l->len, p, n);
    l->len += n;
}

static void put_quotation_mark(struct line *l)
{
    put_raw(l, "\"", 1);
    l->quoted = l->quoted != !l->full;
}

/* Writes text inside a quoted value, with quotation marks and backslashes made harmless. */
static void put_escaped(struct line *l, const char *text)
{
    for (size_t n; *text != '\0'; text += n) {
        n = utf8_length(text);
        if (*text == '"')
            put_raw(l, "'", 1);
        else if (*text == '\\')
            put_raw(l, "\\\\", 2);
        else
            put_raw(l, text, n);
    }
}

/* Writes an argument. If it follows a `=` (is_value), adds quotation marks when it needs them. */
static void put_argument(struct line *l, const char *text, bool is_value)
{
    bool quotes = !l->quoted && is_value && strpbrk(text, " \"\\") != NULL;

    if (quotes)
        put_quotation_mark(l);
    if (l->quoted)
        put_escaped(l, text);
    else
        put_raw(l, text, strlen(text));
    if (quotes)
        put_quotation_mark(l);
}

static void end_line(struct line *l)
{
    if (l->full) {
        memcpy(l->out + l->len, ellipsis, sizeof ellipsis);
        l->len += sizeof ellipsis - 1 - !l->quoted;
    }
    l->out[l->len] = '\0';
}

/* Parsing printf conversions */

enum length { LENGTH_INT, LENGTH_LONG, LENGTH_LONG_LONG, LENGTH_SIZE };

struct conversion {
    int width, precision; /* `precision` is -1 if the format gives none */
    enum length length;
    char type;
};

/* Parses the conversion that follows a `%`, and returns the rest of the format. */
static const char *read_conversion(const char *p, struct conversion *c, va_list *args)
{
    char *end;

    *c = (struct conversion){.width = (int)strtol(p, &end, 10), .precision = -1};
    p = end;
    if (p[0] == '.' && p[1] == '*') {
        c->precision = va_arg(*args, int);
        p += 2;
    } else if (p[0] == '.') {
        c->precision = (int)strtol(p + 1, &end, 10);
        p = end;
    }
    for (; *p == 'l'; p++)
        c->length++;
    if (*p == 'z') {
        c->length = LENGTH_SIZE;
        p++;
    }
    c->type = *p;
    return p + 1;
}

static long long take_signed(enum length length, va_list *args)
{
    switch (length) {
    case LENGTH_LONG:
        return va_arg(*args, long);
    case LENGTH_LONG_LONG:
        return va_arg(*args, long long);
    case LENGTH_SIZE:
        return va_arg(*args, ssize_t);
    default:
        return va_arg(*args, int);
    }
}

static unsigned long long take_unsigned(enum length length, va_list *args)
{
    switch (length) {
    case LENGTH_LONG:
        return va_arg(*args, unsigned long);
    case LENGTH_LONG_LONG:
        return va_arg(*args, unsigned long long);
    case LENGTH_SIZE:
        return va_arg(*args, size_t);
    default:
        return va_arg(*args, unsigned);
    }
}

static void take_text(char out[LOG_TEXT_SIZE], int precision, va_list *args)
{
    const char *text = va_arg(*args, const char *);

    utf8_format(out, LOG_TEXT_SIZE, "%.*s", precision, text != NULL ? text : "");
    utf8_make_line(out);
}

static void put_conversion(struct line *l, const struct conversion *c, bool is_value, va_list *args)
{
    char text[LOG_TEXT_SIZE] = "%";

    if (c->type == 's')
        take_text(text, c->precision, args);
    else if (c->type == 'd')
        snprintf(text, sizeof text, "%0*lld", c->width, take_signed(c->length, args));
    else if (c->type == 'u')
        snprintf(text, sizeof text, "%0*llu", c->width, take_unsigned(c->length, args));
    else if (c->type == 'x')
        snprintf(text, sizeof text, "%0*llx", c->width, take_unsigned(c->length, args));
    else
        (void)INVARIANT(c->type == '%');
    put_argument(l, text, is_value);
}

void log_vformat(char *out, size_t size, const char *format, va_list args)
{
    struct line l = {.out = out, .room = size - sizeof ellipsis};
    struct conversion c;
    va_list rest;

    *out = '\0';
    va_copy(rest, args); /* a va_list parameter cannot be passed on by address */
    for (const char *p = format; *p != '\0';) {
        bool is_value = p > format && p[-1] == '=';

        if (*p == '%') {
            p = read_conversion(p + 1, &c, &rest);
            put_conversion(&l, &c, is_value, &rest);
        } else if (*p == '"') {
            put_quotation_mark(&l);
            p++;
        } else {
            put_raw(&l, p++, 1);
        }
    }
    va_end(rest);
    end_line(&l);
}

/* Writing lines */

static const char *const level_names[] = {"error", "warn", "info", "debug", "audit"};
static const char *log_program = "assent";
static int log_max = -1;
static struct spool *log_spool; /* NULL: each thread writes its own lines */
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

bool log_is_on(void)
{
    return log_sink != NULL || log_max >= 0;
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

static void send_to_stderr(const char *line, bool is_vital)
{
    if (log_spool != NULL)
        spool_put(log_spool, line, is_vital);
    else
        fprintf(stderr, "%s\n", line);
}

__attribute__((format(printf, 4, 0))) static void log_vline(enum log_level level, bool is_vital,
                                                            const char *event, const char *format, va_list args)
{
    char line[LINE_SIZE], when[CLOCK_TEXT_SIZE];
    int n;

    if (!is_written(level))
        return;
    n = snprintf(line, sizeof line, "%s %s %s event=%s ", clock_format_wall(clock_wall_ms(), when), log_program,
                 level_names[level], event);
    log_vformat(line + n, sizeof line - (size_t)n, format, args);
    if (log_sink != NULL)
        log_sink(log_sink_arg, line);
    else
        send_to_stderr(line, is_vital);
}

void log_line(enum log_level level, const char *event, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    log_vline(level, false, event, format, args);
    va_end(args);
}

void log_vital_line(enum log_level level, const char *event, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    log_vline(level, true, event, format, args);
    va_end(args);
}

void log_plain_text(const char *format, ...)
{
    char line[LINE_SIZE];
    va_list args;

    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    send_to_stderr(line, true);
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

/* The spool for standard error */

/* Bypasses the stream, because a thread that hangs with its lock could keep the process from exiting. */
static void write_to_stderr(void *arg, const char *line)
{
    char text[LINE_SIZE + 1];
    size_t len = (size_t)snprintf(text, sizeof text, "%.*s\n", LINE_SIZE - 1, line);
    int fd = fileno(stderr);

    (void)arg;
    if (fd < 0) { /* the program has closed the stream, or replaced it with one from fopencookie() */
        fputs(text, stderr);
        return;
    }
    for (size_t at = 0; at < len;) {
        ssize_t n = write(fd, text + at, len - at);

        if (n > 0)
            at += (size_t)n;
        else if (n < 0 && errno == EAGAIN)
            (void)poll(&(struct pollfd){fd, POLLOUT, 0}, 1, -1);
        else if (n == 0 || errno != EINTR)
            return;
    }
}

static void report_dropped(void *arg, uint64_t n_lines)
{
    log_divert(write_to_stderr, arg);
    log_line(LOG_ERROR, "log_dropped",
             "count=%" PRIu64 " text=\"lines are missing above; check the reader of standard error\"", n_lines);
}

int log_open_spool(struct spool **out, struct tx_error *e)
{
    *out = spool_start(&(struct spool_ops){.write = write_to_stderr, .report_dropped = report_dropped});
    return *out != NULL ? TX_OK : err_set(e, TX_ENOMEM, "cannot start the log: out of memory or threads");
}

int log_start(struct tx_error *e)
{
    return log_open_spool(&log_spool, e);
}

bool log_is_stalled(void)
{
    return log_spool != NULL && spool_is_stalled(log_spool);
}

uint64_t log_count_dropped(void)
{
    return log_spool != NULL ? spool_count_dropped(log_spool) : 0;
}

void log_drain(void)
{
    if (log_spool != NULL)
        (void)spool_drain(log_spool, SPOOL_PATIENCE_MS);
}

/* Keeps the spool's memory, because another thread may still log. */
void log_stop(void)
{
    if (log_spool != NULL)
        (void)spool_stop(log_spool, SPOOL_PATIENCE_MS);
}
