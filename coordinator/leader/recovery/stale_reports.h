/* stale_reports: recognizes a scan's report that the end of its branch has overtaken.
 *
 * One agent may list a slow branch just before another agent or the client finishes it. If that report arrives
 * last, the branch seems to be prepared again. A second commit or rollback does no harm, but PostgreSQL logs it
 * as an error. So the leader ignores such reports for a moment. If the branch really is prepared again, a later
 * scan reports it. */
#ifndef ASSENT_LEADER_RECOVERY_STALE_REPORTS_H
#define ASSENT_LEADER_RECOVERY_STALE_REPORTS_H

#include "coordinator/leader/core/state.h"

enum { STALE_REPORT_MS = 500 /* how long after a branch's end its reports count as stale */ };

extern const struct leader_part stale_reports_part;

/* Notes that the branch has just been finished. Does nothing if max_transactions branches are noted already. */
void stale_reports_expect(struct leader *ld, const struct txid *id, const struct commit_branch *b);
/* Returns whether to ignore this REPORT_FOUND. Never does so if the resource's server may have changed since
 * the branch's end, or while the leader waits for a scan that it has requested. */
bool stale_reports_match(const struct leader *ld, const struct wire_report *r);

#endif
