/* slow: a TCP proxy with limited bandwidth, like a link to a distant server. It runs on a thread of the
 * test. */
#ifndef ASSENT_TESTS_SLOW_H
#define ASSENT_TESTS_SLOW_H

struct slow;

/* Starts a proxy for this port of 127.0.0.1, or ends the program if it cannot. */
struct slow *slow_new(unsigned port, unsigned bytes_per_second);
/* Stops the proxy and closes its connections. */
void slow_free(struct slow *s);
/* Returns the address that the proxy listens on. */
const char *slow_address(const struct slow *s);
/* Counts the connections accepted so far. */
unsigned slow_connections(struct slow *s);

#endif
