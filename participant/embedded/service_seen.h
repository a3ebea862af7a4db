/* service_seen: remembers which branches the program has listed as prepared, and when it listed each one first.
 *
 * This has two uses. No request may begin a branch with the name of a prepared one, because whatever ends the
 * new work would also end the prepared branch. And if a program doesn't know the age of its branches and always
 * reports 0, the agent still knows for how long it has listed them. All times are the loop's.
 */
#ifndef LIBTX_SERVICE_SEEN_H
#define LIBTX_SERVICE_SEEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "participant/rm/rm.h"

struct seen_branch;

/* All zeros: nothing listed yet. */
struct service_seen {
    struct seen_branch *branches;
    bool complete; /* a list has been taken; before that, nothing is known */
};

/* Takes the complete list of prepared branches whose names begin with `prefix`, and forgets all others with
 * this prefix. Raises ages that are too low. False: out of memory; some branches may be missing. */
bool service_seen_take(struct service_seen *s, const char *prefix, struct rm_found *found, size_t n,
                       uint64_t now_ms);
bool service_seen_has(const struct service_seen *s, const char *gid);
void service_seen_release(struct service_seen *s);

#endif
