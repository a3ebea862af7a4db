/* branch_fsm: holds the table of a branch's state changes, which defines all behaviour, and looks up its rows.
 */
#include "participant/agent/branch_fsm.h"

#include "libtx/shared/protocol/wire.h"

/* Short names for the table. */
#define ROW(state, event, next, actions, reason)               \
    {                                                          \
        AT_##state, ON_##event, AT_##next, (actions), (reason) \
    }
#define EXEC DO_EXEC
#define PREPARE DO_PREPARE
#define ONE_PHASE_COMMIT DO_ONE_PHASE
#define ABANDON DO_ABANDON
#define FIND DO_FIND_PREPARED
#define RESOLVE DO_RESOLVE_STAGED
#define COMMIT DO_COMMIT
#define ROLLBACK DO_ROLLBACK
#define REPORT DO_REPORT
#define REPORT_NO DO_REPORT_NO
#define ASK DO_REPORT_FOUND
#define STUCK DO_REPORT_STUCK
#define LATER DO_RETRY_LATER
#define ANSWER DO_ANSWER

/* The log prints the reasons, so they keep their released words: a "proof" is the branch's evidence, and
 * "settling" is resolving. */
static const struct branch_rule agent_branch_rules[] = {
    ROW(NONE, STATEMENT, ACTIVE, EXEC, "its first statement begins it"),
    ROW(NONE, TASK_PREPARE, LOOKING, FIND, "it may have been prepared before a restart"),
    ROW(NONE, TASK_COMMIT, COMMITTING, COMMIT, "a direct branch, or prepared before a restart"),
    ROW(NONE, TASK_ROLLBACK, ROLLING_BACK, ROLLBACK, "a direct branch, or prepared before a restart"),
    ROW(NONE, TASK_RESOLVE_STAGED, RESOLVING, RESOLVE, "staged: is it prepared, or can it still become so?"),
    ROW(NONE, FINISH_ROLLBACK, ROLLED_BACK, ANSWER, "there is nothing to roll back"),

    ROW(ACTIVE, STATEMENT, ACTIVE, EXEC, "the next statement"),
    ROW(ACTIVE, TASK_PREPARE, PREPARING, PREPARE, "phase one; or its last statement was executed"),
    ROW(ACTIVE, TASK_COMMIT, COMMIT_PENDING, ABANDON, "its vote came before a restart: this is a duplicate"),
    ROW(ACTIVE, TASK_ROLLBACK, ABANDONING, ABANDON, "the transaction is aborted"),
    ROW(ACTIVE, FINISH_ROLLBACK, ABANDONING, ABANDON, "the application rolls back"),
    ROW(ACTIVE, FINISH_ONE_PHASE, ONE_PHASE, ONE_PHASE_COMMIT, "the only branch of its transaction"),
    ROW(ACTIVE, TIMEOUT, ABANDONING, ABANDON, "the application was silent for too long"),
    ROW(ACTIVE, INCOMPLETE, ABANDONING, ABANDON | REPORT_NO,
        "a duplicate of its first statement began it again"),
    ROW(ACTIVE, LOST, ROLLED_BACK, 0, "the server rolls back what was not prepared"),
    ROW(ACTIVE, FOUND, DROPPING_DUPLICATE, ABANDON, "prepared before a restart: this is a duplicate"),

    ROW(DROPPING_DUPLICATE, DONE, PREPARED, ASK, "the duplicate is gone; the branch is in doubt"),
    ROW(DROPPING_DUPLICATE, UNKNOWN, PREPARED, ASK, "the duplicate is gone; the branch is in doubt"),
    ROW(DROPPING_DUPLICATE, ANSWERED_HEURISTIC_COMMIT, PREPARED, ASK,
        "finished meanwhile; the coordinator knows"),
    ROW(DROPPING_DUPLICATE, TASK_PREPARE, DROPPING_DUPLICATE, 0, "votes when it is asked again"),
    ROW(DROPPING_DUPLICATE, TASK_COMMIT, COMMIT_PENDING, 0, "as soon as the duplicate is gone"),
    ROW(DROPPING_DUPLICATE, TASK_ROLLBACK, ROLLBACK_PENDING, 0, "as soon as the duplicate is gone"),
    ROW(DROPPING_DUPLICATE, FOUND, DROPPING_DUPLICATE, 0, "an earlier scan saw it"),

    ROW(ABANDONING, DONE, ROLLED_BACK, REPORT | ANSWER, "rolled back"),
    ROW(ABANDONING, UNKNOWN, PREPARED, ASK | ANSWER, "it was a duplicate; the branch itself is prepared"),
    ROW(ABANDONING, ANSWERED_HEURISTIC_COMMIT, HEURISTIC_COMMIT, REPORT | ANSWER,
        "it was a duplicate of one that is committed, or somebody committed it"),
    ROW(ABANDONING, TASK_COMMIT, COMMIT_PENDING, 0, "its vote came before a restart: this is a duplicate"),
    ROW(ABANDONING, STATEMENT, ABANDONING, ANSWER, "too late"),
    ROW(ABANDONING, TASK_PREPARE, ABANDONING, REPORT_NO, "it can no longer be prepared"),
    ROW(ABANDONING, TASK_ROLLBACK, ABANDONING, 0, "under way"),
    ROW(ABANDONING, FINISH_ROLLBACK, ABANDONING, 0, "under way; answered when the branch ends"),
    ROW(ABANDONING, FINISH_ONE_PHASE, ABANDONING, 0, "answered when the branch ends: rolled back"),

    ROW(ONE_PHASE, DONE, COMMITTED, ANSWER, "committed"),
    ROW(ONE_PHASE, ANSWERED_REFUSED, ROLLED_BACK, ANSWER, "the resource rolled it back"),
    ROW(ONE_PHASE, UNKNOWN, ONE_PHASE_UNKNOWN, ANSWER, "the connection broke; the proof shows the outcome"),
    ROW(ONE_PHASE, FINISH_ONE_PHASE, ONE_PHASE, 0, "a duplicate; answered when the branch ends"),
    ROW(ONE_PHASE_UNKNOWN, FINISH_ONE_PHASE, ONE_PHASE_UNKNOWN, ANSWER,
        "still not known; the proof shows the outcome"),
    ROW(ONE_PHASE_UNKNOWN, FOUND, PREPARED, ASK, "it was prepared first, and the commit was lost"),

    ROW(PREPARING, DONE, PREPARED, REPORT, "votes yes"),
    ROW(PREPARING, ANSWERED_READ_ONLY, READ_ONLY, REPORT, "votes read-only"),
    ROW(PREPARING, ANSWERED_REFUSED, REFUSED, REPORT, "votes no"),
    ROW(PREPARING, UNKNOWN, LOOKING, FIND, "the connection broke: it may be prepared"),
    ROW(PREPARING, TASK_PREPARE, PREPARING, 0, "a duplicate; its vote is under way"),
    ROW(PREPARING, TASK_ROLLBACK, ROLLBACK_PENDING, 0,
        "aborted without this vote; first see what prepare does"),
    ROW(PREPARING, FINISH_ROLLBACK, ROLLBACK_PENDING, 0,
        "its last statement prepares it; no commit was asked for"),
    ROW(PREPARING, INCOMPLETE, PREPARING, REPORT_NO, "another client's last statement prepares it"),
    ROW(PREPARING, FOUND, PREPARING, 0, "its vote is under way"),

    ROW(LOOKING, DONE, PREPARED, REPORT, "is prepared: votes yes"),
    ROW(LOOKING, ANSWERED_NOT_FOUND, REFUSED, REPORT, "it can no longer be prepared: votes no"),
    ROW(LOOKING, UNKNOWN, LOOKING, LATER, "it cannot vote until the resource answers"),
    ROW(LOOKING, RETRY, LOOKING, FIND, "looks again"),
    ROW(LOOKING, TASK_PREPARE, LOOKING, 0, "a duplicate; its vote is under way"),
    ROW(LOOKING, TASK_ROLLBACK, ROLLBACK_PENDING, 0, "aborted without this vote"),
    ROW(LOOKING, TASK_COMMIT, COMMIT_PENDING, 0, "its vote was counted before a restart"),
    ROW(LOOKING, FINISH_ROLLBACK, ROLLBACK_PENDING, 0,
        "its last statement prepared it; no commit was asked for"),
    ROW(LOOKING, INCOMPLETE, LOOKING, REPORT_NO, "another client's last statement prepared it"),
    ROW(LOOKING, FOUND, LOOKING, 0, "its vote is under way"),

    ROW(RESOLVING, DONE, PREPARED, REPORT, "is prepared: votes yes"),
    ROW(RESOLVING, ANSWERED_NOT_FOUND, REFUSED, REPORT, "it can no longer be prepared: votes no"),
    /* Waits for the leader after a failure, and never retries by itself. Another agent may have resolved the
     * branch, and the session that a retry would end may be doing other work by then. */
    ROW(RESOLVING, UNKNOWN, UNRESOLVED, 0, "no vote; the coordinator asks again if it needs one"),
    ROW(RESOLVING, FAILED, UNRESOLVED, STUCK, "its session cannot be ended: no vote, and reports why"),
    ROW(RESOLVING, TASK_RESOLVE_STAGED, RESOLVING, 0, "a duplicate; its vote is under way"),
    ROW(RESOLVING, TASK_ROLLBACK, ROLLBACK_PENDING, 0, "aborted without this vote"),
    ROW(RESOLVING, TASK_COMMIT, COMMIT_PENDING, 0, "committed without this vote"),
    ROW(RESOLVING, FOUND, RESOLVING, 0, "its vote is under way"),

    ROW(PREPARED, TASK_PREPARE, PREPARED, REPORT, "a duplicate: votes again"),
    ROW(PREPARED, TASK_RESOLVE_STAGED, PREPARED, REPORT, "found prepared, or a duplicate: votes yes"),
    ROW(PREPARED, TASK_COMMIT, COMMITTING, COMMIT, "phase two"),
    ROW(PREPARED, TASK_ROLLBACK, ROLLING_BACK, ROLLBACK, "phase two"),
    ROW(PREPARED, FINISH_ROLLBACK, ROLLING_BACK, ROLLBACK,
        "its last statement prepared it; no commit was asked for"),
    ROW(PREPARED, INCOMPLETE, PREPARED, REPORT_NO,
        "another client's last statement prepared it; the next scan asks for the decision"),
    ROW(PREPARED, FOUND, PREPARED, ASK, "in doubt for a while: asks for the decision"),

    ROW(ROLLBACK_PENDING, DONE, ROLLING_BACK, ROLLBACK, "is prepared"),
    ROW(ROLLBACK_PENDING, ANSWERED_READ_ONLY, ROLLED_BACK, REPORT | ANSWER, "it wrote nothing"),
    ROW(ROLLBACK_PENDING, ANSWERED_REFUSED, ROLLED_BACK, REPORT | ANSWER, "rolled back already"),
    ROW(ROLLBACK_PENDING, ANSWERED_NOT_FOUND, ROLLED_BACK, REPORT | ANSWER, "rolled back already"),
    ROW(ROLLBACK_PENDING, ANSWERED_HEURISTIC_COMMIT, HEURISTIC_COMMIT, REPORT | ANSWER,
        "somebody committed it"),
    ROW(ROLLBACK_PENDING, UNKNOWN, ROLLING_BACK, ROLLBACK, "may be prepared; a scan catches a late prepare"),
    ROW(ROLLBACK_PENDING, RETRY, ROLLING_BACK, ROLLBACK, "may be prepared; a scan catches a late prepare"),
    ROW(ROLLBACK_PENDING, FAILED, ROLLING_BACK, ROLLBACK, "may be prepared; a scan catches a late prepare"),
    ROW(ROLLBACK_PENDING, TASK_RESOLVE_STAGED, ROLLBACK_PENDING, 0, "a late duplicate; it is aborted"),
    ROW(ROLLBACK_PENDING, TASK_PREPARE, ROLLBACK_PENDING, 0, "a late duplicate; it is aborted"),
    ROW(ROLLBACK_PENDING, TASK_ROLLBACK, ROLLBACK_PENDING, 0, "a duplicate"),
    ROW(ROLLBACK_PENDING, FINISH_ROLLBACK, ROLLBACK_PENDING, 0, "answered when the branch ends"),
    ROW(ROLLBACK_PENDING, FOUND, ROLLBACK_PENDING, 0, "about to be rolled back"),

    ROW(COMMIT_PENDING, DONE, COMMITTING, COMMIT, "it is prepared, or the duplicate is rolled back"),
    ROW(COMMIT_PENDING, ANSWERED_NOT_FOUND, COMMITTING, COMMIT, "the commit will check the proof"),
    ROW(COMMIT_PENDING, ANSWERED_HEURISTIC_COMMIT, COMMITTING, COMMIT,
        "a duplicate was in the way; it is committed"),
    ROW(COMMIT_PENDING, UNKNOWN, COMMITTING, COMMIT, "the commit will show whether it is prepared"),
    ROW(COMMIT_PENDING, RETRY, COMMITTING, COMMIT, "the commit will show whether it is prepared"),
    ROW(COMMIT_PENDING, FAILED, COMMITTING, COMMIT, "the commit will show whether it is prepared"),
    ROW(COMMIT_PENDING, TASK_RESOLVE_STAGED, COMMIT_PENDING, 0, "a late duplicate"),
    ROW(COMMIT_PENDING, TASK_PREPARE, COMMIT_PENDING, 0, "a late duplicate"),
    ROW(COMMIT_PENDING, TASK_COMMIT, COMMIT_PENDING, 0, "a duplicate"),
    ROW(COMMIT_PENDING, FOUND, COMMIT_PENDING, 0, "about to be committed"),

    ROW(COMMITTING, DONE, COMMITTED, REPORT, "committed"),
    ROW(COMMITTING, ANSWERED_HEURISTIC_ROLLBACK, HEURISTIC_ROLLBACK, REPORT, "somebody rolled it back"),
    ROW(COMMITTING, ANSWERED_HAZARD, HAZARD, REPORT, "not there, and no proof"),
    ROW(COMMITTING, UNKNOWN, COMMITTING, LATER, "in doubt; tries again"),
    ROW(COMMITTING, FAILED, COMMITTING, LATER | STUCK, "retries for ever, and reports why"),
    ROW(COMMITTING, RECONNECTED, UNRESOLVED, 0,
        "it may have been given up; if not, the coordinator asks again"),
    ROW(COMMITTING, RETRY, COMMITTING, COMMIT, "tries again"),
    ROW(COMMITTING, TASK_COMMIT, COMMITTING, 0, "a duplicate; it is under way"),
    ROW(COMMITTING, TASK_PREPARE, COMMITTING, 0, "a late duplicate"),
    ROW(COMMITTING, TASK_RESOLVE_STAGED, COMMITTING, 0, "a late duplicate"),
    ROW(COMMITTING, FOUND, COMMITTING, 0, "it is under way"),

    ROW(ROLLING_BACK, DONE, ROLLED_BACK, REPORT | ANSWER, "rolled back"),
    ROW(ROLLING_BACK, ANSWERED_NOT_FOUND, ROLLED_BACK, REPORT | ANSWER,
        "never prepared, or rolled back before"),
    ROW(ROLLING_BACK, ANSWERED_HEURISTIC_COMMIT, HEURISTIC_COMMIT, REPORT | ANSWER, "somebody committed it"),
    ROW(ROLLING_BACK, UNKNOWN, ROLLING_BACK, LATER, "in doubt; tries again"),
    ROW(ROLLING_BACK, FAILED, ROLLING_BACK, LATER | STUCK, "retries for ever, and reports why"),
    ROW(ROLLING_BACK, RECONNECTED, UNRESOLVED, ANSWER,
        "this server may lack its commit; the next scan asks again"),
    ROW(ROLLING_BACK, RETRY, ROLLING_BACK, ROLLBACK, "tries again"),
    ROW(ROLLING_BACK, TASK_ROLLBACK, ROLLING_BACK, 0, "a duplicate; it is under way"),
    ROW(ROLLING_BACK, TASK_PREPARE, ROLLING_BACK, 0, "a late duplicate"),
    ROW(ROLLING_BACK, TASK_RESOLVE_STAGED, ROLLING_BACK, 0, "a late duplicate"),
    ROW(ROLLING_BACK, FINISH_ROLLBACK, ROLLING_BACK, 0, "answered when the branch ends"),
    ROW(ROLLING_BACK, FOUND, ROLLING_BACK, 0, "it is under way"),

    ROW(READ_ONLY, TASK_PREPARE, READ_ONLY, REPORT, "a duplicate: votes again"),
    ROW(READ_ONLY, TASK_COMMIT, COMMITTED, REPORT, "it was committed in phase one"),
    ROW(READ_ONLY, TASK_ROLLBACK, ROLLED_BACK, REPORT, "it wrote nothing"),
    ROW(READ_ONLY, FINISH_ROLLBACK, READ_ONLY, ANSWER, "it wrote nothing"),

    ROW(REFUSED, TASK_PREPARE, REFUSED, REPORT, "a duplicate: votes again"),
    ROW(REFUSED, TASK_RESOLVE_STAGED, RESOLVING, RESOLVE, "checks again, since the vote may be outdated"),
    ROW(REFUSED, FINISH_ROLLBACK, REFUSED, ANSWER, "rolled back already"),
    ROW(REFUSED, TASK_ROLLBACK, ROLLING_BACK, ROLLBACK, "it may have turned up prepared since"),
    ROW(REFUSED, TASK_COMMIT, COMMITTING, COMMIT, "a vote before a restart was counted; the proof shows it"),
    ROW(REFUSED, FOUND, PREPARED, ASK, "it turned up prepared after all"),

    ROW(UNRESOLVED, TASK_RESOLVE_STAGED, RESOLVING, RESOLVE, "asked again: still staged"),
    ROW(UNRESOLVED, TASK_ROLLBACK, ROLLING_BACK, ROLLBACK, "aborted without this vote"),
    ROW(UNRESOLVED, TASK_COMMIT, COMMITTING, COMMIT, "committed without this vote"),
    ROW(UNRESOLVED, FOUND, UNRESOLVED, ASK, "reports it, but votes only after settling"),

    ROW(COMMITTED, TASK_COMMIT, COMMITTED, REPORT, "a duplicate: reported again"),
    ROW(COMMITTED, TASK_PREPARE, COMMITTED, 0, "a late duplicate"),
    ROW(COMMITTED, TASK_RESOLVE_STAGED, COMMITTED, 0, "a late duplicate"),
    ROW(COMMITTED, FINISH_ONE_PHASE, COMMITTED, ANSWER, "a duplicate: reported again"),
    ROW(COMMITTED, FOUND, PREPARED, ASK, "the resource went back in time: asks for the decision"),

    ROW(ROLLED_BACK, TASK_ROLLBACK, ROLLING_BACK, ROLLBACK, "it may have turned up prepared since"),
    ROW(ROLLED_BACK, TASK_COMMIT, COMMITTING, COMMIT,
        "a vote before a restart was counted; the proof shows it"),
    ROW(ROLLED_BACK, TASK_PREPARE, ROLLED_BACK, REPORT_NO, "its work is gone: votes no"),
    ROW(ROLLED_BACK, TASK_RESOLVE_STAGED, RESOLVING, RESOLVE,
        "nothing was there; its session may still prepare it"),
    ROW(ROLLED_BACK, STATEMENT, ROLLED_BACK, ANSWER, "too late"),
    ROW(ROLLED_BACK, FINISH_ROLLBACK, ROLLED_BACK, ANSWER, "a duplicate: reported again"),
    ROW(ROLLED_BACK, FINISH_ONE_PHASE, ROLLED_BACK, ANSWER, "too late"),
    ROW(ROLLED_BACK, FOUND, PREPARED, ASK, "its prepare was still on the way: asks for the decision"),

    ROW(HEURISTIC_COMMIT, TASK_COMMIT, COMMITTING, COMMIT,
        "a duplicate of it was given up; committing shows the outcome"),
    ROW(HEURISTIC_COMMIT, TASK_ROLLBACK, HEURISTIC_COMMIT, REPORT, "a duplicate: reported again"),
    ROW(HEURISTIC_COMMIT, FINISH_ROLLBACK, HEURISTIC_COMMIT, ANSWER, "too late, or a duplicate"),
    ROW(HEURISTIC_COMMIT, FOUND, PREPARED, ASK, "the resource went back in time: asks for the decision"),
    ROW(HEURISTIC_ROLLBACK, TASK_COMMIT, HEURISTIC_ROLLBACK, REPORT, "a duplicate: reported again"),
    ROW(HEURISTIC_ROLLBACK, FOUND, PREPARED, ASK, "the resource went back in time: asks for the decision"),
    ROW(HAZARD, TASK_COMMIT, COMMITTING, COMMIT, "looks again; it may have turned up"),
    ROW(HAZARD, FOUND, PREPARED, ASK, "it turned up prepared after all"),
};

