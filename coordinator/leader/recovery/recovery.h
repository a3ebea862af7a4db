/* recovery: decides what happens to the prepared branches that agents' scans discover
 * (docs/internals/architecture.md, "Recovery").
 *
 *   discovered.c       keeps the branches, looks them up and forgets them
 *   recovery_rules.c   the table that says what to do with a branch
 *   recovery.c         collects the facts for that table, acts on its answer, and takes operators' choices
 *   recovery_view.c    describes the branches for operators
 */
#ifndef ASSENT_LEADER_RECOVERY_RECOVERY_H
#define ASSENT_LEADER_RECOVERY_RECOVERY_H

#include "coordinator/leader/core/state.h"

/* A branch that an agent's scan saw prepared. */
struct discovered_branch;

/* Such a branch, valid until the next call into the leader. */
struct discovered_view {
    uint16_t number;
    const char *resource;
    const char *problem;       /* the last error that an agent reported; may be NULL */
    uint64_t age_ms, heard_ms; /* the branch's age at its latest report, and the time of that report */
    bool is_given_up;          /* see ledger_was_given_up() */
    bool is_unprovable;        /* it is in a broker and its outcome is forgotten, so it waits for an operator */
    bool awaits_check;         /* it is rolled back only after a check of its server (lineage.h) */
    bool awaits_witnesses;     /* see witness_is_awaited() */
    bool needs_choice;         /* it waits for an operator, because its server lacks commits */
    enum verdict choice;       /* what the operator has chosen; VERDICT_NONE: nothing */
};

extern const struct leader_part recovery_part;

/* Handles a report that a branch is prepared. If there is a decision, hands it out. If there is none and the
 * branch is too old, proposes ABORT. If the transaction is staged, the report counts as a vote. */
void recovery_take_report(struct leader *ld, const struct known_agent *a, const struct wire_report *r);
/* ◆ For a transaction whose abort would be presumed: returns why nobody may learn that outcome yet, with the
 * remedy; NULL if they may. Another log may have committed it. */
const char *recovery_explain_doubt(const struct leader *ld, const struct txid *id);
/* ◆ Returns whether the leader's own ABORT must wait for the witness counts. A vote may be no, or missing, only
 * because a lost log has committed the branch. An error from the database proves that it has not. */
bool recovery_delay_abort(struct leader *ld, struct leader_txn *t);
/* Returns whether a scan has seen a foreign branch with this session number. The ledger must then keep its own
 * session of that number, whose nonce is all that keeps the branch from a presumed abort. */
bool recovery_has_foreign(const struct leader *ld, uint64_t session);
/* Has an agent roll back a branch of an aborted transaction, before any scan has seen it. */
void recovery_roll_back(struct leader *ld, const struct txid *id, uint16_t branch, const char *resource,
                        const char *evidence);
/* Handles a report that an agent cannot finish the branch now. Ignores it if no scan saw the branch. */
void recovery_take_stuck(struct leader *ld, const struct wire_report *r);
/* Notes that a decision was carried out in this branch. If its transaction is slow or scans have seen it,
 * reports may be on their way (stale_reports.h). Call it before recovery_forget_branch(). */
void recovery_note_finished(struct leader *ld, const struct leader_txn *t, const struct commit_branch *b);
/* Forgets a finished branch. Returns whether a scan had seen it. */
bool recovery_forget_branch(struct leader *ld, const struct txid *id, uint16_t branch, const char *resource);
/* Forgets all branches of the transaction that this RECORD_END ends. Call it before decisions_ended(). */
void recovery_forget_ended(struct leader *ld, const struct record *r);
/* Forgets the branches of the undecided transactions in this RECORD_ACKNOWLEDGE, because their client has ended
 * them itself. If one is still prepared, the next scan reports it again. Call it before the ledger applies the
 * record. */
void recovery_forget_acknowledged(struct leader *ld, const struct record *r);
/* Lists the branches of the transaction that scans saw, as direct ones, at most BRANCH_LIMIT. Returns how
 * many there are. Their strings are borrowed until one of the branches is finished. */
size_t recovery_collect_branches(const struct leader *ld, const struct txid *id, struct branch_ref *out);
/* Returns whether the transaction is committed without this branch; see decision_omits_branch(). */
bool recovery_is_omitted(const struct leader *ld, const struct txid *id, uint16_t branch);
/* Returns the resource of a discovered branch that comes before this place in the commit order, or NULL. Skips
 * the branches of `listed`, which may be NULL. */
const char *recovery_awaited(const struct leader *ld, const struct txid *id, const struct commit_fsm *listed,
                             enum commit_order order);

/* Has agents finish those branches of the transaction that wait for an operator, as the operator says. Returns
 * false if there are none. */
bool recovery_choose(struct leader *ld, const struct txid *id, enum verdict verdict);

/* Forgets the branches that scans have discovered in a resource that is lost. */
void recovery_forget_resource(struct leader *ld, const char *resource);

/* For operators */

/* An agent has completed a scan of the resource that was requested at `asked_ms`. Forgets the branches there
 * that were left to an operator and that the scan did not report, because somebody has finished them. */
void leader_scan_ended(struct leader *ld, const char *resource, uint64_t asked_ms);

/* Return the transaction's first branch, and the one after `b`; NULL if there is none. */
const struct discovered_branch *recovery_branches_of(const struct leader *ld, const struct txid *id);
const struct discovered_branch *recovery_next_branch(const struct discovered_branch *b);
struct discovered_view recovery_view_branch(const struct leader *ld, const struct discovered_branch *b);
bool recovery_has_branch(const struct leader *ld, const struct txid *id, uint16_t branch, const char *resource);
/* Calls f with the id of each transaction that has a discovered branch. */
void recovery_each_txn(const struct leader *ld, void (*f)(void *arg, const struct txid *id), void *arg);
/* Returns the label that was known when the transaction's branches were reported, or NULL. */
const char *recovery_label(const struct leader *ld, const struct txid *id);
/* Returns the resource of a branch that was given up, has returned and waits for an operator, or NULL. */
const char *recovery_find_returned(const struct leader *ld, const struct txid *id);
/* Returns the broker of a branch that `is_unprovable` and has no choice yet, or NULL. */
const char *recovery_find_unprovable(const struct leader *ld, const struct txid *id);
/* Returns the transaction of the resource's most recently reported branch, or NULL. */
const struct txid *recovery_newest_in(const struct leader *ld, const char *resource);
/* Returns a transaction whose outcome the ledger has forgotten, and whose branch in the resource waits for a
 * check of the server or is finished by an operator's choice. NULL if there is none. */
const struct txid *recovery_forgotten_in(const struct leader *ld, const char *resource);
/* Returns whether a branch in `s` must wait until another resource has committed. If so, sets *oldest_ms to the
 * age of the oldest branch in `s` that is not waiting, or to 0. */
bool recovery_has_waiting(const struct leader *ld, const struct served_resource *s, uint64_t *oldest_ms);

#endif
