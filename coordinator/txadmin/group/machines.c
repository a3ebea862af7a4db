/* machines: parses the list of machines, and compares their addresses with this machine's. */
#include "coordinator/txadmin/group/machines.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <fnmatch.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/output.h"
#include "libtx/shared/net/address.h"

#define SEPARATORS ", \t\r\n"

bool machines_is_loopback(const char *host)
{
    union socket_address a = {.any.sa_family = AF_INET};

    if (inet_aton(host, &a.in.sin_addr) != 0)
        return socket_address_is_loopback(&a) || a.in.sin_addr.s_addr == INADDR_ANY;
    a.any.sa_family = AF_INET6;
    if (inet_pton(AF_INET6, host, &a.in6.sin6_addr) == 1)
        return socket_address_is_loopback(&a) || IN6_IS_ADDR_UNSPECIFIED(&a.in6.sin6_addr);
    return fnmatch("?(*.|ip6-)localhost?(.localdomain)?(.)", host, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

/* Returns "" unless the address is one of IP. */
static const char *format_ip(const struct sockaddr *a, char out[NI_MAXHOST])
{
    if (a == NULL ||
        getnameinfo(a, a->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6), out,
                    NI_MAXHOST, NULL, 0, NI_NUMERICHOST) != 0)
        *out = '\0';
    return out;
}

/* Loopback counts too, because Debian maps a machine's own name to 127.0.1.1. */
static bool is_own_ip(const char *ip)
{
    bool is_own = machines_is_loopback(ip);
    char text[NI_MAXHOST];
    struct ifaddrs *all;

    if (getifaddrs(&all) != 0)
        return is_own;
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next)
        is_own = is_own || strcmp(format_ip(i->ifa_addr, text), ip) == 0;
    freeifaddrs(all);
    return is_own;
}

/* Sets m->self if the machine is this one. Writes one of its addresses to `ip`, and "" for this machine. */
static int look_up(struct machines *m, struct machine *one, char ip[NI_MAXHOST], struct tx_error *e)
{
    struct addrinfo *all;
    int rc = getaddrinfo(one->host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &all);

    if (rc != 0)
        return err_set(
            e, TX_EINVAL,
            "cannot look up %s: %s. Every machine must know the names of all, from DNS or /etc/hosts",
            one->host, gai_strerror(rc));
    one->needs_ipv6 = true;
    for (const struct addrinfo *a = all; a != NULL; a = a->ai_next) {
        one->needs_ipv6 = one->needs_ipv6 && a->ai_family == AF_INET6;
        if (is_own_ip(format_ip(a->ai_addr, ip)))
            m->self = one;
    }
    freeaddrinfo(all);
    if (m->self == one)
        *ip = '\0';
    return TX_OK;
}

bool machines_is_own(struct machine *one)
{
    struct machines found = {0};
    char ip[NI_MAXHOST];

    return look_up(&found, one, ip, NULL) == TX_OK && found.self != NULL;
}

static int refuse_count(struct tx_error *e)
{
    return err_set(e, TX_EINVAL,
                   "a group needs three or five machines, including this one, as in --group m1,m2,m3. "
                   "For other layouts, see \"Create a group by hand\" in operations/install.md in the manual");
}

static int look_up_all(struct machines *m, bool may_be_old, struct tx_error *e)
{
    char ips[MACHINE_LIMIT][NI_MAXHOST];

    if (!may_be_old && m->n != 3 && m->n != MACHINE_LIMIT)
        return refuse_count(e);
    for (size_t i = 0; i < m->n; i++) {
        if (look_up(m, &m->all[i], ips[i], e) != TX_OK && !may_be_old)
            return TX_EINVAL;
        for (size_t k = 0; !may_be_old && k < i; k++) {
            if (strcmp(ips[k], ips[i]) == 0 || strcasecmp(m->all[k].host, m->all[i].host) == 0)
                return err_set(e, TX_EINVAL, "%s and %s are the same machine. Name each machine once",
                               m->all[k].host, m->all[i].host);
        }
    }
    if (m->self == NULL)
        return err_set(e, TX_EINVAL,
                       "none of the group's machines is this one. In --group, name each by an address of "
                       "its own interfaces, or by a name that leads there");
    /* Go by the others too, because this machine's own name may have an address on IPv4's loopback. */
    for (size_t i = 0; i < m->n; i++)
        m->self->needs_ipv6 = m->self->needs_ipv6 || m->all[i].needs_ipv6;
    return TX_OK;
}

static bool is_host(const char *text)
{
    struct in6_addr six;

    for (const char *p = text; *p != '\0'; p++) {
        if (!isalnum((unsigned char)*p) && (p == text || strchr("._-", *p) == NULL))
            return inet_pton(AF_INET6, text, &six) == 1;
    }
    return *text != '\0';
}