enum { BRANCH_RULES = sizeof agent_branch_rules / sizeof *agent_branch_rules };

const struct branch_rule *branch_on(enum agent_branch_state state, enum branch_event event)
{
    for (size_t i = 0; i < BRANCH_RULES; i++) {
        if (agent_branch_rules[i].state == state && agent_branch_rules[i].event == event)
            return &agent_branch_rules[i];
    }
    return NULL;
}

const struct branch_rule *branch_rules(size_t *n)
{
    *n = BRANCH_RULES;
    return agent_branch_rules;
}

int branch_report(enum agent_branch_state state)
{
    static const int kinds[AT_COUNT] = {
        [AT_PREPARED] = REPORT_PREPARED,
        [AT_READ_ONLY] = REPORT_READ_ONLY,
        [AT_REFUSED] = REPORT_REFUSED,
        [AT_COMMITTED] = REPORT_COMMITTED,
        [AT_ROLLED_BACK] = REPORT_ROLLED_BACK,
        [AT_HEURISTIC_COMMIT] = REPORT_HEURISTIC_COMMIT,
        [AT_HEURISTIC_ROLLBACK] = REPORT_HEURISTIC_ROLLBACK,
        [AT_HAZARD] = REPORT_HAZARD,
    };

    return kinds[state];
}

