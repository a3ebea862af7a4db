/* commit_phase: the phases in which a client ends a transaction, and the rules for changing them. Pure.
 * commit_phase.c has the diagram and the table. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_COMMIT_PHASE_H
#define ASSENT_LIBTX_TXN_COMMIT_COMMIT_PHASE_H

/* The phases, in the order in which a commit passes them. A phase begins only when the operations on branches
 * have ended. Each phase has one deadline. */
enum commit_phase {
    PHASE_NEW,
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
    PHASE_COMMIT,    /* committed: run COMMIT PREPARED on the direct branches; once for each rank */
    PHASE_AWAIT,     /* committed: wait until the agents have finished the rest */
    PHASE_YIELD,     /* committed: wait for commits of agents, and return to PHASE_COMMIT (commit_order.h) */
    PHASE_ROLLBACK,  /* rolled back: roll back every branch */
    PHASE_HAND_OVER, /* rolled back, but a branch is unreachable or missing: ask the agents to finish it */
    PHASE_EXPLAIN,   /* in doubt: find out whether the coordinators or an agent failed to reply */
    PHASE_SESSION,   /* rolled back for want of a session: wait for one, so that a retry can succeed */
    PHASE_OVER,      /* the result is known; readers that have kept their locks end */
};

/* What the client knows about the decision. It changes when a request ends. */
enum commit_decision {
    DECISION_UNREQUESTED, /* no coordinator has accepted a request, so the client may roll back */
    DECISION_IMPOSSIBLE,  /* ◆ the transaction has no session, so it prepares nothing and asks nobody */
    /* ◆ A coordinator may have accepted a request to decide or to stage. The transaction may be committed, so a
     * missing reply leaves it in doubt. */
    DECISION_REQUESTED,
    DECISION_STAGED,    /* "staged" is logged: the transaction is committed if all branches are prepared */
    DECISION_COMMIT,    /* COMMIT is logged, or "staged" is and all branches are prepared */
    DECISION_ABORT,     /* ABORT is logged or presumed */
    DECISION_FORCED,    /* an operator has logged COMMIT, although this client has to roll back */
    DECISION_ONE_PHASE, /* the only writer has committed without a coordinator */
};

/* Why a phase has ended. */
enum phase_event {
    EVENT_NONE, /* the phase has not ended, so no row has this event */
    EVENT_IDENTITY_DUE,
    EVENT_SLOW_SERVICE,
    EVENT_CHECK_DUE,
    EVENT_COMMIT_WANTED,
    EVENT_ROLLBACK_WANTED,
    EVENT_REFUSED,   /* a branch or the transaction cannot commit */
    EVENT_VOTE_LOST, /* a branch may or may not be prepared */
    EVENT_NO_WRITER,
    EVENT_ONE_WRITER,
    EVENT_CAN_STAGE,
    EVENT_PREPARED, /* all direct writers are prepared */
    EVENT_SERVICE_PREPARED,
    EVENT_DECIDED,
    EVENT_NO_REPLY,        /* the request has failed or timed out */
    EVENT_REMOTE_TIMEOUT,  /* the request has timed out, and agents had to vote */
    EVENT_SESSION_UNKNOWN, /* the group has lost its data, or was restored */
    EVENT_AGENTS_FIRST,
    EVENT_BRANCHES_REMAIN, /* the client has more branches to finish */
    EVENT_AGENTS_FINISH,
    EVENT_NOT_AWAITED, /* the caller does not wait for the agents */
    EVENT_SESSION_NEEDED,
    EVENT_DONE,
};

struct phase_transition {
    unsigned phases; /* a bit for each enum commit_phase in which the row applies */
    enum phase_event event;
    unsigned decisions; /* a bit for each enum commit_decision with which the row applies */
    enum commit_phase next;
    const char *reason;
};

/* Returns the row for this event, or NULL if the event must not happen now. */
const struct phase_transition *commit_phase_find(enum commit_phase phase, enum phase_event event,
                                                 enum commit_decision decision);

#endif
