/* commit: how a transaction ends. One state machine does both commit and rollback.
 *
 * It never blocks: commit_step() does what it can do now, and commit_wants() says what to poll for.
 * txn_commit() calls both in a loop. With txn_step(), the application runs that loop.
 *
 * A joined transaction asks for no decision: it is over after PHASE_VOTE or PHASE_ROLLBACK.
 */
#ifndef ASSENT_LIBTX_TXN_COMMIT_COMMIT_H
#define ASSENT_LIBTX_TXN_COMMIT_COMMIT_H

#include "libtx/txn/core/txn.h"

/* The phases, in the order in which a commit passes them. A phase (except the first) begins only when
 * everything that the previous phase started has ended. Each phase has one deadline. */
enum commit_phase {
    PHASE_IDENTIFY, /* now and then: ask which database a resource stands for (identify.h) */
    PHASE_CALLER,   /* a slow service asks whether its caller's transaction is still open */
    PHASE_CHECK,    /* check that each connection is still in its branch */
    PHASE_VOTE,     /* direct branches report whether they wrote, and prepare; those that only read commit */
    PHASE_STAGE,    /* parallel commit: branches prepare while the coordinator logs "staged" */
    /* All branches are prepared: wait until the "staged" record is logged, which commits the transaction. */
    PHASE_CONFIRM,
    PHASE_UNSTAGE,   /* a vote was lost: the coordinator must log an abort before any branch is rolled back */
    PHASE_SINGLE,    /* only one branch wrote: it commits in one phase, without a logged decision */
    PHASE_DECIDE,    /* ask the coordinator to log the decision */
    PHASE_CARRY_OUT, /* committed: run COMMIT PREPARED on the direct branches; once for each rank */
    PHASE_AWAIT,     /* committed: wait until the agents have finished the rest */
    PHASE_YIELD,     /* committed: wait for commits of agents, and return to PHASE_CARRY_OUT (commit_order.h) */
    PHASE_ROLLBACK,  /* rolled back: roll back every branch */
    PHASE_HAND_OVER, /* rolled back, but a branch is unreachable or missing: ask the agents to finish it */
    PHASE_EXPLAIN,   /* in doubt: find out whether the coordinators or an agent failed to answer */
    PHASE_OVER,      /* the result is known; readers that have kept their locks end */
};

/* Sets a function that is called at each change of phase, in the thread that ends the transaction. Benchmarks
 * use it to measure the phases. Set it before the first transaction. NULL: none (the default). */
void commit_observe(void (*observer)(enum commit_phase phase));

struct commit {
    struct txn *txn;
    enum commit_phase phase;
    bool is_entering; /* `phase` is chosen, and has not begun yet */
    enum txn_return when;
    bool commits; /* true for a commit, false for a rollback */
    uint64_t deadline_ms;
    int code; /* what txn_commit() returns */
    struct tx_error error;
    struct tx_cause cause;               /* of TX_EROLLBACK */
    struct tx_cause abort_cause;         /* from the coordinator's ABORT */
    enum verdict verdict;                /* the logged or presumed decision; NONE: unknown */
    enum verdict proposed;               /* the verdict of the last request */
    enum heuristic heuristic;            /* the worst heuristic outcome that the coordinator has reported */
    char heuristic_text[TEXT_LIMIT + 1]; /* the agent's text about it, after a COMMIT; may be "" */
    struct tx_error ended;   /* worst heuristic outcome that a driver found (branch.h); code 0: none */
    bool probed;             /* PHASE_SINGLE: the branch was already asked for the outcome of its commit */
    bool asked;              /* a coordinator may have taken a request to decide or to stage */
    bool completed;          /* the coordinator has reported that all branches are finished */
    bool report_at_once;     /* the leader wants a report as soon as the direct branches are finished */
    bool calling;            /* `rpc` has started, and needs rpc_end() */
    enum wire_wait wait;     /* when the coordinator must answer the request in `rpc` */
    uint64_t again_ms;       /* PHASE_AWAIT: when to ask again; 0: never */
    uint64_t closing_due_ms; /* when txn.closing needs its next step */
    struct txn_branch *identifying; /* the branch about whose resource `rpc` asks, or NULL */
    /* How far the client is in waiting for agents to commit the branches of RANK_WRITER. */
    enum { WRITERS_UNASKED, WRITERS_AWAITED, WRITERS_FINISHED } writers;
    bool has_avoided_pooler; /* PHASE_YIELD has already waited for agents to commit pooled branches */
    bool waits_for_order;    /* `when` was TXN_DECISION_LOGGED, but the client must keep an order */
    size_t n_prepared, n_committed;
    struct rpc rpc;
    struct session_acks acks;
};

/* Prepares `c` to commit, or to roll back; call commit_step() next. The caller must have set t->waiter. */
void commit_init(struct commit *c, struct txn *t, enum txn_return when);
void commit_init_rollback(struct commit *c, struct txn *t);

/* Does what can be done without waiting. Returns true when the transaction is over: then c->code and c->error
 * are set, the connections are free, and the caller must call commit_release(). */
bool commit_step(struct commit *c);

/* Says what to poll for before the next commit_step(): fills in `fds` (at most BRANCH_LIMIT, returns their
 * number) and *until_ms. Sets *calling if the transaction also waits for a coordinator or an agent. */
size_t commit_wants(struct commit *c, struct pollfd *fds, uint64_t *until_ms, bool *calling);

/* Makes the state machine skip the waits that only improve the result, because the caller no longer wants it. A
 * decision that was requested still counts. To prevent one, call txn_fail() first. */
void commit_give_up(struct commit *c);

/* Lets go of the connections, ends any open call, and acknowledges the transaction unless it is in doubt. */
void commit_release(struct commit *c);

#endif