static int add_machine(struct machines *m, const char *host, size_t length, struct tx_error *e)
{
    struct machine *one = m->all + m->n;

    if (m->n == MACHINE_LIMIT)
        return refuse_count(e);
    if (length > 2 && host[0] == '[' && host[length - 1] == ']') {
        host++;
        length -= 2;
    }
    if (length > MACHINE_HOST_LIMIT)
        return err_set(e, TX_EINVAL, "a machine's name must not be longer than %d bytes", MACHINE_HOST_LIMIT);
    memcpy(one->host, host, length);
    if (!is_host(one->host))
        return err_set(
            e, TX_EINVAL,
            "\"%s\" is no host name or IP address. Leave out scheme and port, as in --group m1,m2,m3",
            one->host);
    if (machines_is_loopback(one->host))
        return err_set(e, TX_EINVAL,
                       "other machines cannot reach %s. Give the name by which they know this one", one->host);
    machines_format_address(one, MACHINE_CLIENT_PORT, one->address);
    m->n++;
    return TX_OK;
}

int machines_parse(struct machines *m, const char *list, struct tx_error *e)
{
    *m = (struct machines){0};
    for (list += strspn(list, SEPARATORS); *list != '\0'; list += strspn(list, SEPARATORS)) {
        size_t length = strcspn(list, SEPARATORS);

        if (add_machine(m, list, length, e) != TX_OK)
            return TX_EINVAL;
        list += length;
    }
    return look_up_all(m, false, e);
}

int machines_from_json(struct machines *m, const cJSON *list, bool may_be_old, struct tx_error *e)
{
    const cJSON *item;

    *m = (struct machines){0};
    cJSON_ArrayForEach(item, list)
    {
        struct machine *one = m->all + m->n;

        if (add_machine(m, json_text(item, "host"), strlen(json_text(item, "host")), e) != TX_OK)
            return TX_EINVAL;
        one->number = (unsigned)number_of(item, "node");
        snprintf(one->address, sizeof one->address, "%s", json_text(item, "address"));
        snprintf(one->app_key, sizeof one->app_key, "%s", json_text(item, "app_key"));
    }
    return look_up_all(m, may_be_old, e);
}

cJSON *machines_to_json(const struct machines *m)
{
    cJSON *list = cJSON_CreateArray();

    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        cJSON *item = cJSON_CreateObject();

        cJSON_AddStringToObject(item, "host", one->host);
        json_add_number(item, "node", one->number);
        cJSON_AddStringToObject(item, "address", one->address);
        cJSON_AddStringToObject(item, "app_key", one->app_key);
        cJSON_AddItemToArray(list, item);
    }
    return list;
}

const struct machine *machines_find(const struct machines *m, uint64_t number)
{
    for (size_t i = 0; i < m->n; i++) {
        if (m->all[i].number == number)
            return &m->all[i];
    }
    return NULL;
}

bool machines_may_run(unsigned number, uint64_t node_id)
{
    return node_id == number ||
           (node_id >= MACHINE_FIRST_DRAWN && node_id % MACHINE_STRIDE == number % MACHINE_STRIDE);
}

char *machines_format_address(const struct machine *one, unsigned port, char out[MACHINE_ADDRESS_SIZE])
{
    char address[MACHINE_ADDRESS_SIZE];

    snprintf(address, sizeof address, strchr(one->host, ':') != NULL ? "tcp://[%s]:%hu" : "tcp://%s:%hu",
             one->host, (unsigned short)port);
    return strcpy(out, address);
}

char *machines_format_list(const struct machines *m, char out[MACHINE_LIST_SIZE])
{
    char *end = stpcpy(out, m->self->address);

    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        if (one != m->self)
            end = stpcpy(stpcpy(end, ","), one->address);
    }
    return out;
}

unsigned machines_port_of(const char *address)
{
    return strncmp(address, "tcp://", strlen("tcp://")) == 0
               ? (unsigned)strtoul(strrchr(address, ':') + 1, NULL, 10)
               : 0;
}

char *machines_host_of(const char *address, char out[MACHINE_HOST_LIMIT + 1])
{
    const char *scheme_end = strstr(address, "://"), *host = scheme_end != NULL ? scheme_end + 3 : address;
    bool has_brackets = *host == '[';

    host += has_brackets;
    snprintf(out, MACHINE_HOST_LIMIT + 1, "%.*s", (int)strcspn(host, has_brackets ? "]" : ":"), host);
    return out;
}

bool machines_is_foreign_ip(const char *address)
{
    char host[MACHINE_HOST_LIMIT + 1], ip[NI_MAXHOST];
    struct addrinfo *found;

    if (strcmp(machines_host_of(address, host), "*") == 0 ||
        getaddrinfo(host, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &found) != 0)
        return false;
    format_ip(found->ai_addr, ip);
    freeaddrinfo(found);
    return !is_own_ip(ip);
}
