/* lineage: whether a resource's server has the commits that the group has finished there
 * (docs/internals/architecture.md, "A server that lacks commits").
 *
 * The record of a COMMIT is dropped when its branches are committed. An old primary or a restored copy may
 * still have such a branch prepared, and presumed abort would roll it back. So the ledger keeps a position for
 * each resource, which names a server and a recently committed branch, the reference commit. An agent checks
 * its server against the position, and returns the next one (rm_ops.lineage()).
 *
 * A broker is not checked, nor is a resource that no agent has opened. */
#ifndef ASSENT_LEADER_RECOVERY_LINEAGE_H
#define ASSENT_LEADER_RECOVERY_LINEAGE_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part lineage_part;

/* Notes that a branch of the transaction is committed, according to the agent `by`, or to its client if that is
 * NULL. */
void lineage_note_commit(struct leader *ld, struct leader_txn *t, const struct commit_branch *b,
                         const struct known_agent *by);
/* Notes that all branches of an aborted transaction are finished. */
void lineage_note_abort(struct leader *ld, struct leader_txn *t);
/* Returns a resource whose check the transaction's end record must wait for, or NULL. When the wait is over,
 * the queued end records are proposed. */
const char *lineage_delaying_end(const struct leader *ld, const struct leader_txn *t);
bool lineage_delays_end(const struct leader *ld, const struct leader_txn *t, const char *resource);
/* Returns whether new commits in the resource must wait, because an agent has reported a server that no check
 * has judged yet. */
bool lineage_holds_commits(struct leader *ld, const char *resource);

/* Adds a commit after the position to a service's QUESTION_LINEAGE: the one that a check has missed, or else
 * the newest. The question borrows it until the next call into the leader. */
void lineage_name_unchecked(const struct leader *ld, struct agent_question *question);

/* Notes a prepared branch that counts as committed, and still has its record. */
void lineage_note_prepared_again(struct leader *ld, const struct wire_report *r);
/* Notes a prepared branch whose outcome the ledger has forgotten. Returns the number of the check that must
 * pass before the branch may be rolled back, or 0 if it needs none. */
uint64_t lineage_note_forgotten(struct leader *ld, const struct wire_report *r);
/* Returns whether a server has passed that check or a later one, and has not changed since. Only the agent that
 * made the check may roll the branch back (FOR_CHECKED). */
bool lineage_has_passed(const struct leader *ld, const char *resource, uint64_t check);

/* Requests a new check for an operator. Requests in quick succession share one, because txadmin repeats its
 * question until the check has ended. */
void lineage_request_check(struct leader *ld, const char *resource);
/* If the resource's latest commit is not checked yet, starts that check at once and returns true. The check
 * also makes the agent of a managed server write its marker. */
bool lineage_catch_up(struct leader *ld, const char *resource);
/* Returns whether lineage_problem() may be outdated, because that check or the one of a refused server has not
 * ended. */
bool lineage_is_pending(const struct leader *ld, const char *resource);
/* Returns whether the server has neither passed nor failed a check since an operator has requested one, for
 * example because its agents have not reconnected yet. */
bool lineage_is_unchecked(const struct leader *ld, const char *resource);
/* Returns why the resource's server is not trusted to have all commits, or NULL. */
const char *lineage_problem(const struct leader *ld, const char *resource);
/* Returns whether the server may have all the data in spite of the problem, as if another database answers. */
bool lineage_is_unproven(const struct leader *ld, const char *resource);
/* Returns whether the problem keeps new transactions away from this registered resource. */
bool lineage_refuses_commits(const struct leader *ld, const char *resource);
/* Logs the present problem, so that it stays until an operator accepts a server. */
void lineage_keep_problem(struct leader *ld, const char *resource);
/* Proposes to clear the resource's position and problem, so that the present server is trusted. Returns the
 * entry's proposal id. */
uint64_t lineage_accept(struct leader *ld, const char *resource);
/* Forgets what this leader has learned, because the resource was removed or its server accepted. */
void lineage_reset(struct leader *ld, const char *resource);

#endif
