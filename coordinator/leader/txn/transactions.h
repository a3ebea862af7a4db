/* transactions: the transactions that this leader is deciding or finishing. It carries out the steps of struct
 * commit_fsm: asks for votes, proposes decisions, answers clients, hands out tasks, logs the end.
 *
 * Any function that takes a transaction may free it, unless its comment says otherwise.
 */
#ifndef ASSENT_LEADER_TXN_TRANSACTIONS_H
#define ASSENT_LEADER_TXN_TRANSACTIONS_H

#include "coordinator/leader/txn/leader_txn.h"
#include "libtx/shared/protocol/wire_cause.h"

struct leader_txn_start {
    struct txid id;
    enum verdict verdict;
    enum origin origin;
    bool agents_finish;
    size_t n;
    const struct branch_ref *branches;
};

struct leader_txn *transactions_find(const struct leader *ld, uint64_t session, uint64_t sequence);
bool transactions_full(const struct leader *ld);
/* Adds a transaction in state COMMIT_NEW. No transaction with this number may exist. The caller must follow up
 * with transactions_do(). */
struct leader_txn *transactions_add(struct leader *ld, const struct leader_txn_start *start);
/* Sets the reason for the abort that will be proposed, unless the transaction has a reason already. */
void transactions_reason(struct leader_txn *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Precedes transactions_reason() if a resource is to blame. */
void transactions_blame(struct leader_txn *t, const char *resource, struct wire_cause failure);
/* Carries out the actions that a commit_fsm_step() returned. */
void transactions_do(struct leader *ld, struct leader_txn *t, unsigned actions);
/* Passes the event to the state machine, and carries out its actions. */
void transactions_step(struct leader *ld, struct leader_txn *t, enum commit_event event);

/* Logs a heuristic outcome. The branch counts as finished once that is in the log. Frees nothing. */
void transactions_note_heuristic(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                                 enum heuristic kind, const char *text);
void transactions_problem(struct leader_txn *t, const struct commit_branch *b, const char *text);

/* Hands the transactions of an ended session to the agents, and aborts those that still wait for votes. */
void transactions_session_over(struct leader *ld, struct client_session *cs);
/* Counts the client's own direct branches as finished, for the transactions in this range. */
void transactions_resolved(struct leader *ld, struct client_session *cs, const struct range *range);
/* The session's client has committed one of its direct branches. Ignores any other branch. */
void transactions_finish_branch(struct leader *ld, const struct client_session *cs,
                                const struct finished_branch *finished);

/* Returns a transaction whose timers must be checked now, or NULL. Schedules its next check. */
struct leader_txn *transactions_next_due(struct leader *ld);
/* Adds the queued end records to the log entry. */
void transactions_flush(struct leader *ld);
/* Proposes the end records that leader_hooks.delaying_end no longer holds back. */
void transactions_retry_ends(struct leader *ld);
/* Detaches the session's transactions, so that it can be freed. It does not step them. */
void transactions_leave_session(struct client_session *cs);
/* Frees all transactions. If `notify` is set, answers the waiting requests that this node does not lead. */
void transactions_clear(struct leader *ld, bool notify);

#endif
