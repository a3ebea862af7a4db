/* monitored: starts daemons with an HTTP endpoint, and sends them raw requests. */
#include "tests/lib/world/monitored.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MONITORED_WAIT_S = 90, MONITORED_POLL_MS = 50, MONITORED_ANSWER_SIZE = 256 << 10 };

void monitored_init(struct monitored *m, struct world *w)
{
    int fd;

    *m = (struct monitored){.world = w, .port = world_port(w)};
    snprintf(m->listen, sizeof m->listen, "127.0.0.1:%u", m->port);
    snprintf(m->token_file, sizeof m->token_file, "%s/http.token", world_dir(w));
    fd = open(m->token_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || dprintf(fd, MONITORED_TOKEN "\n") < 0)
        world_fail(w, "%s: %s", m->token_file, strerror(errno));
    close(fd);
}

/* Programs get only the address of node 1. Elections are slow, so that it stays the leader on a busy machine.
 */
void monitored_group_open(struct monitored_group *g, const struct world_options *options)
{
    struct world *w = g->world = world_new(options);

    for (unsigned id = 1; id <= 3; id++) {
        struct monitored *m = &g->node[id];

        monitored_init(m, w);
        m->process = world_node_new(w, id, id == 1, WORLD_ARGS(MONITORED_FLAGS(m), "--election=2s"));
        (id == 1 ? world_node_begin : world_node_add)(w, m->process, id);
    }
    g->bank = world_server_new(w, "bank_a", NULL);
    monitored_init(&g->agent, w);
    g->agent.process = world_agent_new(w, "agent", &g->bank, 1,
                                       WORLD_ARGS(MONITORED_FLAGS(&g->agent), "--scan_interval=200ms"));
    world_process_start_ready(g->agent.process, NULL);
    monitored_await_value(monitored_leader(g), "assent_resource_up{resource=\"bank_a\"}", 1, 1);
}

static bool may_ask_again(uint64_t began_ms)
{
    world_sleep_ms(MONITORED_POLL_MS);
    return (world_now_ms() - began_ms) / 1000 < MONITORED_WAIT_S;
}

struct monitored *monitored_leader(struct monitored_group *g)
{
    uint64_t began_ms = world_now_ms();

    do {
        for (unsigned id = 1; id <= 3; id++) {
            if (world_process_running(g->node[id].process) &&
                monitored_value(&g->node[id], "assent_is_leader") > 0)
                return &g->node[id];
        }
    } while (may_ask_again(began_ms));
    world_fail(g->world, "no node reports that it leads");
}

int monitored_send(const struct monitored *m, const char *text)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)m->port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    const struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + m->source)}};
    const struct timeval patience = {.tv_sec = MONITORED_WAIT_S};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) != 0 ||
        (m->source != 0 && bind(fd, (const struct sockaddr *)&from, sizeof from) != 0))
        world_fail(m->world, "socket: %s", strerror(errno));
    if (connect(fd, (const struct sockaddr *)&to, sizeof to) != 0) {
        close(fd);
        return -1;
    }
    (void)send(fd, text, strlen(text), MSG_NOSIGNAL); /* the server may refuse the request halfway */
    return fd;
}

const char *monitored_receive(const struct monitored *m, int fd)
{
    static char answer[MONITORED_ANSWER_SIZE];
    size_t len = 0;
    ssize_t n;

    if (fd < 0)
        return "";
    while ((n = read(fd, answer + len, sizeof answer - 1 - len)) > 0 || (n < 0 && errno == EINTR))
        len += n > 0 ? (size_t)n : 0;
    if (n < 0 && errno == EAGAIN)
        world_fail(m->world, "%s keeps a connection open", m->listen);
    close(fd);
    answer[len] = '\0';
    return answer;
}

const char *monitored_get(const struct monitored *m, const char *path)
{
    char request[WORLD_LINE_SIZE];

    snprintf(request, sizeof request, "GET %s HTTP/1.0\r\nHost: %s\r\nAuthorization: Bearer %s\r\n\r\n", path,
             m->listen, MONITORED_TOKEN);
    return monitored_receive(m, monitored_send(m, request));
}

void monitored_await(const struct monitored *m, const char *path, const char *text)
{
    uint64_t began_ms = world_now_ms();
    const char *answer;

    while (strstr(answer = monitored_get(m, path), text) == NULL) {
        if (!may_ask_again(began_ms))
            world_fail(m->world, "%s does not say \"%s\", but: %s", path, text, answer);
    }
}

double monitored_value(const struct monitored *m, const char *series)
{
    char start[WORLD_LINE_SIZE];
    const char *line;

    snprintf(start, sizeof start, "\n%s ", series);
    line = strstr(monitored_get(m, "/metrics"), start);
    return line != NULL ? strtod(line + strlen(start), NULL) : NAN;
}

void monitored_await_value(const struct monitored *m, const char *series, double low, double high)
{
    uint64_t began_ms = world_now_ms();
    double value;

    do {
        value = monitored_value(m, series);
        if (value >= low && value <= high)
            return;
    } while (may_ask_again(began_ms));
    world_fail(m->world, "%s is %g, and not from %g to %g", series, value, low, high);
}
