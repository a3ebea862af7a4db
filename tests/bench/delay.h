/* delay: a TCP proxy on the loopback address that delays all bytes by a fixed time, like a long cable. It runs
 * in its own thread. */
#ifndef ASSENT_DELAY_H
#define ASSENT_DELAY_H

#include <stdatomic.h>

struct delay;

/* Forwards connections from `port` to `target_port`. The caller may change *one_way_ms at any time, and must
 * keep it until delay_free(). NULL: cannot listen, or out of memory. */
struct delay *delay_new(unsigned port, unsigned target_port, const atomic_uint *one_way_ms);
/* Closes all connections. */
void delay_free(struct delay *d);

#endif
