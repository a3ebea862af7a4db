/* address: decides which address a process advertises, and turns an address into socket addresses. */
#ifndef ASSENT_NET_ADDRESS_H
#define ASSENT_NET_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "libtx/shared/util/err.h"

/* A listen setting and its advertise setting. The `_key` fields are the settings' names, for errors. */
struct address {
    const char *listen_key, *listen;       /* `listen` is NULL if the process does not listen */
    const char *advertise_key, *advertise; /* NULL: the same as `listen` */
};

/* Returns the address that others must use; NULL: none. */
const char *address_advertised(const struct address *a);
/* Returns TX_EINVAL if others could not connect to the advertised address, as with *:7401. */
int address_check(const struct address *a, struct tx_error *e);

/* Endpoints. A separate thread looks up a name. Nobody ever waits for this thread; an answer that comes too
 * late is dropped. */

enum { ENDPOINT_LIMIT = 8 /* maximum number of socket addresses per host name */ };

/* The first words of every message that explains why a server's name has no address. */
#define UNRESOLVED "its host name"

union socket_address {
    struct sockaddr any;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
    struct sockaddr_un un;
};

socklen_t socket_address_size(const union socket_address *a);
/* Returns whether the address is in 127.0.0.0/8, or is ::1. */
bool socket_address_is_loopback(const union socket_address *a);
/* Returns whether the host is `localhost` or a numeric loopback address. Any other name depends on a name
 * server, so it is not certain to stay on this machine. */
bool address_host_is_loopback(const char *host);

struct endpoint {
    char host[256];     /* the host name to resolve; "" if parsing has already filled in `found` */
    char interface[64]; /* name or address of the local interface to connect from; "": any */
    uint16_t port;
    bool is_localhost; /* the host is this name, which needs no look-up */
    size_t n;
    union socket_address found[ENDPOINT_LIMIT];
};

/* Parses "tcp://[interface;]host:port" or "ipc:///path". Returns false if it is neither. */
bool endpoint_parse(struct endpoint *out, const char *address);
/* Returns the host as the address has it, which an authority's certificate must name; "" for a Unix socket. */
const char *endpoint_get_host(const struct endpoint *p, char digits[INET6_ADDRSTRLEN]);

/* Begins to look up the name. Returns a descriptor that becomes readable when this is done; -1: out of memory
 * or descriptors. The caller may close it at any time. */
int endpoint_look_up(const struct endpoint *p);
/* Reads the result of endpoint_look_up() from `fd` into `found`, IPv4 addresses first. Returns false if the
 * lookup is still running. */
bool endpoint_take(struct endpoint *p, int fd);
bool endpoint_has_address(const struct endpoint *p, const union socket_address *a);

/* Binds the socket to the endpoint's interface, if it has one. Returns false if there is no such interface. */
bool endpoint_bind(const struct endpoint *p, int socket, sa_family_t family);

#endif
