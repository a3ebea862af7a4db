/* commit_order: the order in which a transaction's branches end, so that a lock in one database protects the
 * writes in another (docs/internals/architecture.md, "The order of commits"). Also PHASE_YIELD, in which the
 * client lets agents commit first. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_COMMIT_ORDER_H
#define ASSENT_LIBTX_TXN_COMMIT_COMMIT_ORDER_H

#include "libtx/txn/commit/commit.h"

enum branch_rank commit_rank(const struct txn_branch *b);
/* Returns whether any branch must end after another, or is a broker's, which the client always commits itself.
 */
bool commit_has_order(const struct commit *c);
/* Returns the lowest rank of the prepared direct branches; RANK_WRITER if there is none. */
enum branch_rank commit_next_rank(const struct commit *c);
/* Returns whether agents may still have to commit a branch of a lower rank. */
bool commit_is_behind_agents(const struct commit *c, enum branch_rank rank);

/* Returns whether a prepared branch's connection leads through a pooler. Its session went back to the pool
 * with the PREPARE. All sessions may now wait for the branch's locks, and then only an agent can finish it. */
bool commit_is_pooled(const struct commit *c);
/* Returns whether a prepared branch of this rank, or of a lower one, can end only in its own session. It must
 * not wait for a pooler, because the programs that have the pool's sessions may wait for its locks. */
bool commit_is_attached(const struct commit *c, enum branch_rank rank);

/* Returns whether PHASE_YIELD must precede the next direct commits. */
bool commit_must_yield(const struct commit *c);
void commit_enter_yield(struct commit *c);
bool commit_step_yield(struct commit *c);

/* Ends the readers that have kept their locks. Their replies do not change the result. */
void commit_end_readers(struct commit *c);

#endif
