/* cable: a TCP connection's way to a database server, which breaks in the middle of a conversation: just before
 * certain bytes would have arrived.
 *
 * A thread of its own in the test's process. Used by tests/e2e.
 */
#ifndef ASSENT_CABLE_H
#define ASSENT_CABLE_H

#include <stdbool.h>
#include <stddef.h>

struct cable;

/* To this port of 127.0.0.1. */
struct cable *cable_new(unsigned port);
void cable_free(struct cable *c);
/* Connect there instead, at 127.0.0.1. */
unsigned cable_port(const struct cable *c);

/* Breaks when these bytes are on their way, to the server or from it: neither they nor anything later arrives,
 * and all connections are at their end. From then on nobody gets through until cable_mend(). */
void cable_break_at(struct cable *c, const void *bytes, size_t n);
bool cable_is_broken(struct cable *c);
void cable_mend(struct cable *c);

#endif
