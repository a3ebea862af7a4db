/* commit_fsm: the state machine of one transaction at the leader: prepare, decide, finish. Pure.
 *
 * The caller feeds it events (a vote, a logged decision, a report) and carries out the actions that it returns,
 * a set of enum commit_action. The state lasts only while this node leads. All durable state is in the ledger;
 * a new leader starts from there, with COMMIT_DECISION_LOGGED or COMMIT_STAGE_LOGGED. */
#ifndef ASSENT_LEADER_CORE_COMMIT_FSM_H
#define ASSENT_LEADER_CORE_COMMIT_FSM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/protocol/protocol.h"

enum commit_state {
    COMMIT_NEW,
    COMMIT_PREPARING, /* waits for the votes of remote branches */
    COMMIT_STAGING,   /* waits for the staged record to be logged */
    /* The transaction commits as soon as every branch is prepared. The leader waits for the client to confirm
     * that. */
    COMMIT_STAGED,
    /* The client of a staged transaction is silent, so agents check which branches are prepared. */
    COMMIT_INSPECTING,
    COMMIT_DECIDING,  /* waits for the proposed verdict to be logged */
    COMMIT_RESOLVING, /* the decision is logged, and the branches are being finished */
    COMMIT_ENDING,    /* every branch is finished; the end must be logged */
    COMMIT_OVER,
};

enum commit_event {
    COMMIT_ASKED,  /* the client requests the commit, and the leader's checks have passed */
    COMMIT_STAGE,  /* the client requests staging, and the leader's checks have passed */
    COMMIT_CHOSEN, /* the verdict needs no votes: it is an abort, or an operator's decision */
    /* A branch voted yes or read-only. If staged: the branch is prepared. */
    COMMIT_VOTED,
    /* A branch voted no. If staged: it is not prepared and never will be. */
    COMMIT_REFUSED,
    COMMIT_OVERDUE,       /* a vote did not come in time */
    COMMIT_CLIENT_SILENT, /* a staged transaction has timed out, or its session has ended */
    /* The ledger has a staged record and no decision. The caller has copied the record's branches. */
    COMMIT_STAGE_LOGGED,
    /* The ledger has a decision. The caller has copied the record's branches. */
    COMMIT_DECISION_LOGGED,
    COMMIT_PRESUMED, /* no decision can be logged any more, so abort is presumed */
    COMMIT_LOST,     /* it is unknown whether a proposal reached the log */
    COMMIT_REPORTED, /* a branch is finished, in whatever way */
    COMMIT_ENDED,    /* the transaction's end record is logged */
};

enum { COMMIT_STATES = COMMIT_OVER + 1, COMMIT_EVENTS = COMMIT_ENDED + 1 };

/* What the caller must do after a step, in this order. */
enum commit_action {
    COMMIT_DO_PREPARE = 1,        /* ask the remote branches for their votes */
    COMMIT_DO_RESOLVE_STAGED = 2, /* have agents check which branches are prepared */
    COMMIT_DO_PROPOSE = 4,        /* propose the verdict */
    COMMIT_DO_ANSWER = 8,         /* answer requests that wait for the decision */
    COMMIT_DO_HAND_OUT = 16,      /* have agents finish branches */
    COMMIT_DO_COMPLETE = 32,      /* answer requests that wait for completion, if it is reached */
    COMMIT_DO_END = 64,           /* log the end record with a later entry */
    COMMIT_DO_DROP = 128,         /* forget the transaction */
};

enum commit_branch_state {
    BRANCH_VOTING,          /* the branch has not voted yet; it is remote, or the transaction is staged */
    BRANCH_VOTED_YES,       /* prepared by its client (direct), or voted yes (remote) */
    BRANCH_VOTED_READ_ONLY, /* the branch wrote nothing and has ended */
    BRANCH_VOTED_NO,        /* the branch voted no and has rolled back */
    BRANCH_FINISHING,       /* the decision is logged and must be carried out */
    BRANCH_DONE,            /* the branch is finished, as decided or heuristically */
};

/* A branch commits only when all branches that come earlier in this order are finished
 * (docs/internals/architecture.md, "Redis commits last"). Rollbacks do not wait. */
enum commit_order {
    ORDER_FIRST = RANK_WRITER,       /* databases and services are ordered by their enum branch_rank */
    ORDER_UNKNOWN = RANK_LOCKER + 1, /* an unregistered resource, which may or may not be Redis */
    ORDER_LAST,                      /* Redis and brokers */
};

