/* versions: the programs of the released version and of this one, side by side in one kit.
 *
 * $ASSENT_RELEASED is the build tree of the released version, with crash points and with tests/e2e/test_commit,
 * whose client program is an application that was linked with the released libtx. This version's is where
 * world_program() finds it.
 */
#ifndef ASSENT_VERSIONS_H
#define ASSENT_VERSIONS_H

#include "tests/lib/kit.h"

enum version {
    RELEASED,
    CURRENT,
};

/* As kit_open(); all of it, the set-up of the databases too, is of the released version. */
void versions_open(struct kit *k, const char *name, const struct kit_options *options);
/* What the world starts from here on is of this version: txadmin, clients, and daemons that are made anew. */
void versions_use(struct kit *k, enum version v);
/* A daemon that does not run is of this version from its next start on, with the same settings and data. */
void versions_set(struct kit *k, struct world_process *daemon, enum version v);
/* The same at once: where the daemon runs it is stopped first. Returns when it is ready. */
void versions_change(struct kit *k, struct world_process *daemon, enum version v);
/* Coordinators and agents, one after the other. */
void versions_change_all(struct kit *k, enum version v);
/* "released" or "current" */
const char *versions_name(enum version v);

#endif
