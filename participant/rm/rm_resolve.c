/* rm_resolve: looks up a server's host name in the loop's threads, because the client libraries would block;
 * see rm_pool.h. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "participant/rm/rm_pool.h"

struct rm_name_query {
    uv_getaddrinfo_t request; /* must be first, because it is cast to this struct */
    struct rm_pool *pool;
    struct rm_conn *conn; /* NULL: closed meanwhile */
    rm_resolve_cb done;
    char host[];
};

static bool resolve_is_numeric(const char *host)
{
    struct in6_addr any;

    return inet_pton(AF_INET, host, &any) == 1 || inet_pton(AF_INET6, host, &any) == 1;
}

static void resolve_answer(const struct rm_name_query *q, const struct addrinfo *found)
{
    struct rm_addresses a = {.host = q->host};

    for (; found != NULL && a.n < RM_ADDRESS_LIMIT; found = found->ai_next) {
        if (getnameinfo(found->ai_addr, found->ai_addrlen, a.numeric[a.n], sizeof *a.numeric, NULL, 0,
                        NI_NUMERICHOST) == 0)
            a.n++;
    }
    q->conn->query = NULL;
    if (a.n == 0)
        rm_conn_lost(q->conn, "its host name cannot be resolved");
    else
        q->done(q->conn, &a);
}

static void resolve_ended(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct rm_name_query *q = (struct rm_name_query *)request;

    q->pool->open_handles--;
    if (q->conn != NULL)
        resolve_answer(q, status == 0 ? found : NULL);
    uv_freeaddrinfo(found);
    free(q);
}

bool rm_resolve(struct rm_conn *c, const char *host, rm_resolve_cb done)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct rm_name_query *q =
        host == NULL || resolve_is_numeric(host) ? NULL : calloc(1, sizeof *q + strlen(host) + 1);

    if (q == NULL)
        return false;
    q->pool = c->pool;
    q->conn = c;
    q->done = done;
    strcpy(q->host, host);
    if (uv_getaddrinfo(c->pool->options.loop, &q->request, resolve_ended, host, NULL, &hints) != 0) {
        free(q);
        return false;
    }
    c->pool->open_handles++;
    c->query = q;
    return true;
}

void rm_resolve_cancel(struct rm_conn *c)
{
    if (c->query != NULL)
        c->query->conn = NULL;
}
