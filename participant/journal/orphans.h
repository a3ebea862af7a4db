/* orphans: the prepared branches that another coordinator group has left in the journal. No leader decides
 * them, so an operator does, by creating the file "commit-BRANCH" or "rollback-BRANCH". */
#ifndef ASSENT_PARTICIPANT_JOURNAL_ORPHANS_H
#define ASSENT_PARTICIPANT_JOURNAL_ORPHANS_H

#include "participant/journal/state.h"

/* Logs each new orphan, and queues the records that an operator has asked for. Logs files that name no orphan.
 * `group` is the participant's own, and 0 while that is unknown. */
void journal_check_orphans(struct journal *j, uint64_t group);
/* Logs the end of an orphan whose record is durable, and removes the operator's file. */
void journal_finish_orphan(struct journal *j, const struct journal_branch *b);

#endif
