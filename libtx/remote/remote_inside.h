/* remote_inside: what remote.c (a branch at an agent, and its end) and remote_exec.c (its statements) share.
 */
#ifndef LIBTX_REMOTE_INSIDE_H
#define LIBTX_REMOTE_INSIDE_H

#include "libtx/branch/txn.h"

struct remote_link {
    struct peer *agent;  /* the branch's connection to its agent; NULL: no statement sent yet */
    uint32_t statements; /* counts the branch's statements and txn_export() calls */
    uint64_t mark;       /* the agent's mark from its first answer (struct wire_rows); 0: none yet */
    bool last;           /* the branch has had its last statement */
    bool prepares; /* the agent may prepare the branch with its last statement, before the coordinator asks */
    char early_vote[PROOF_LIMIT + 1]; /* the memory behind txn_branch.early_vote */
    bool exported;
    struct call call; /* the request of the operation in progress */
    bool calling;
    bool proving;                   /* OP_COMMIT: the client has not yet asked for the commit itself */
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
/* Records the agent's mark (struct wire_rows) from an answer. Only the first mark is kept: after the agent
 * restarts, later answers may come from a new branch that a duplicate request has begun. */
void remote_marked(struct txn_branch *b, uint64_t mark);
/* Asks the agent to roll back this branch of a deadlock's victim now, which releases its locks. txn_commit() or
 * txn_rollback() repeats the request, and handles its errors. If the agent answers TX_EHEURISTIC, that becomes
 * the branch's cause. Does nothing for a direct branch: after a rollback, the application's next statement
 * there would be autocommitted. */
void remote_abort_victim(struct txn_branch *b);
/* Frees the driver's data. The caller frees the branch itself. */
void remote_release(struct txn_branch *b);

#endif
