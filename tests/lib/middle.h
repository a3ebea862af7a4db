/* middle: three coordinators, two banks and their agents, for the tests of attacks. A man in the middle
 * (relay.h) sits in front of each agent, and of each node's client address and peer address. */
#ifndef ASSENT_MIDDLE_H
#define ASSENT_MIDDLE_H

#include "tests/lib/kit.h"
#include "tests/lib/relay.h"

enum {
    MIDDLE_NODES = 3,
    /* Index of the first agent's relay. Each node has two relays before it: one for callers, then one for
     * peers. */
    MIDDLE_FIRST_AGENT = 2 * MIDDLE_NODES,
    MIDDLES = MIDDLE_FIRST_AGENT + 2,
};

struct middle {
    struct kit kit;
    struct relay *relays[MIDDLES];
};

void middle_open(struct middle *m, const char *name);
/* Tears everything down. `failed` is cmocka's result. Returns the program's exit code. */
int middle_close(struct middle *m, int failed);
/* Resets all relays to pass messages unchanged, then calls kit_settle(). Call it before each test. */
void middle_settle(struct middle *m);
struct world_process *middle_daemon(struct middle *m, int relay);
/* Gives every relay this plan. */
void middle_plan(struct middle *m, const struct relay_plan *plan);
/* Returns the sum of relay_disturbed() over all relays. */
size_t middle_disturbed(struct middle *m);

#endif
