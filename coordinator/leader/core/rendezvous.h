/* rendezvous: weighted rendezvous hashing of a transaction's id and an agent's name (Schindelhauer and
 * Schomaker, "Weighted Distributed Hash Tables", the logarithmic method).
 *
 * Each agent draws a number u between 0 and 1 from the hash, and the lowest -log(u) / weight wins. So agents
 * win in proportion to their weights, and one that comes or goes changes nothing among the others. It uses only
 * integers, so all machines agree. */
#ifndef ASSENT_LEADER_CORE_RENDEZVOUS_H
#define ASSENT_LEADER_CORE_RENDEZVOUS_H

#include "coordinator/leader/core/interface.h"

struct contender {
    const char *name;
    unsigned weight; /* 0 counts as 1 */
};

/* Returns whether `a` wins against `b`. */
bool rendezvous_prefers(const struct txid *id, const struct contender *a, const struct contender *b);

#endif
