/* host_name: looks up a pool's host name, and notices when the name has moved; see pool.h. All
 * connections of a pool share one look-up, so a name that hangs holds only one thread. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "participant/rm/login.h"
#include "participant/rm/lookup.h"
#include "participant/rm/pool.h"

bool rm_name_is_numeric(const char *host)
{
    struct in6_addr any;

    return inet_pton(AF_INET, host, &any) == 1 || inet_pton(AF_INET6, host, &any) == 1;
}

static struct rm_conn *resolve_first_waiter(const struct rm_pool *p)
{
    struct rm_conn *c = p->conns;

    while (c != NULL && !c->awaits_name)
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

static void resolve_start(struct rm_pool *p, const char *host, rm_lookup_cb done)
{
    if (p->is_resolving)
        return;
    p->is_resolving = true;
    p->open_handles++;
    rm_lookup_start(p->options.loop, host, done, p);
}

static void resolve_end(struct rm_pool *p)
{
    p->is_resolving = false;
    p->open_handles--;
}

static void resolve_answered(void *pool, const struct rm_lookup_result *result)
{
    const struct addrinfo *found = result->found;
    struct rm_pool *p = pool;
    struct rm_addresses a = {.host = p->host};
    char why[256];

    resolve_end(p);
    if (!result->was_asked && rm_login_will_free_thread(p))
        return;
    snprintf(why, sizeof why, "its host name \"%.200s\" cannot be resolved", a.host);
    for (const struct addrinfo *f = found; f != NULL && a.n < RM_ADDRESS_LIMIT; f = f->ai_next) {
        if (resolve_format(f->ai_addr, f->ai_addrlen, a.numeric[a.n]))
            a.n++;
    }
    for (struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        if (c->state != RM_CONN_OPENING && rm_name_has_moved(c->fd, found))
            rm_conn_retire(c);
    }
    /* A callback may close connections, so each search starts at the head of the list. */
    for (struct rm_conn *c; (c = resolve_first_waiter(p)) != NULL;) {
        c->awaits_name = false;
        if (a.n == 0)
            rm_conn_lost(c, result->was_asked ? why : result->error);
        else
            p->resolved(c, &a);
    }
}

bool rm_resolve(struct rm_conn *c, const char *host, rm_resolve_cb done)
{
    if (host == NULL || rm_name_is_numeric(host) || strlen(host) >= sizeof c->pool->host)
        return false;
    if (c->pool->host[0] == '\0') /* write it only once, because the logins' threads read it */
        strcpy(c->pool->host, host);
    c->pool->resolved = done;
    rm_resolve_again(c->pool);
    c->awaits_name = true;
    return true;
}

void rm_resolve_again(struct rm_pool *p)
{
    if (p->host[0] != '\0')
        resolve_start(p, p->host, resolve_answered);
}

static void resolve_counted(void *pool, const struct rm_lookup_result *result)
{
    struct rm_pool *p = pool;

    resolve_end(p);
    if (result->found != NULL)
        p->name_has_several = result->found->ai_next != NULL;
}

bool rm_name_has_several(struct rm_pool *p, const char *host)
{
    resolve_start(p, host, resolve_counted);
    return p->name_has_several;
}
