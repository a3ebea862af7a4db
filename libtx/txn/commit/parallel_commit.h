/* parallel_commit: the coordinator logs the transaction as staged while its branches prepare.
 * A transaction that is staged and has all branches prepared is committed. So the log's forced write overlaps
 * with those of the databases. Recovery can draw the same conclusion later from the log and the databases
 * (docs/internals/architecture.md, "Parallel commit").
 *
 * Two rules follow:
 * - A lost vote does not mean "no". Recovery may find the branch prepared and decide to commit. So the
 *   coordinator must log an abort before anything is rolled back.
 * - A "no" is final for the whole transaction. That branch is not prepared, and nobody can find it prepared
 *   later. So the other branches are rolled back at once.
 */
#ifndef ASSENT_LIBTX_TXN_COMMIT_PARALLEL_COMMIT_H
#define ASSENT_LIBTX_TXN_COMMIT_PARALLEL_COMMIT_H

#include "libtx/txn/commit/commit.h"

/* Returns whether the transaction can use parallel commit. */
bool commit_can_stage(struct commit *c);
void commit_enter_stage(struct commit *c);
bool commit_step_stage(struct commit *c);
void commit_enter_confirm(struct commit *c);
bool commit_step_confirm(struct commit *c);
void commit_enter_unstage(struct commit *c);
bool commit_step_unstage(struct commit *c);

#endif