/* The strings are borrowed from the caller as long as the branch exists. */
struct commit_branch {
    uint16_t number;
    uint8_t kind;  /* enum branch_kind */
    uint8_t state; /* enum commit_branch_state */
    uint8_t order; /* enum commit_order; the caller sets it before COMMIT_DECISION_LOGGED */
    const char *resource;
    const char *evidence; /* may be NULL */
};

struct commit_fsm {
    enum commit_state state;
    /* First the requested verdict, then the proposed one, and finally the logged one. May be VERDICT_STAGED. */
    enum verdict verdict;
    bool agents_finish; /* agents finish direct branches too */
    size_t n;
    /* Borrowed from the caller, who may replace the array before COMMIT_DECISION_LOGGED and
     * COMMIT_STAGE_LOGGED. */
    struct commit_branch *branches;
    const char *why; /* the reason for the last step, a string constant */
};

/* Initializes the state machine. The caller must have filled in branches[0..n). */
void commit_fsm_init(struct commit_fsm *c, enum verdict verdict, bool agents_finish,
                     struct commit_branch *branches, size_t n);
void commit_branch_init(struct commit_branch *b, const struct branch_ref *ref, enum commit_branch_state state);

/* Makes one step and returns its actions. A pair of state and event that the table does not list is a bug and
 * ends the program. Votes and reports from outside must go through the functions below, which ignore late and
 * duplicate ones. */
unsigned commit_fsm_step(struct commit_fsm *c, enum commit_event event);
/* One row of the transition table, for tests. A step copies its row's `reason` to struct commit_fsm's `why`. */
struct commit_row {
    enum commit_state state, next;
    enum commit_event event;
    const char *reason;
};
/* Writes row `i` of the table, or returns false if there are fewer rows. */
bool commit_fsm_get_row(size_t i, struct commit_row *out);

/* Returns the branch with this number in this resource, or NULL. */
struct commit_branch *commit_fsm_find(const struct commit_fsm *c, uint16_t number, const char *resource);
/* Returns whether the transaction is staged and no verdict is proposed yet. */
bool commit_fsm_staged(const struct commit_fsm *c);

/* Returns an unfinished branch that a commit at this place in the order must wait for, or NULL. A branch with a
 * heuristic outcome is finished. */
const struct commit_branch *commit_fsm_awaited(const struct commit_fsm *c, enum commit_order order);
/* Returns whether the branch is unfinished, and must wait for another one. */
bool commit_fsm_is_waiting(const struct commit_fsm *c, const struct commit_branch *b);
/* Returns whether the transaction's client has the branch's connection. Agents or services finish the others.
 */
bool commit_branch_is_with_client(const struct commit_branch *b);
/* Returns whether the branch is in a broker, and its transaction has the decision COMMIT. */
bool commit_branch_is_brokers_commit(const struct commit_branch *b);
/* Returns whether a branch waits for one that its client may finish. */
bool commit_fsm_awaits_client(const struct commit_fsm *c);

/* Takes a branch's vote: BRANCH_VOTED_YES (with its evidence, which may be NULL), BRANCH_VOTED_READ_ONLY or
 * BRANCH_VOTED_NO. Returns the actions. If ABORT is logged already, a "no" also means that the branch is
 * finished. */
unsigned commit_fsm_vote(struct commit_fsm *c, struct commit_branch *b, enum commit_branch_state vote,
                         const char *evidence);
/* The branch is finished. Returns the actions. */
unsigned commit_fsm_report(struct commit_fsm *c, struct commit_branch *b);
/* The client has finished all its own direct branches. Returns the actions. */
unsigned commit_fsm_report_direct(struct commit_fsm *c);

/* Returns whether a request with WAIT_COMPLETED can be answered: the decision is logged, and agents have
 * finished all branches that they must finish. */
bool commit_fsm_completed(const struct commit_fsm *c);
/* The same, for the branches up to this place in the order. */
bool commit_fsm_completed_up_to(const struct commit_fsm *c, enum commit_order order);

/* Writes the branches for the decision's record to `out`, which has room for c->n, and returns how many there
 * are. Branches that voted read-only or no have ended, and are left out. */
size_t commit_fsm_decided_branches(const struct commit_fsm *c, struct branch_ref *out);

const char *commit_fsm_state_name(enum commit_state s);

#endif
