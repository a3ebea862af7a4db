/* address: parses addresses, and resolves their host names on a separate thread. */
#include "libtx/shared/net/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/shared/util/thread.h"

/* Addresses */

socklen_t socket_address_size(const union socket_address *a)
{
    return a->any.sa_family == AF_INET    ? sizeof a->in
           : a->any.sa_family == AF_INET6 ? sizeof a->in6
                                          : sizeof a->un;
}

bool socket_address_is_loopback(const union socket_address *a)
{
    if (a->any.sa_family == AF_INET)
        return ntohl(a->in.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    return a->any.sa_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&a->in6.sin6_addr);
}

/* Copies n bytes as a string. Returns false if they do not fit, or if there are none. */
static bool copy_substring(char *out, size_t size, const char *text, size_t n)
{
    if (n == 0 || n >= size)
        return false;
    memcpy(out, text, n);
    out[n] = '\0';
    return true;
}

static bool parse_port(const char *text, uint16_t *port)
{
    unsigned long value = strtoul(text, NULL, 10);

    if (*text == '\0' || strspn(text, "0123456789") != strlen(text) || value < 1 || value > 65535)
        return false;
    *port = (uint16_t)value;
    return true;
}

/* Parses a numeric address. An IPv6 address may be in brackets. */
static bool parse_numeric_host(union socket_address *out, const char *host)
{
    char inner[INET6_ADDRSTRLEN];
    size_t n = strlen(host);

    *out = (union socket_address){.any.sa_family = AF_INET};
    if (inet_pton(AF_INET, host, &out->in.sin_addr) == 1)
        return true;
    out->any.sa_family = AF_INET6;
    if (host[0] == '[' && host[n - 1] == ']')
        return copy_substring(inner, sizeof inner, host + 1, n - 2) &&
               inet_pton(AF_INET6, inner, &out->in6.sin6_addr) == 1;
    return inet_pton(AF_INET6, host, &out->in6.sin6_addr) == 1;
}

bool address_host_is_loopback(const char *host)
{
    union socket_address a;

    return strcmp(host, "localhost") == 0 || (parse_numeric_host(&a, host) && socket_address_is_loopback(&a));
}

static bool is_host_name(const char *host)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._";

    return host[strspn(host, letters)] == '\0';
}

static void set_port(union socket_address *a, uint16_t port)
{
    if (a->any.sa_family == AF_INET)
        a->in.sin_port = htons(port);
    else
        a->in6.sin6_port = htons(port);
}

/* localhost always means this machine, whatever a name server says (RFC 6761). */
static void set_localhost(struct endpoint *p)
{
    p->found[0] = (union socket_address){.in = {.sin_family = AF_INET}};
    p->found[0].in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    p->found[1] = (union socket_address){.in6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT}};
    p->n = 2;
}

static bool parse_tcp(struct endpoint *out, const char *text)
{
    const char *end = strchr(text, ';'), *colon = strrchr(text, ':');

    if (end != NULL && !copy_substring(out->interface, sizeof out->interface, text, (size_t)(end - text)))
        return false;
    text = end != NULL ? end + 1 : text;
    if (colon == NULL || colon < text || !parse_port(colon + 1, &out->port) ||
        !copy_substring(out->host, sizeof out->host, text, (size_t)(colon - text)))
        return false;
    out->is_localhost = strcmp(out->host, "localhost") == 0;
    if (out->is_localhost)
        set_localhost(out);
    else if (parse_numeric_host(&out->found[0], out->host))
        out->n = 1;
    else
        return is_host_name(out->host);
    for (size_t i = 0; i < out->n; i++)
        set_port(&out->found[i], out->port);
    out->host[0] = '\0';
    return true;
}

static bool parse_ipc(struct endpoint *out, const char *path)
{
    struct sockaddr_un *un = &out->found[0].un;

    un->sun_family = AF_UNIX;
    out->n = 1;
    return copy_substring(un->sun_path, sizeof un->sun_path, path, strlen(path));
}

bool endpoint_parse(struct endpoint *out, const char *address)
{
    *out = (struct endpoint){.n = 0};
    if (strncmp(address, "tcp://", 6) == 0)
        return parse_tcp(out, address + 6);
    return strncmp(address, "ipc://", 6) == 0 && parse_ipc(out, address + 6);
}

const char *endpoint_get_host(const struct endpoint *p, char digits[INET6_ADDRSTRLEN])
{
    const union socket_address *a = &p->found[0];

    if (p->is_localhost)
        return "localhost";
    if (p->host[0] != '\0' || a->any.sa_family == AF_UNIX)
        return p->host;
    if (a->any.sa_family == AF_INET)
        return inet_ntop(AF_INET, &a->in.sin_addr, digits, INET6_ADDRSTRLEN);
    return inet_ntop(AF_INET6, &a->in6.sin6_addr, digits, INET6_ADDRSTRLEN);
}

/* Resolving host names */

struct look_up {
    struct endpoint endpoint;
    int fd;
};

