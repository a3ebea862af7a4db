/* log_pipe: a destination for log lines, whose reader the test can stall. */
#ifndef ASSENT_TESTS_LOG_PIPE_H
#define ASSENT_TESTS_LOG_PIPE_H

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/until.h"

/* Make it static, because it is large. */
struct log_pipe {
    int fd;        /* reads and writes without blocking */
    char path[48]; /* opens the pipe anew in this process */
    size_t len;
    char text[4 << 20]; /* all that was read */
};

static inline void log_pipe_open(struct log_pipe *p)
{
    int ends[2];

    assert_int_equal(pipe(ends), 0);
    snprintf(p->path, sizeof p->path, "/proc/self/fd/%d", ends[0]);
    p->fd = open(p->path, O_RDWR | O_NONBLOCK | O_CLOEXEC);
    assert_true(p->fd >= 0);
    snprintf(p->path, sizeof p->path, "/proc/self/fd/%d", p->fd);
    close(ends[0]);
    close(ends[1]);
    p->len = 0;
    *p->text = '\0';
}

/* Makes `fd` a blocking writer of the pipe. */
static inline void log_pipe_attach(const struct log_pipe *p, int fd)
{
    int writer = open(p->path, O_WRONLY);

    assert_int_equal(dup2(writer, fd), fd);
    close(writer);
}

/* Fills the pipe with NULs, so that every write hangs until the test reads again. */
static inline void log_pipe_stall(const struct log_pipe *p)
{
    static const char zeros[4096];

    while (write(p->fd, zeros, sizeof zeros) > 0 || write(p->fd, zeros, 1) > 0)
        ;
}

/* Reads what has arrived, and returns all text so far. */
static inline const char *log_pipe_read(struct log_pipe *p)
{
    char chunk[4096];
    ssize_t n;

    while ((n = read(p->fd, chunk, sizeof chunk)) > 0) {
        assert_true(p->len + (size_t)n < sizeof p->text);
        for (ssize_t i = 0; i < n; i++) {
            if (chunk[i] != '\0')
                p->text[p->len++] = chunk[i];
        }
    }
    p->text[p->len] = '\0';
    return p->text;
}

static inline void log_pipe_await(struct log_pipe *p, const char *part)
{
    UNTIL (strstr(log_pipe_read(p), part) != NULL, 30000)
        (void)poll(NULL, 0, 2);
}

/* For a fixture: leads standard error into a new pipe. Returns the argument for log_pipe_restore(). */
static inline int log_pipe_capture(struct log_pipe *p)
{
    int saved = dup(STDERR_FILENO);

    log_pipe_open(p);
    log_pipe_attach(p, STDERR_FILENO);
    return saved;
}

static inline void log_pipe_restore(struct log_pipe *p, int saved)
{
    dup2(saved, STDERR_FILENO);
    close(saved);
    close(p->fd);
}

#endif
