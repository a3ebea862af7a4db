/* branch_fsm: the state machine of one branch at its agent. It begins with the first statement, or with the
 * coordinator's first request. It is pure: events go in, actions come out, and branch.c carries them
 * out.
 *
 *                 statement          prepare                 commit
 *      NONE ───────────────▶ ACTIVE ─────────▶ PREPARING ──▶ PREPARED ──▶ COMMITTING ──▶ COMMITTED
 *       │ │ prepare            │ │                │ lost        │  ▲           HEURISTIC_ROLLBACK, HAZARD
 *       │ └──────▶ LOOKING ◀───┼─┼────────────────┘             │  └── found again by the scan
 *       │ commit     │         │ └─▶ ONE_PHASE ─▶ COMMITTED     │ rollback
 *       └─▶ COMMITTING         ▼                                ▼
 *      (rollback likewise) ABANDONING ─▶ ROLLED_BACK ◀── ROLLING_BACK ─▶ HEURISTIC_COMMIT
 *
 * A statement can arrive twice, with a restart of the agent in between. The duplicate then begins an ACTIVE
 * branch with the name of one that is already prepared or committed. The agent must never report the
 * duplicate's outcome as that of the original: in branch_fsm.c, see the rows of DROPPING_DUPLICATE, and those
 * for the answers to DO_ABANDON.
 *
 * If a transaction is staged, the coordinator may ask the agent to resolve a branch (RESOLVING). The agent then
 * also ends the database session that may still prepare it, so that "not found" is final. Such a branch is
 * always a direct one: no statement for it came to this agent. The agent resolves a branch only right after the
 * coordinator has asked, and never retries on its own, because meanwhile the transaction may be decided and the
 * session may work on another one. So if that fails, the branch stays UNRESOLVED until the coordinator asks
 * again.
 *
 * The coordinator's requests may come twice, late, or after a restart that made the agent forget everything.
 * The table in branch_fsm.c has a row for each such case. If a search, commit or rollback has an unknown
 * result, the branch stays in its state, and the agent retries. */
#ifndef ASSENT_PARTICIPANT_AGENT_BRANCH_FSM_H
#define ASSENT_PARTICIPANT_AGENT_BRANCH_FSM_H

#include <stdbool.h>
#include <stddef.h>

#define BRANCH_STATE_LIST(X)                                                                        \
    X(NONE)               /* the agent knows nothing of the branch */                               \
    X(ACTIVE)             /* statements run on the branch's connection */                           \
    X(ABANDONING)         /* the branch's connection is rolling back */                             \
    X(DROPPING_DUPLICATE) /* already prepared; a duplicate request's branch is being rolled back */ \
    X(ONE_PHASE)          /* a commit in one phase is under way */                                  \
    X(ONE_PHASE_UNKNOWN)  /* a one-phase commit has an unknown result; the evidence will show it */ \
    X(PREPARING)          /* the resource is preparing the branch */                                \
    X(LOOKING)            /* the agent asks the resource whether the branch is prepared */          \
    X(RESOLVING)          /* like LOOKING, but also ends the session that may prepare it */         \
    X(PREPARED)           /* voted yes, or a scan found it prepared */                              \
    X(ROLLBACK_PENDING)   /* will be rolled back when the current operation has answered */         \
    X(COMMIT_PENDING)     /* will be committed when the current operation has answered */           \
    X(COMMITTING)         /* the prepared branch is being committed, with retries */                \
    X(ROLLING_BACK)       /* the prepared branch is being rolled back, with retries */              \
    X(READ_ONLY)          /* voted read-only: it was committed in phase one */                      \
    X(REFUSED)            /* voted no: rolled back */                                               \
    X(UNRESOLVED)         /* left as it is, without a vote; the coordinator asks again */           \
    X(COMMITTED)                                                                                    \
    X(ROLLED_BACK)                                                                                  \
    X(HEURISTIC_COMMIT)                                                                             \
    X(HEURISTIC_ROLLBACK)                                                                           \
    X(HAZARD)

enum agent_branch_state {
#define BRANCH_STATE_ENUM(name) AT_##name,
    BRANCH_STATE_LIST(BRANCH_STATE_ENUM)
#undef BRANCH_STATE_ENUM
        AT_COUNT
};

/* The events, as X(name, source). The source is W for a task from the coordinator, A for the application, I for
 * internal. */
