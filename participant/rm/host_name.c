/* host_name: looks up a pool's host name, and notices when the name has moved; see pool.h. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/rm/pool.h"

/* A look-up runs in libuv's thread pool, because the client libraries would block. All connections of a pool
 * share one, so a name that hangs holds only one thread. */
struct rm_name_query {
    uv_getaddrinfo_t request; /* must be first, because it is cast to this struct */
    struct rm_pool *pool;
};

bool rm_name_is_numeric(const char *host)
{
    struct in6_addr any;

    return inet_pton(AF_INET, host, &any) == 1 || inet_pton(AF_INET6, host, &any) == 1;
}

static struct rm_conn *resolve_first_waiter(const struct rm_name_query *q)
{
    struct rm_conn *c = q->pool->conns;

    while (c != NULL && c->query != q)
        c = c->next;
    return c;
}

static bool resolve_format(const struct sockaddr *address, socklen_t size, char out[INET6_ADDRSTRLEN])
{
    return getnameinfo(address, size, out, INET6_ADDRSTRLEN, NULL, 0, NI_NUMERICHOST) == 0;
}

bool rm_name_has_moved(int fd, const struct addrinfo *found)
{
    struct sockaddr_storage peer = {0};
    socklen_t size = sizeof peer;
    char connected[INET6_ADDRSTRLEN], listed[INET6_ADDRSTRLEN];

    if (found == NULL || getpeername(fd, (struct sockaddr *)&peer, &size) != 0 || peer.ss_family == AF_UNIX ||
        !resolve_format((struct sockaddr *)&peer, size, connected))
        return false;
    for (; found != NULL; found = found->ai_next) {
        if (resolve_format(found->ai_addr, found->ai_addrlen, listed) && strcmp(listed, connected) == 0)
            return false;
    }
    return true;
}

static void resolve_answer(const struct rm_name_query *q, const struct addrinfo *found)
{
    struct rm_addresses a = {.host = q->pool->host};
    char why[256];

    snprintf(why, sizeof why, "its host name \"%.200s\" cannot be resolved", a.host);
    for (const struct addrinfo *f = found; f != NULL && a.n < RM_ADDRESS_LIMIT; f = f->ai_next) {
        if (resolve_format(f->ai_addr, f->ai_addrlen, a.numeric[a.n]))
            a.n++;
    }
    for (struct rm_conn *c = q->pool->conns; c != NULL; c = c->next) {
        if (c->state != RM_CONN_OPENING && rm_name_has_moved(c->fd, found))
            rm_conn_retire(c);
    }
    /* A callback may close connections, so each search starts at the head of the list. */
    for (struct rm_conn *c; (c = resolve_first_waiter(q)) != NULL;) {
        c->query = NULL;
        if (a.n == 0)
            rm_conn_lost(c, why);
        else
            q->pool->resolved(c, &a);
    }
}

static void resolve_ended(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct rm_name_query *q = (struct rm_name_query *)request;

    q->pool->open_handles--;
    q->pool->query = NULL;
    resolve_answer(q, status == 0 ? found : NULL);
    uv_freeaddrinfo(found);
    free(q);
}

static struct rm_name_query *resolve_start(struct rm_pool *p)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct rm_name_query *q = calloc(1, sizeof *q);

    if (q == NULL)
        return NULL;
    q->pool = p;
    if (uv_getaddrinfo(p->options.loop, &q->request, resolve_ended, p->host, NULL, &hints) != 0) {
        free(q);
        return NULL;
    }
    p->open_handles++;
    return q;
}

bool rm_resolve(struct rm_conn *c, const char *host, rm_resolve_cb done)
{
    if (host == NULL || rm_name_is_numeric(host) || strlen(host) >= sizeof c->pool->host)
        return false;
    strcpy(c->pool->host, host);
    c->pool->resolved = done;
    rm_resolve_again(c->pool);
    c->query = c->pool->query;
    return c->query != NULL;
}

void rm_resolve_again(struct rm_pool *p)
{
    if (p->query == NULL && p->host[0] != '\0')
        p->query = resolve_start(p);
}
