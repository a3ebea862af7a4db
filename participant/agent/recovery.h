/* recovery: shows how a resource gets on with its branches in doubt. It writes a log line when recovery begins,
 * every few seconds, and when it ends, and has the figures for txadmin. It only watches; the work is done by
 * scan.c and the rules of branches.
 *
 * A recovery begins when the resource has branches that have been prepared for RM_YOUNG_MS or longer, and ends
 * when it has none. All figures come from the resource, where other agents may be at work, too.
 */
#ifndef ASSENT_RECOVERY_H
#define ASSENT_RECOVERY_H

#include <stdbool.h>
#include <stdint.h>

struct resource;

struct recovery {
    bool running, looking, moves; /* moves: the newest look saw fewer branches than the one before */
    uint32_t found;               /* branches in doubt that were seen since it began */
    uint32_t remaining;           /* branches in doubt at the newest look */
    uint32_t rate;                /* branches resolved per second, between the last two looks */
    uint32_t logged;              /* `remaining` in the newest log line */
    uint64_t began_ms, asked_ms, looked_ms, logged_ms;
};

/* Takes the result of a look at the resource: how many branches are in doubt, and the age of the oldest. */
void recovery_seen(struct resource *r, uint32_t in_doubt, uint64_t oldest_ms);
/* Looks at the resource again, if recovery is running and makes progress. */
void recovery_turn(struct resource *r);

#endif
