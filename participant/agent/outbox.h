/* outbox: the queue of reports for the coordinator. PULL messages carry them. Each report stays in the queue
 * until the coordinator has received it.
 *
 * A PULL always carries the oldest reports in the queue. So when the coordinator has received a PULL, it has
 * also received every report that was first carried by this PULL or an earlier one (wire.h, struct wire_pull).
 *
 * If the leader refuses a PULL as malformed, it doesn't say which report is to blame. So the next PULLs carry
 * fewer and fewer reports, down to none. If the leader accepts the one without reports, then the oldest report
 * is malformed. The outbox drops it, so that it doesn't block the others. If the leader refuses even that PULL,
 * the reports are not to blame.
 */
#ifndef ASSENT_PARTICIPANT_AGENT_OUTBOX_H
#define ASSENT_PARTICIPANT_AGENT_OUTBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/protocol/wire.h"

struct queued_report;

struct outbox {
    struct queued_report *list;
    size_t n, bytes;
    uint64_t last;  /* serial number of the newest report */
    size_t most;    /* how many reports a PULL may carry; fewer while the outbox searches for a malformed one */
    uint64_t trial; /* number of the first PULL sent empty because `most` was 0; 0: none */
    struct wire_report refused; /* the malformed report that was dropped last, without its strings */
    uint64_t received;          /* all reports up to this serial number were received or dropped */
};

void outbox_init(struct outbox *r);
void outbox_release(struct outbox *r);
/* Copies a report into the queue. False: the queue is full, or out of memory; the coordinator will ask
 * again. */
bool outbox_put(struct outbox *r, const struct wire_report *report);
/* Fills in the oldest reports, as many as a message may carry, and marks them as carried by the PULL `number`.
 * Returns how many there are. Their strings are borrowed until the next call. */
size_t outbox_fill(struct outbox *r, uint64_t number, struct wire_report out[REPORT_LIMIT]);
/* Drops the reports that the leader has acknowledged: those in PULL `number` and in earlier ones. */
void outbox_received(struct outbox *r, uint64_t number);
/* Returns true if the queue is not empty, and none of its reports has been sent yet. */
bool outbox_has_only_unsent(const struct outbox *r);
/* Call this when the leader has refused a PULL with `n` reports. Returns true if the next PULL will carry
 * fewer, so that a retry is useful. */
bool outbox_refused(struct outbox *r, size_t n, const char *why);

#endif
