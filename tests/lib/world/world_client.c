/* world_client: starts the running program again as a client, and exchanges lines with it. */
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

static const char client_flag[] = "--client";

void world_client_main(int argc, char **argv, const struct world_client *clients)
{
    if (argc < 3 || strcmp(argv[1], client_flag) != 0)
        return;
    for (; clients->name != NULL; clients++) {
        if (strcmp(clients->name, argv[2]) == 0)
            exit(clients->run(argc - 2, argv + 2));
    }
    fprintf(stderr, "no client is called %s\n", argv[2]);
    exit(2);
}

/* Uses a single write, so that a killed client never leaves half a line. */
void world_client_report(const char *format, ...)
{
    char line[WORLD_LINE_SIZE];
    va_list args;
    int n;

    va_start(args, format);
    n = vsnprintf(line, sizeof line - 1, format, args);
    va_end(args);
    if (n > (int)sizeof line - 2)
        n = (int)sizeof line - 2;
    line[n++] = '\n';
    if (write(STDOUT_FILENO, line, (size_t)n) != n)
        exit(3);
}

struct world_process *world_client_start(struct world *w, const char *name, const char *env,
                                         const char *const *args)
{
    const char *program = w->client[0] != 0 ? w->client : WORLD_SELF;
    struct world_process *p = world_process_make(w, name, WORLD_ARGS(program, client_flag), args);

    p->has_pipe = true;
    p->host = w->client_host;
    world_process_start(p, env);
    return p;
}

struct world_process *world_client_new(struct world *w, const char *name, const char *const *argv)
{
    struct world_process *p = world_process_new(w, name, argv);

    p->has_pipe = p->has_input = true;
    p->host = w->client_host;
    return p;
}

void world_client_tell(struct world_process *p, const char *line)
{
    char text[WORLD_LINE_SIZE];
    int n = snprintf(text, sizeof text, "%s\n", line);

    if (n >= (int)sizeof text || send(p->pipe, text, (size_t)n, MSG_NOSIGNAL) != n)
        world_fail(p->world, "cannot send \"%s\" to %s", line, p->name);
}

void world_clients_at(struct world *w, struct world_host *h)
{
    w->client_host = h;
}

/* Moves the first complete line out of the input buffer. */
static bool take_line(struct world_process *p, char line[WORLD_LINE_SIZE])
{
    char *newline = memchr(p->heard, '\n', p->n_heard);
    size_t n;

    if (newline == NULL)
        return false;
    n = (size_t)(newline - p->heard);
    memcpy(line, p->heard, n);
    line[n] = 0;
    p->n_heard -= n + 1;
    memmove(p->heard, newline + 1, p->n_heard);
    return true;
}

bool world_client_hear(struct world_process *p, char line[WORLD_LINE_SIZE], unsigned timeout_ms)
{
    uint64_t now = world_now_ms(), end = now + timeout_ms;
    struct pollfd fd = {.fd = p->pipe, .events = POLLIN};
    ssize_t n;

    while (!take_line(p, line)) {
        now = world_now_ms();
        if (now > end || poll(&fd, 1, (int)(end - now)) <= 0)
            return false;
        n = read(p->pipe, p->heard + p->n_heard, sizeof p->heard - p->n_heard);
        if (n <= 0)
            return false;
        p->n_heard += (size_t)n;
    }
    return true;
}
