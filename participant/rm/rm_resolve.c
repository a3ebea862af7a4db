/* rm_resolve: looks up a server's host name in the loop's threads, because the client libraries would block;
 * see rm_pool.h. All connections of a pool share one look-up, so a name that hangs holds only one thread. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "participant/rm/rm_pool.h"

struct rm_name_query {
    uv_getaddrinfo_t request; /* must be first, because it is cast to this struct */
    struct rm_pool *pool;
    rm_resolve_cb done;
    char host[];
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

static void resolve_answer(const struct rm_name_query *q, const struct addrinfo *found)
{
    struct rm_addresses a = {.host = q->host};

    for (; found != NULL && a.n < RM_ADDRESS_LIMIT; found = found->ai_next) {
        if (getnameinfo(found->ai_addr, found->ai_addrlen, a.numeric[a.n], sizeof *a.numeric, NULL, 0,
                        NI_NUMERICHOST) == 0)
            a.n++;
    }
    /* A callback may close connections, so each search starts at the head of the list. */
    for (struct rm_conn *c; (c = resolve_first_waiter(q)) != NULL;) {
        c->query = NULL;
        if (a.n == 0)
            rm_conn_lost(c, "its host name cannot be resolved");
        else
            q->done(c, &a);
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

static struct rm_name_query *resolve_start(struct rm_pool *p, const char *host, rm_resolve_cb done)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct rm_name_query *q = calloc(1, sizeof *q + strlen(host) + 1);

    if (q == NULL)
        return NULL;
    q->pool = p;
    q->done = done;
    strcpy(q->host, host);
    if (uv_getaddrinfo(p->options.loop, &q->request, resolve_ended, host, NULL, &hints) != 0) {
        free(q);
        return NULL;
    }
    p->open_handles++;
    return q;
}

bool rm_resolve(struct rm_conn *c, const char *host, rm_resolve_cb done)
{
    if (host == NULL || resolve_is_numeric(host))
        return false;
    if (c->pool->query == NULL)
        c->pool->query = resolve_start(c->pool, host, done);
    c->query = c->pool->query;
    return c->query != NULL;
}
