/* seen: remembers which branches the program has listed as prepared, and since when, in the loop's
 * time.
 *
 * This has two uses. The agent refuses to begin a branch with the name of a prepared one, because rolling back
 * the new branch would also roll back the prepared branch. And it can estimate a branch's age if the program
 * always reports 0. */
#ifndef ASSENT_PARTICIPANT_SERVICE_SEEN_H
#define ASSENT_PARTICIPANT_SERVICE_SEEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "participant/rm/rm.h"

struct seen_branch;

/* A zeroed struct is empty. */
struct service_seen {
    struct seen_branch *branches;
    bool complete; /* the program has delivered at least one complete list */
};

/* Takes the complete list of prepared branches with this `prefix`, and forgets those that have left it. Raises
 * each age in `found` to at least the time since the branch was first listed. False: out of memory; some
 * branches may be missing. */
bool service_seen_take(struct service_seen *s, const char *prefix, struct rm_found *found, size_t n,
                       uint64_t now_ms);
bool service_seen_has(const struct service_seen *s, const char *gid);
void service_seen_release(struct service_seen *s);

#endif
