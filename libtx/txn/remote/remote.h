/* remote: a branch at an agent. remote.c begins and ends it, remote_exec.c executes its statements, and
 * remote_watch.c checks that its agent is alive. */
#ifndef ASSENT_LIBTX_TXN_REMOTE_REMOTE_H
#define ASSENT_LIBTX_TXN_REMOTE_REMOTE_H

#include "libtx/txn/core/txn.h"

/* How long the client waits for an agent to roll back. After that it leaves the rollback to the agent's timeout
 * or the coordinator. */
enum { REMOTE_ROLLBACK_MS = 2000, REMOTE_ROLLBACK_LOST_MS = 100 /* for an agent that counts as lost */ };

/* Watches the agent while a request has no answer. */
struct remote_watch {
    uint64_t due_ms;   /* when to call remote_watch_step() again */
    uint64_t heard_ms; /* when the agent was last heard, as of the previous check */
    unsigned silent_checks;
};

struct remote_link {
    struct rpc_server *agent; /* the branch's connection to its agent; NULL: no statement sent yet */
    uint32_t statements;      /* counts the branch's statements and txn_export() calls */
    uint64_t epoch;           /* the agent's epoch from its first answer (struct wire_rows); 0: none yet */
    bool last;                /* the branch has had its last statement */
    bool prepares; /* the agent may prepare the branch with its last statement, before the coordinator asks */
    char early_vote[EVIDENCE_LIMIT + 1]; /* the memory behind txn_branch.early_vote */
    bool exported;
    bool has_savepoint; /* the program has set one, and so can undo the branch's writes itself */
    struct remote_watch watch;
    bool is_lost; /* the watch has given up on the agent */
    /* A branch is suspect if its newest statement may have committed it, and no answer has ruled that out. */
    bool is_suspect;
    unsigned generation; /* rpcs_generation() of the connection on which that statement was first sent */
    uint64_t sent_ms;    /* it was not sent before this time */
    struct rpc rpc;      /* the request of the operation in progress */
    bool calling;
    struct question question;       /* open while a statement or an operation depends on it */
    bool awaits_evidence;           /* OP_COMMIT: the client has not yet asked for the commit itself */
    bool is_unknowable;             /* OP_STATUS: nobody will ever know the outcome */
    uint64_t deadline_ms, again_ms; /* OP_STATUS asks again at `again_ms`, unless that is 0 */
    uint64_t denied_ms;             /* when the agent first denied OP_STATUS; 0: never */
};

/* Returns the transaction's branch on a resource for one more request, and begins it if necessary. TX_EINVAL:
 * no further request is allowed. If the transaction can only be rolled back, returns the error that caused
 * this. */
int remote_branch(struct txn *t, const char *resource, struct txn_branch **out, struct tx_error *e);
/* Counts one more request in the branch, and returns its number. */
uint32_t remote_count(struct txn_branch *b);
/* Records the agent's epoch (struct wire_rows) from an answer. Only the first epoch is kept: after the agent
 * restarts, later answers may come from a new branch that a duplicate request has begun. */
void remote_note_epoch(struct txn_branch *b, uint64_t epoch);
/* Returns the branch's link, or NULL for a direct branch. */
struct remote_link *remote_link_of(const struct txn_branch *b);
/* Returns whether this statement could end the branch, as far as the client knows. */
bool remote_can_end_branch(const struct txn_branch *b, const char *statement);
/* Follows a failed statement. Asks the agent to roll the branch back now if it is suspect, or is a remote
 * branch of a deadlock's victim, which releases its locks. txn_commit() or txn_rollback() repeats the request,
 * and handles its errors. If a branch has or may have committed, calls txn_fail() with TX_EHEURISTIC or
 * TX_EHAZARD. Leaves direct branches alone: after a rollback, the application's next statement would be
 * autocommitted. Returns true when that is over. Otherwise lowers *due_ms to the time of the next call; answers
 * wake `w`. */
bool remote_abort(struct txn_branch *b, struct waiter *w, uint64_t *due_ms);
/* Follows an agent's answer. A rollback without a database's error may mean that another copy of this process
 * has acknowledged its number, and a client that commits only in one phase gets no other hint. */
void remote_suspect_copy(const struct txn_branch *b, int code, const struct wire_cause *stated);
/* Starts to watch the branch's agent, for a request that is sent now. */
void remote_watch_begin(struct remote_link *l);
/* Probes the agent if that is due. Returns true if it has given no sign of life for seconds; `e` then has
 * TX_EUNREACHABLE and the reason. */
bool remote_watch_step(struct txn_branch *b, struct tx_error *e);
/* Frees the driver's data. The caller frees the branch itself. */
void remote_release(struct txn_branch *b);

#endif
