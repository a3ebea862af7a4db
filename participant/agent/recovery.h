/* recovery: scans a resource for prepared branches, and asks the coordinator about those that should have
 * been finished by now (docs/internals/architecture.md, "Recovery").
 *
 * A scan reads one page at a time, so that memory does not grow with the number of branches in doubt. It reads
 * the next page when the coordinator has received the reports about the one before, and the agent has finished
 * most of its tasks. While the agent is busy, pages are read only from time to time: with a hundred thousand
 * prepared branches, each listing costs the server some tenths of a second.
 */
#ifndef ASSENT_PARTICIPANT_AGENT_RECOVERY_H
#define ASSENT_PARTICIPANT_AGENT_RECOVERY_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/protocol/txid.h"
#include "participant/rm/rm.h"

struct resource;

/* The agent reports an undecided branch at this shorter pause until it has this age, because its program may
 * just have died, and the leader acts only on reports. */
enum { RECOVERY_WATCH_PAUSE_MS = 200, RECOVERY_WATCH_AGE_MS = 3000 };

/* Prepared transactions that have this group's prefix, but no valid branch name. `text` lists the first few
 * with their ages, for the operator. */
struct scan_invalid_gids {
    uint32_t n;
    char text[640];
};

struct resource_scan {
    bool due, running, waiting; /* waiting: a page is done, and the next one is not requested yet */
    bool all;                   /* the scan also reports branches that were prepared only a moment ago */
    uint64_t next_ms, asked_ms;
    uint64_t pause_ms;    /* the pause after the running scan, according to the branches that it has seen */
    uint64_t last_report; /* the next page waits until outbox.received reaches this serial number */
    uint64_t began_ms;    /* when the first page was requested */
    uint64_t begun;       /* number of scans that have begun */
    uint64_t completed;   /* `begun` of the last scan that was completed */
    uint64_t listing_ms;  /* how long the last listing took */
    bool fresh;           /* a scan has begun since the resource was removed from the registry */
    bool clear;           /* a scan that began after the resource's removal saw no branch of this group */
    char after[GID_SIZE];
    uint32_t in_doubt; /* the number of this group's prepared branches in the last listing */
    uint64_t oldest_ms;
    /* Invalid names seen by the last complete scan, and by the running one. */
    struct scan_invalid_gids invalid, invalid_seen;
};

/* Scans this resource soon. `all`: also reports branches that were prepared only a moment ago. */
void recovery_request_scan(struct resource *r, bool all);
/* Begins a scan if one is due, or reads the next page if the scan may go on. */
void recovery_continue_scan(struct resource *r);

/* The progress of a resource's recovery, for the log and for txadmin. No decision depends on it.
 *
 * A recovery begins when the resource has branches that have been prepared for RM_YOUNG_MS or longer, and ends
 * when it has none. The figures come from the resource, so they include the work of other agents. */
struct recovery_progress {
    bool running, is_listing, moves; /* moves: the last listing had fewer branches than the one before */
    uint32_t found;                  /* all branches in doubt that this recovery has seen */
    uint32_t remaining;              /* branches in doubt in the last listing */
    uint32_t rate;                   /* branches resolved per second, between the last two listings */
    uint32_t logged;                 /* `remaining` in the newest log line */
    uint64_t began_ms, asked_ms, listed_ms, logged_ms;
};

/* Updates the progress from a listing: the number of branches in doubt, and the age of the oldest. */
void recovery_note_listing(struct resource *r, uint32_t in_doubt, uint64_t oldest_ms);
/* Counts the resource's branches again, if recovery is running and makes progress. */
void recovery_update_progress(struct resource *r);

#endif