bool endpoint_has_address(const struct endpoint *p, const union socket_address *a)
{
    for (size_t i = 0; i < p->n; i++) {
        if (memcmp(&p->found[i], a, socket_address_size(a)) == 0)
            return true;
    }
    return false;
}

/* Adds the addresses of one family. Skips duplicates, because a listener cannot bind an address twice. */
static void add_family(struct endpoint *p, const struct addrinfo *list, int family)
{
    for (const struct addrinfo *a = list; a != NULL && p->n < ENDPOINT_LIMIT; a = a->ai_next) {
        if (a->ai_family != family || a->ai_addrlen > sizeof p->found[0])
            continue;
        memcpy(&p->found[p->n], a->ai_addr, a->ai_addrlen);
        set_port(&p->found[p->n], p->port);
        if (!endpoint_has_address(p, &p->found[p->n]))
            p->n++;
    }
}

/* The resolver thread. Sends the addresses, or one byte if there are none. Closing the socket would not be
 * enough: a forked child may hold the descriptor too, and then the other end would see nothing. */
static void *look_up_run(void *arg)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct look_up *l = arg;
    struct endpoint *p = &l->endpoint;
    struct addrinfo *list;

    if (getaddrinfo(p->host, NULL, &hints, &list) == 0) {
        add_family(p, list, AF_INET);
        add_family(p, list, AF_INET6);
        freeaddrinfo(list);
    }
    (void)send(l->fd, p->found, p->n > 0 ? p->n * sizeof p->found[0] : 1, MSG_NOSIGNAL);
    close(l->fd);
    free(l);
    return NULL;
}

static bool look_up_start(const struct endpoint *p, int fd)
{
    struct look_up *l = malloc(sizeof *l);
    pthread_t thread;

    if (l == NULL)
        return false;
    *l = (struct look_up){*p, fd};
    l->endpoint.n = 0;
    if (thread_start(&thread, look_up_run, l) != 0) {
        free(l);
        return false;
    }
    pthread_detach(thread);
    return true;
}

int endpoint_look_up(const struct endpoint *p)
{
    int fds[2];

    standard_fds_reserve();
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) != 0)
        return -1;
    if (look_up_start(p, fds[1]))
        return fds[0];
    close(fds[0]);
    close(fds[1]);
    return -1;
}

bool endpoint_take(struct endpoint *p, int fd)
{
    ssize_t n = recv(fd, p->found, sizeof p->found, MSG_DONTWAIT);

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    p->n = n > 0 ? (size_t)n / sizeof p->found[0] : 0;
    return true;
}

/* Interfaces */

static bool find_interface(const char *name, sa_family_t family, union socket_address *out)
{
    struct ifaddrs *list;
    bool found = false;

    if (getifaddrs(&list) != 0)
        return false;
    for (const struct ifaddrs *i = list; i != NULL && !found; i = i->ifa_next) {
        found = i->ifa_addr != NULL && i->ifa_addr->sa_family == family && strcmp(i->ifa_name, name) == 0;
        if (found)
            memcpy(out, i->ifa_addr, family == AF_INET ? sizeof out->in : sizeof out->in6);
    }
    freeifaddrs(list);
    return found;
}

bool endpoint_bind(const struct endpoint *p, int socket, sa_family_t family)
{
    union socket_address local;

    if (p->interface[0] == '\0' || strcmp(p->interface, "*") == 0)
        return true;
    if (!find_interface(p->interface, family, &local) && !parse_numeric_host(&local, p->interface))
        return false;
    return bind(socket, &local.any, socket_address_size(&local)) == 0;
}

/* The advertised address */

const char *address_advertised(const struct address *a)
{
    return a->listen == NULL || a->advertise == NULL ? a->listen : a->advertise;
}

/* Detects wildcard addresses. A process can listen on them, but others cannot connect to them. */
static bool address_is_wildcard(const char *address)
{
    struct endpoint p;

    if (strstr(address, "//*:") != NULL)
        return true;
    if (!endpoint_parse(&p, address) || p.n == 0)
        return false;
    return p.found[0].any.sa_family == AF_INET6
               ? IN6_IS_ADDR_UNSPECIFIED(&p.found[0].in6.sin6_addr)
               : p.found[0].any.sa_family == AF_INET && p.found[0].in.sin_addr.s_addr == htonl(INADDR_ANY);
}

int address_check(const struct address *a, struct tx_error *e)
{
    const char *advertised = address_advertised(a);

    if (a->listen != NULL && *a->listen == '\0')
        return err_set(e, TX_EINVAL, "%s: is empty; write tcp://host:port or ipc:///path", a->listen_key);
    if (advertised == NULL ||
        (*advertised != '\0' && strlen(advertised) <= ADDRESS_LIMIT && !address_is_wildcard(advertised)))
        return TX_OK;
    return err_set(e, TX_EINVAL, "%s: others cannot reach \"%s\"; write tcp://host:port as they see it%s%s",
                   a->advertise != NULL ? a->advertise_key : a->listen_key, advertised,
                   a->advertise != NULL ? "" : ", into ", a->advertise != NULL ? "" : a->advertise_key);
}
