/* found: branches that agents' scans saw prepared, and what happens to them (docs/architecture.md,
 * "Recovery"). */
#ifndef ASSENT_FOUND_H
#define ASSENT_FOUND_H

#include "coordinator/leader/base/leader_internal.h"

/* Handles a report that a branch is prepared. If there is a decision, hands it out. If there is none and the
 * branch is too old, proposes ABORT. If the transaction is staged, the report counts as a vote. */
void found_report(struct leader *d, const struct wire_report *r);
/* Returns NULL if no scan saw the branch. */
struct found *found_get(const struct leader *d, const struct txid *id, uint16_t branch, const char *resource);
/* The branch is finished. Returns whether a scan had seen it. */
bool found_done(struct leader *d, const struct txid *id, uint16_t branch, const char *resource);
/* All branches of this RECORD_END's transaction are finished. Call it before flights_ended(). */
void found_ended(struct leader *d, const struct record *r);
/* Returns all branches of the transaction, linked by `next`; may be NULL. */
struct found *found_of(const struct leader *d, const struct txid *id);
/* Lists the branches of the transaction that scans saw, as direct ones, at most BRANCH_LIMIT. Returns how
 * many there are. Their strings are borrowed until one of the branches is finished. */
size_t found_collect(const struct leader *d, const struct txid *id, struct branch_ref *out);

void found_tick(struct leader *d);
void found_clear(struct leader *d);

#endif
