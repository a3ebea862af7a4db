/* machines: the machines of a group, and which of them this is. */
#ifndef ASSENT_TXADMIN_GROUP_MACHINES_H
#define ASSENT_TXADMIN_GROUP_MACHINES_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/net/keys.h"

enum {
    MACHINE_LIMIT = 5,
    MACHINE_ADDRESS_SIZE = ADDRESS_LIMIT + 1,
    MACHINE_HOST_LIMIT = ADDRESS_LIMIT - sizeof "tcp://[]:65535",
    MACHINE_LIST_SIZE = MACHINE_LIMIT * MACHINE_ADDRESS_SIZE,
    /* The lowest node_id that --replace chooses. Operators tend to choose lower ones, such as 2001. Each id
     * equals its machine's number modulo the stride, because the leader indexes tables by that remainder. */
    MACHINE_FIRST_DRAWN = 32768,
    MACHINE_STRIDE = 16,
    MACHINE_CLIENT_PORT = 7401,
    MACHINE_PEER_PORT = 7402,
    MACHINE_AGENT_PORT = 7501,
};

struct machine {
    char host[MACHINE_HOST_LIMIT + 1];  /* safe as a file's name, and in a shell */
    char address[MACHINE_ADDRESS_SIZE]; /* its coordinator's, for clients */
    unsigned number;                    /* its first node_id, which ends its keys' names; 0: none yet */
    char app_key[KEY_TEXT_SIZE];        /* its public key of the name "app"; "": unknown */
    bool needs_ipv6;
};

struct machines {
    struct machine all[MACHINE_LIMIT];
    size_t n;
    struct machine *self; /* points into `all` */
};

/* Reads the value of --group, and looks each host up. */
int machines_parse(struct machines *m, const char *list, struct tx_error *e);
/* The same from the result of machines_to_json(), which the caller frees. A list that `may_be_old` can have
 * any length, and hosts that no longer exist. */
int machines_from_json(struct machines *m, const cJSON *list, bool may_be_old, struct tx_error *e);
cJSON *machines_to_json(const struct machines *m);

/* Returns NULL if no machine has this number. */
const struct machine *machines_find(const struct machines *m, uint64_t number);
/* Whether the machine with this number could have this node_id. */
bool machines_may_run(unsigned number, uint64_t node_id);
/* These write an address at this machine, and the addresses of all coordinators with this machine's first. */
char *machines_format_address(const struct machine *one, unsigned port, char out[MACHINE_ADDRESS_SIZE]);
char *machines_format_list(const struct machines *m, char out[MACHINE_LIST_SIZE]);
/* Returns 0 unless the address is one of TCP. */
unsigned machines_port_of(const char *address);
/* Looks the host up, and returns whether it is this machine. */
bool machines_is_own(struct machine *one);
/* Writes the host of HOST:PORT or tcp://HOST:PORT, without brackets. */
char *machines_host_of(const char *address, char out[MACHINE_HOST_LIMIT + 1]);
/* Whether the address has an IP address as its host, which this machine lacks. */
bool machines_is_foreign_ip(const char *address);
/* Whether this host means the caller's own machine, wherever it is used. Looks no name up. It also
 * accepts spellings such as 0.0.0.0 and db.localhost, so use it to refuse a host, and never to trust one. */
bool machines_is_loopback(const char *host);

#endif
