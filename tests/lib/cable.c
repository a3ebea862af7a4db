/* cable: see cable.h. */
#include "tests/lib/cable.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PAIRS = 16, BYTES = 65536, TRIGGER_SIZE = 64, TURN_MS = 20 };

struct cable {
    pthread_t thread;
    pthread_mutex_t mutex; /* protects the fields below */
    int listener;
    struct sockaddr_in server;
    int ends[PAIRS][2]; /* sockets to the caller and to the server; 0 if unused */
    char trigger[TRIGGER_SIZE];
    size_t n_trigger; /* 0 if no break is planned */
    bool broken, over;
};

static void hang_up(int pair[2])
{
    close(pair[0]);
    close(pair[1]);
    pair[0] = pair[1] = 0;
}

static void cut(struct cable *c)
{
    for (int i = 0; i < PAIRS; i++) {
        if (c->ends[i][0] != 0)
            hang_up(c->ends[i]);
    }
    c->n_trigger = 0;
    c->broken = true;
}

/* Accepts a connection, but closes it if the cable is broken or the server does not answer. */
static void take_caller(struct cable *c)
{
    int caller = accept(c->listener, NULL, NULL), server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
        i = 0;

    while (i < PAIRS && c->ends[i][0] != 0)
        i++;
    if (i < PAIRS && !c->broken && connect(server, (struct sockaddr *)&c->server, sizeof c->server) == 0) {
        c->ends[i][0] = caller;
        c->ends[i][1] = server;
        return;
    }
    close(caller);
    close(server);
}

/* Forwards bytes to the other end. Client and server take turns, so the trigger arrives within one read. */
static void pass_on(struct cable *c, int pair[2], int from)
{
    char bytes[BYTES];
    ssize_t n = recv(pair[from], bytes, sizeof bytes, 0);

    if (n > 0 && c->n_trigger > 0 && memmem(bytes, (size_t)n, c->trigger, c->n_trigger) != NULL)
        cut(c);
    else if (n <= 0 || send(pair[1 - from], bytes, (size_t)n, MSG_NOSIGNAL) != n)
        hang_up(pair);
}

static void turn(struct cable *c, const struct pollfd *fds)
{
    for (int i = 0; i < 2 * PAIRS; i++) {
        if (fds[i].revents != 0 && c->ends[i / 2][i % 2] == fds[i].fd)
            pass_on(c, c->ends[i / 2], i % 2);
    }
    if (fds[2 * PAIRS].revents != 0)
        take_caller(c);
}

static void *run(void *arg)
{
    struct pollfd fds[2 * PAIRS + 1];
    struct cable *c = arg;

    pthread_mutex_lock(&c->mutex);
    while (!c->over) {
        for (int i = 0; i < 2 * PAIRS; i++) {
            int end = c->ends[i / 2][i % 2];

            fds[i] = (struct pollfd){.fd = end != 0 ? end : -1, .events = POLLIN};
        }
        fds[2 * PAIRS] = (struct pollfd){.fd = c->listener, .events = POLLIN};
        pthread_mutex_unlock(&c->mutex);
        (void)poll(fds, 2 * PAIRS + 1, TURN_MS);
        pthread_mutex_lock(&c->mutex);
        turn(c, fds);
    }
    cut(c);
    pthread_mutex_unlock(&c->mutex);
    return NULL;
}

struct cable *cable_new(unsigned port)
{
    struct sockaddr_in any = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct cable *c = calloc(1, sizeof *c);

    if (c == NULL)
        abort();
    c->server = any;
    c->server.sin_port = htons((uint16_t)port);
    c->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(c->listener, (struct sockaddr *)&any, sizeof any) != 0 || listen(c->listener, PAIRS) != 0 ||
        pthread_mutex_init(&c->mutex, NULL) != 0 || pthread_create(&c->thread, NULL, run, c) != 0)
        abort();
    return c;
}

void cable_free(struct cable *c)
{
    pthread_mutex_lock(&c->mutex);
    c->over = true;
    pthread_mutex_unlock(&c->mutex);
    pthread_join(c->thread, NULL);
    pthread_mutex_destroy(&c->mutex);
    close(c->listener);
    free(c);
}

unsigned cable_port(const struct cable *c)
{
    struct sockaddr_in own;
    socklen_t len = sizeof own;

    return getsockname(c->listener, (struct sockaddr *)&own, &len) == 0 ? ntohs(own.sin_port) : 0;
}

void cable_break_at(struct cable *c, const void *bytes, size_t n)
{
    pthread_mutex_lock(&c->mutex);
    c->n_trigger = n < TRIGGER_SIZE ? n : TRIGGER_SIZE;
    memcpy(c->trigger, bytes, c->n_trigger);
    pthread_mutex_unlock(&c->mutex);
}

bool cable_is_broken(struct cable *c)
{
    bool broken;

    pthread_mutex_lock(&c->mutex);
    broken = c->broken;
    pthread_mutex_unlock(&c->mutex);
    return broken;
}

void cable_mend(struct cable *c)
{
    pthread_mutex_lock(&c->mutex);
    c->broken = false;
    pthread_mutex_unlock(&c->mutex);
}