int branch_result(enum agent_branch_state state)
{
    switch (state) {
    case AT_COMMITTED:
        return TX_OK;
    case AT_ABANDONING:
    case AT_READ_ONLY:
    case AT_REFUSED:
    case AT_ROLLED_BACK:
        return TX_EROLLBACK;
    default:
        return TX_EINDOUBT;
    }
}

bool branch_is_voting(enum agent_branch_state state)
{
    return state == AT_PREPARING || state == AT_LOOKING || state == AT_PREPARED;
}

bool branch_is_final(enum agent_branch_state state)
{
    return state == AT_ONE_PHASE_UNKNOWN || state >= AT_READ_ONLY;
}

bool branch_event_is_foreign(enum branch_event event)
{
    enum { W = true, A = true, I = false };
    static const bool foreign[] = {
#define BRANCH_EVENT_FROM(name, from) from,
        BRANCH_EVENT_LIST(BRANCH_EVENT_FROM)
#undef BRANCH_EVENT_FROM
    };

    return foreign[event];
}

const char *branch_state_name(enum agent_branch_state state)
{
    static const char *const names[] = {
#define BRANCH_STATE_NAME(name) #name,
        BRANCH_STATE_LIST(BRANCH_STATE_NAME)
#undef BRANCH_STATE_NAME
    };
    /* The log keeps the names that it was released with. */
    static const char *const released_names[sizeof names / sizeof *names] = {
        [AT_RESOLVING] = "SETTLING",
        [AT_UNRESOLVED] = "UNSETTLED",
    };

    return released_names[state] != NULL ? released_names[state] : names[state];
}

const char *branch_event_name(enum branch_event event)
{
    static const char *const names[] = {
#define BRANCH_EVENT_NAME(name, from) #name,
        BRANCH_EVENT_LIST(BRANCH_EVENT_NAME)
#undef BRANCH_EVENT_NAME
    };
    /* The log names tasks after the WORK message that brings them. */
    static const char *const task_names[sizeof names / sizeof *names] = {
        [ON_TASK_PREPARE] = "WORK_PREPARE",
        [ON_TASK_COMMIT] = "WORK_COMMIT",
        [ON_TASK_ROLLBACK] = "WORK_ROLLBACK",
        [ON_TASK_RESOLVE_STAGED] = "WORK_SETTLE",
    };

    return task_names[event] != NULL ? task_names[event] : names[event];
}
