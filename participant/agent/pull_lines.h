/* pull_lines: opens, replaces and closes the agent's connections, one for each coordinator that it knows. */
#ifndef ASSENT_PULL_LINES_H
#define ASSENT_PULL_LINES_H

#include "participant/agent/pull.h"

uint64_t pull_now(const struct pull *p);

/* Connects to the configured coordinators. Errors are those of pull_open(). */
int pull_dial(struct pull *p, struct tx_error *e);
/* Connects to an address learned from a coordinator, unless it is known already, the list is full, or
 * contact_init() refuses the address. */
void pull_learn_address(struct pull *p, const char *address);
/* Adopts the leader's list of coordinators and their keys. */
void pull_learn(struct pull *p, const struct wire_nodes *nodes);

/* Replaces the connection, so late answers on the old one are lost. If that fails, pull_sweep() retries. */
void line_redial(struct pull_line *l);
/* Reconnects to the coordinators that have been silent, or have named an unreachable leader, for too long. */
void pull_redial_silent(struct pull *p);
/* Frees the connections to coordinators that have left the group. Do not call it while handling a message. */
void pull_sweep(struct pull *p);

/* Closes the connections but keeps their memory, because the caller may be handling a message from one. */
void pull_hang_up(struct pull *p);
void pull_free_lines(struct pull *p);

#endif
