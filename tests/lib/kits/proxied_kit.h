/* proxied_kit: three coordinators, two banks and their agents, for the tests of attacks. A man in the middle
 * (message_proxy.h) sits in front of each agent, and of each node's client address and peer address. */
#ifndef ASSENT_TESTS_PROXIED_KIT_H
#define ASSENT_TESTS_PROXIED_KIT_H

#include "tests/lib/kits/kit.h"
#include "tests/lib/proxies/message_proxy.h"

enum {
    PROXIED_NODES = 3,
    /* Index of the first agent's proxy. Each node has two proxies before it: one for clients and agents, then
     * one for peers. */
    PROXIED_FIRST_AGENT = 2 * PROXIED_NODES,
    PROXIED_ADDRESSES = PROXIED_FIRST_AGENT + 2,
};

struct proxied_kit {
    struct kit kit;
    struct message_proxy *proxies[PROXIED_ADDRESSES];
};

void proxied_open(struct proxied_kit *m, const char *name, bool insecure);
void proxied_close(struct proxied_kit *m);
/* Resets all proxies to pass messages unchanged, then calls kit_settle(). Call it before each test. */
void proxied_settle(struct proxied_kit *m);
struct world_process *proxied_daemon(struct proxied_kit *m, int proxy);
/* Gives every proxy these faults. */
void proxied_set_faults(struct proxied_kit *m, const struct message_faults *faults);
/* Returns the sum of message_proxy_disturbed() over all proxies. */
size_t proxied_disturbed(struct proxied_kit *m);

#endif
