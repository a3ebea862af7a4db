/* host_name: looks up a pool's host name, and notices when the name has moved; see pool.h. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/rm/pool.h"

/* A look-up runs in the loop's threads, because the client libraries would block. All connections of a pool
 * share one, so a name that hangs holds only one thread. */
struct rm_name_query {
    uv_getaddrinfo_t request; /* must be first, because it is cast to this struct */
    struct rm_pool *pool;
};

static bool resolve_is_numeric(const char *host)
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

/* Whether the connection leads to an address that the name no longer has. */
static bool resolve_has_moved(const struct rm_conn *c, const struct rm_addresses *a)
{
    struct sockaddr_storage peer = {0};
    socklen_t size = sizeof peer;
    char numeric[INET6_ADDRSTRLEN];
    unsigned i = 0;

    if (getpeername(c->fd, (struct sockaddr *)&peer, &size) != 0 || peer.ss_family == AF_UNIX ||
        getnameinfo((struct sockaddr *)&peer, size, numeric, sizeof numeric, NULL, 0, NI_NUMERICHOST) != 0)
        return false;
    while (i < a->n && strcmp(a->numeric[i], numeric) != 0)
        i++;
    return i == a->n;
}

static void resolve_answer(const struct rm_name_query *q, const struct addrinfo *found)
{
    struct rm_addresses a = {.host = q->pool->host};
    char why[256];

    snprintf(why, sizeof why, "its host name \"%.200s\" cannot be resolved", a.host);
    for (; found != NULL && a.n < RM_ADDRESS_LIMIT; found = found->ai_next) {
        if (getnameinfo(found->ai_addr, found->ai_addrlen, a.numeric[a.n], sizeof *a.numeric, NULL, 0,
                        NI_NUMERICHOST) == 0)
            a.n++;
    }
    for (struct rm_conn *c = q->pool->conns; c != NULL && a.n > 0; c = c->next) {
        if (c->state != RM_CONN_OPENING && resolve_has_moved(c, &a))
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
    if (host == NULL || resolve_is_numeric(host) || strlen(host) >= sizeof c->pool->host)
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
