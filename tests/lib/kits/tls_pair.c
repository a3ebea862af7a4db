/* tls_pair: see tls_pair.h. */
#include "tests/lib/kits/tls_pair.h"

#include <sys/socket.h>
#include <unistd.h>

static bool end_open(struct tls_end *end, struct tls_config *config, const char *host)
{
    return tls_new(&end->session, &(struct tls_options){.config = config}, end->socket, &end->out, host,
                   NULL) == TX_OK;
}

bool tls_pair_open(struct tls_pair *p, struct tls_config *caller, struct tls_config *server, const char *host)
{
    int sockets[2] = {-1, -1};
    const int rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, sockets);

    *p = (struct tls_pair){.caller.socket = sockets[0], .server.socket = sockets[1]};
    return rc == 0 && end_open(&p->caller, caller, host) && end_open(&p->server, server, NULL);
}

static void end_close(struct tls_end *end)
{
    tls_free(end->session);
    buf_release(&end->out);
    if (end->socket > 0)
        close(end->socket);
    *end = (struct tls_end){0};
}

void tls_pair_close(struct tls_pair *p)
{
    end_close(&p->caller);
    end_close(&p->server);
}

void tls_end_flush(struct tls_end *end)
{
    (void)send(end->socket, end->out.data, end->out.len, MSG_NOSIGNAL);
    end->out.len = 0;
}

void tls_end_step(struct tls_end *end)
{
    end->progress = tls_handshake(end->session);
    tls_end_flush(end);
}

bool tls_end_write(struct tls_end *end, const char *text)
{
    return tls_write(end->session, &(struct iovec){(void *)(uintptr_t)text, strlen(text)}, 1);
}

bool tls_end_reads(struct tls_end *end, const char *text)
{
    char got[256];

    return tls_read(end->session, got, sizeof got) == (ssize_t)strlen(text) &&
           memcmp(got, text, strlen(text)) == 0;
}

static bool pass(struct tls_end *from, struct tls_end *to)
{
    const bool is_written = tls_end_write(from, "content");

    tls_end_flush(from);
    return tls_end_reads(to, "content") && is_written;
}

bool tls_pair_talk(struct tls_pair *p)
{
    for (int flight = 0; flight < 3; flight++) {
        tls_end_step(&p->caller);
        tls_end_step(&p->server);
    }
    return pass(&p->server, &p->caller) && pass(&p->caller, &p->server);
}
