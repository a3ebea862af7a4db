/* scan: looks for prepared branches in a resource, and asks the coordinator about those that should have been
 * finished by now (docs/architecture.md, "Recovery").
 *
 * A scan reads one page at a time, so that memory does not grow with the number of branches in doubt. It reads
 * the next page when the coordinator has received the reports about the one before, and the agent has finished
 * most of its work. While the agent is busy, pages are read only from time to time: with a hundred thousand
 * prepared branches, each look costs the server some tenths of a second.
 */
#ifndef ASSENT_SCAN_H
#define ASSENT_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/util/txid.h"
#include "participant/rm/rm.h"

struct resource;

/* Names that look like this group's but belong to no branch: how many, and the first few with their ages, for
 * the operator. */
struct scan_strange {
    uint32_t n;
    char text[640];
};

struct scan {
    bool due, running, waiting; /* waiting: the coordinator has not received the reports about this page yet */
    bool all;                   /* also reports young branches, because nobody else may know of them */
    uint64_t next_ms, asked_ms, mark;
    uint64_t began_ms; /* `asked_ms` of the first page */
    uint64_t begun;    /* number of scans that have begun */
    uint64_t look_ms;  /* how long the newest look at the resource took */
    bool fresh;        /* a scan has begun since somebody set `fresh` and `clear` to false */
    bool clear;        /* that scan is complete, and saw no branch of this group */
    char after[GID_SIZE];
    uint32_t in_doubt; /* prepared branches of this group at the newest look, and the age of the oldest */
    uint64_t oldest_ms;
    struct scan_strange strange, strange_seen; /* from the newest complete scan, and from the present one */
};

/* Scans this resource soon. `all`: also reports branches that were prepared only a moment ago. */
void scan_request(struct resource *r, bool all);
/* Lists the prepared branches of this group whose gids come after `after`. */
void scan_list(struct resource *r, const char *after, unsigned limit, rm_list_cb done);
/* Whether the last look was so long ago that another one won't load the server much. */
bool scan_may_look(const struct resource *r, uint64_t last_ms);
/* Takes the totals of a list that began with the first branch. */
void scan_seen(struct resource *r, const struct rm_list *list);
/* Begins a scan if one is due, or reads the next page if the scan may go on. */
void scan_turn(struct resource *r);

/* recovery: shows how a resource gets on with its branches in doubt. It writes a log line when recovery begins,
 * every few seconds, and when it ends, and has the figures for txadmin. It only watches; the work is done by
 * scan.c and the rules of branches.
 *
 * A recovery begins when the resource has branches that have been prepared for RM_YOUNG_MS or longer, and ends
 * when it has none. All figures come from the resource, where other agents may be at work, too.
 */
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
