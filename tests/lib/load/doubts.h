/* doubts: creates thousands of in-doubt branches for the recovery tests and benchmark. It speaks the protocol
 * itself, because an application would be too slow.
 *
 * The result looks as if applications had died after PREPARE: some transactions have a decision in the ledger,
 * and the sessions of the others expire. */
#ifndef ASSENT_DOUBTS_H
#define ASSENT_DOUBTS_H

#include "tests/lib/world/world.h"

enum { DOUBTS_SESSION_MS = 3000 /* a session expires this long after its last message */ };

struct doubts {
    unsigned commits; /* transactions with a logged COMMIT decision */
    unsigned aborts;  /* transactions that nobody asked to commit */
};

/* Prepares one branch of each transaction on this server, as role app. The resource has the server's name. Its
 * agents must be stopped, or they would start finishing the branches. Recreates the table `doubts`; each branch
 * inserts 1 if its transaction is decided, otherwise 0. Returns when the sessions have expired. */
void doubts_make(struct world *w, struct world_server *s, const struct doubts *d);
/* Prepares `n` branches that belong to no coordinator. Each gid is `prefix` plus a number, counted from 1. */
void doubts_prepare(struct world *w, struct world_server *s, const char *prefix, unsigned n);
/* Returns true if the table holds the rows of all decided transactions, and no others. */
bool doubts_are_resolved(struct world_server *s, const struct doubts *d);

#endif
