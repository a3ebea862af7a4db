/* slow: a way to a server that passes so many bytes a second, as a distant line does. A thread of the test's
 * own. */
#ifndef ASSENT_TESTS_SLOW_H
#define ASSENT_TESTS_SLOW_H

struct slow;

/* To this port of 127.0.0.1. Ends the program where it cannot be. */
struct slow *slow_new(unsigned port, unsigned bytes_per_second);
/* Ends its connections. */
void slow_free(struct slow *s);
/* Where it listens. */
const char *slow_address(const struct slow *s);
/* Connections so far. */
unsigned slow_connections(struct slow *s);

#endif
