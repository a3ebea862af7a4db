/* address: see address.h. */
#include "libtx/shared/net/address.h"

#include <stdbool.h>
#include <string.h>

#include "libtx/shared/net/endpoint.h"
#include "libtx/shared/protocol/protocol.h"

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
