/* service_vote: the vote that a joined transaction returns to its caller, who requests the decision. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_SERVICE_VOTE_H
#define ASSENT_LIBTX_TXN_COMMIT_SERVICE_VOTE_H

#include "libtx/shared/protocol/call_vote.h"
#include "libtx/txn/commit/commit.h"
#include "libtx/txn/core/join_state.h"

/* Returns a vote without a result. It borrows `refs`, an array of BRANCH_LIMIT. */
struct call_vote service_vote_begin(const struct commit *c, enum verdict proposal, struct branch_ref *refs);
/* Returns the length of the vote's text if that is too long, and else 0. */
size_t service_vote_find_excess(const struct join *j, const struct call_vote *vote);
/* Returns whether the yes vote would be too long for a header. */
bool service_vote_is_too_long(const struct commit *c);
/* Fails the commit because its vote is too long. */
void service_vote_refuse(struct commit *c);

#endif