#define BRANCH_EVENT_LIST(X)                                                                 \
    X(TASK_PREPARE, W)                                                                       \
    X(TASK_COMMIT, W)                                                                        \
    X(TASK_ROLLBACK, W)                                                                      \
    X(TASK_RESOLVE_STAGED, W) /* asks for the final vote of a staged transaction's branch */ \
    X(STATEMENT, A)                                                                          \
    X(FINISH_ROLLBACK, A)                                                                    \
    X(FINISH_ONE_PHASE, A)                                                                   \
    X(TIMEOUT, I)     /* the application was silent for too long */                          \
    X(INCOMPLETE, I)  /* statements are missing, or another client began the branch */       \
    X(LOST, I)        /* the connection broke outside prepare and commit */                  \
    X(RETRY, I)       /* the pause after DO_RETRY_LATER is over */                           \
    X(RECONNECTED, I) /* the order to finish it was only for an earlier generation */        \
    X(FOUND, I)       /* a scan saw it prepared, in a list that is not out of date */        \
    X(DONE, I)        /* from here on: the resource's answers (enum rm_outcome) */           \
    X(ANSWERED_READ_ONLY, I)                                                                 \
    X(ANSWERED_REFUSED, I)                                                                   \
    X(ANSWERED_NOT_FOUND, I)                                                                 \
    X(ANSWERED_HEURISTIC_COMMIT, I)                                                          \
    X(ANSWERED_HEURISTIC_ROLLBACK, I)                                                        \
    X(ANSWERED_HAZARD, I)                                                                    \
    X(UNKNOWN, I)                                                                            \
    X(FAILED, I)

enum branch_event {
#define BRANCH_EVENT_ENUM(name, from) ON_##name,
    BRANCH_EVENT_LIST(BRANCH_EVENT_ENUM)
#undef BRANCH_EVENT_ENUM
        ON_COUNT
};

/* The actions of a rule, combined with `|`. A rule has at most one of the first eight, which call the
 * resource. */
enum branch_action {
    DO_EXEC = 1 << 0,           /* execute the statement */
    DO_PREPARE = 1 << 1,        /* prepare, on the branch's own connection */
    DO_ONE_PHASE = 1 << 2,      /* commit in one phase, on the branch's own connection */
    DO_ABANDON = 1 << 3,        /* roll the branch's own connection back */
    DO_FIND_PREPARED = 1 << 4,  /* ask the resource whether the gid is prepared */
    DO_RESOLVE_STAGED = 1 << 5, /* like DO_FIND_PREPARED, but also end the session that may still prepare it */
    DO_COMMIT = 1 << 6,         /* commit the gid, on any connection */
    DO_ROLLBACK = 1 << 7,       /* roll the gid back, on any connection */

    DO_REPORT = 1 << 8,        /* report the state to the coordinator: branch_report() */
    DO_REPORT_NO = 1 << 9,     /* report REFUSED to the coordinator, whatever the state */
    DO_REPORT_FOUND = 1 << 10, /* ask the coordinator what to do with the branch */
    DO_REPORT_STUCK = 1 << 11, /* report to the coordinator why the branch cannot be finished */
    DO_RETRY_LATER = 1 << 12,  /* raise RETRY after a pause that grows */
    DO_ANSWER = 1 << 13,       /* answer the application: branch_result() */
};

/* A row of the table: what happens in `state` on `event`. */
struct branch_rule {
    enum agent_branch_state state;
    enum branch_event event;
    enum agent_branch_state next;
    unsigned actions;
    const char *reason;
};

/* The rule for this event in this state. NULL: there is none. If the event came from the wire, that is a
 * protocol error; otherwise it is a bug in this program. */
const struct branch_rule *branch_on(enum agent_branch_state state, enum branch_event event);

/* All rules, for tests. */
const struct branch_rule *branch_rules(size_t *n);

/* The report for this state, as an enum report_kind; 0: this state is not reported. */
int branch_report(enum agent_branch_state state);
/* The result that the application gets in this state, as an enum tx_err. */
int branch_result(enum agent_branch_state state);

/* Whether the branch is prepared, or is being prepared. */
bool branch_is_voting(enum agent_branch_state state);
/* Whether the branch is over: nothing is under way, and nothing more happens without a new event from
 * outside. */
bool branch_is_final(enum agent_branch_state state);

/* Whether the event comes from another program. Such an event may arrive in a state that has no rule for it. */
bool branch_event_is_foreign(enum branch_event event);

const char *branch_state_name(enum agent_branch_state state);
const char *branch_event_name(enum branch_event event);

#endif
