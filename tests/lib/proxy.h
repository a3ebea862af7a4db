/* proxy: an unreliable link to one coordinator. It delays, duplicates, drops and reorders its peers' messages.
 * With the option `disorder`, the world runs one as a client program in front of each node, and the peers know
 * only the proxy's address. It speaks nanomsg, so it always handles whole messages. */
#ifndef ASSENT_PROXY_H
#define ASSENT_PROXY_H

#include "tests/lib/world.h"

/* The proxy's main function. List it in the program's jobs as {"proxy", proxy_job}. */
int proxy_job(int argc, char **argv);
/* Starts a proxy from `listen` to `target`, a node's peer address. Returns when the proxy listens. */
void proxy_start(struct world *w, unsigned node, const char *listen, const char *target);

#endif
