/* versions: mixes programs of a released version and of the current one in one kit.
 *
 * Each test program runs once for each release. $ASSENT_RELEASE is the release's number, and $ASSENT_RELEASED
 * its build tree. That needs crash points, and tests/e2e/test_commit, which serves as an application linked
 * with the released libtx. world_program() finds the current version. */
#ifndef ASSENT_VERSIONS_H
#define ASSENT_VERSIONS_H

#include "tests/lib/kits/kit.h"

enum version {
    RELEASED,
    CURRENT,
};

/* Like kit_open(), but uses the released version for everything, including the databases' set-up. */
void versions_open(struct kit *k, const char *name, const struct kit_options *options);
/* Selects the version of txadmin, clients and newly created daemons from now on. */
void versions_use(struct kit *k, enum version v);
/* Selects the version for a stopped daemon's next start. Its settings and data stay the same. */
void versions_set(struct kit *k, struct world_process *daemon, enum version v);
/* Stops the daemon if it is running, and starts it in this version. Returns when it is ready. */
void versions_change(struct kit *k, struct world_process *daemon, enum version v);
/* Restarts all coordinators and agents in this version, one at a time. */
void versions_change_all(struct kit *k, enum version v);
/* Returns whether the release in this run is the one with this number, such as "0.1.0". */
bool versions_release_is(const char *number);
/* Returns whether the release in this run is this one or a later one. */
bool versions_release_since(const char *number);
/* Returns "released" or "current". */
const char *versions_name(enum version v);

#endif
