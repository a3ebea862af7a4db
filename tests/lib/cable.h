/* cable: a TCP proxy in front of a database server. It breaks the connections just before chosen bytes would
 * arrive. It runs on a thread in the test's process. */
#ifndef ASSENT_CABLE_H
#define ASSENT_CABLE_H

#include <stdbool.h>
#include <stddef.h>

struct cable;

/* Starts a proxy for the server at this port of 127.0.0.1. */
struct cable *cable_new(unsigned port);
void cable_free(struct cable *c);
/* Returns the port of 127.0.0.1 that clients should use instead of the server's. */
unsigned cable_port(const struct cable *c);

/* Closes all connections when these bytes appear in either direction. The bytes are not delivered. New
 * connections then fail until cable_mend(). */
void cable_break_at(struct cable *c, const void *bytes, size_t n);
bool cable_is_broken(struct cable *c);
void cable_mend(struct cable *c);

#endif
