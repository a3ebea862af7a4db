/* test_branch_fsm: the rules that every row of the agent's state machine must keep, and a walk through all
 * reachable states. The walk checks that operations never overlap, that every answer of the resource has a row,
 * that a decision is never reversed, and that no branch gets stuck. */
#include <string.h>

#include "libtx/shared/protocol/wire.h"
#include "participant/agent/branch_fsm.h"
#include "tests/lib/test.h"

enum {
    OPERATIONS =
        DO_PREPARE | DO_ONE_PHASE | DO_ABANDON | DO_FIND_PREPARED | DO_RESOLVE_STAGED | DO_COMMIT | DO_ROLLBACK
};

/* rules for every row */

static const struct branch_rule *rows, *rows_end;

#define assert_rule(r, rule)                                                                              \
    do {                                                                                                  \
        if (!(rule))                                                                                      \
            fail_msg("%s on %s breaks: %s", branch_state_name((r)->state), branch_event_name((r)->event), \
                     #rule);                                                                              \
    } while (0)

FIXTURE(get_rows)
{
    size_t n;

    rows = branch_rules(&n);
    rows_end = rows + n;
}

static bool does(const struct branch_rule *r, unsigned actions)
{
    return (r->actions & actions) != 0;
}

static bool enters(const struct branch_rule *r, enum agent_branch_state state)
{
    return r->state != state && r->next == state;
}

static bool must_commit(enum agent_branch_state s)
{
    return s == AT_COMMIT_PENDING || s == AT_COMMITTING;
}

static bool must_roll_back(enum agent_branch_state s)
{
    return s == AT_ROLLBACK_PENDING || s == AT_ROLLING_BACK;
}

static bool asks_for_rollback(enum branch_event e)
{
    return e == ON_TASK_ROLLBACK || e == ON_FINISH_ROLLBACK;
}

static bool asks_for_vote(enum branch_event e)
{
    return e == ON_TASK_PREPARE || e == ON_TASK_RESOLVE_STAGED;
}

static bool is_answer(enum branch_event e)
{
    return e >= ON_DONE;
}

/* Whether the branch does nothing until the next event from outside. */
static bool is_idle(enum agent_branch_state s)
{
    return s == AT_NONE || s == AT_ACTIVE || s == AT_PREPARED || branch_is_final(s);
}

SUITE(.open = get_rows);

TEST(test_each_row_is_found_and_has_a_reason)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++)
        assert_rule(r, branch_on(r->state, r->event) == r && *r->reason != '\0');
}

TEST(test_a_prepared_branch_waits_for_a_decision)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        if (r->state == AT_PREPARED)
            assert_rule(r, r->next == AT_PREPARED || must_commit(r->next) || must_roll_back(r->next));
        if (must_commit(r->next) || does(r, DO_COMMIT))
            assert_rule(r, must_commit(r->next) && (must_commit(r->state) || r->event == ON_TASK_COMMIT));
        if (must_roll_back(r->next) || does(r, DO_ROLLBACK))
            assert_rule(r,
                        must_roll_back(r->next) && (must_roll_back(r->state) || asks_for_rollback(r->event)));
    }
}

/* The agent works on a decision until it can report an outcome. */
TEST(test_a_decision_is_never_forgotten)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        bool reports_outcome = does(r, DO_REPORT) && r->next >= AT_COMMITTED;

        if (r->event == ON_RECONNECTED)
            continue; /* the order was only for one server */
        if (r->event == ON_TASK_COMMIT || must_commit(r->state))
            assert_rule(r, must_commit(r->next) || (reports_outcome && r->next != AT_ROLLED_BACK));
        if (r->event == ON_TASK_ROLLBACK || must_roll_back(r->state) ||
            (r->event == ON_FINISH_ROLLBACK && branch_is_voting(r->state)))
            assert_rule(r, must_roll_back(r->next) || r->next == AT_ABANDONING ||
                               (reports_outcome && r->next != AT_COMMITTED));
    }
}

/* In these states the branch may be prepared, perhaps since before a restart, and no decision has come. */
TEST(test_either_decision_is_carried_out)
{
    static const enum agent_branch_state undecided[] = {AT_NONE,     AT_ACTIVE,    AT_DROPPING_DUPLICATE,
                                                        AT_LOOKING,  AT_RESOLVING, AT_UNRESOLVED,
                                                        AT_PREPARED, AT_REFUSED,   AT_ROLLED_BACK};

    for (size_t i = 0; i < sizeof undecided / sizeof *undecided; i++) {
        const struct branch_rule *commit = branch_on(undecided[i], ON_TASK_COMMIT),
                                 *rollback = branch_on(undecided[i], ON_TASK_ROLLBACK);

        if (commit == NULL || rollback == NULL || !must_commit(commit->next) || branch_is_final(rollback->next))
            fail_msg("%s ignores a decision", branch_state_name(undecided[i]));
    }
}

TEST(test_unknown_is_neither_success_nor_failure)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        if (r->event != ON_UNKNOWN && r->event != ON_FAILED)
            continue;
        assert_rule(r, !does(r, DO_REPORT | DO_REPORT_NO));
        assert_rule(r, branch_result(r->next) == TX_EINDOUBT);
        assert_rule(r, !branch_is_final(r->next) || branch_report(r->next) == 0);
        assert_rule(r, does(r, DO_REPORT_STUCK) == (r->event == ON_FAILED && !does(r, OPERATIONS)));
    }
}

TEST(test_only_the_resource_establishes_an_outcome)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        bool has_voted_read_only = r->state == AT_READ_ONLY, done = r->event == ON_DONE;
        bool is_gone = r->event == ON_ANSWERED_REFUSED || r->event == ON_ANSWERED_NOT_FOUND;
        bool rolls_back = r->state == AT_ABANDONING || r->state == AT_ROLLING_BACK;
        bool has_no_work = r->state == AT_NONE || r->event == ON_LOST || r->event == ON_ANSWERED_READ_ONLY;

        if (enters(r, AT_COMMITTED) && !has_voted_read_only)
            assert_rule(r, done && (r->state == AT_COMMITTING || r->state == AT_ONE_PHASE));
        if (enters(r, AT_ROLLED_BACK) && !has_voted_read_only)
            assert_rule(r, (done && rolls_back) || is_gone || has_no_work);
        assert_rule(r, !enters(r, AT_REFUSED) || is_gone);
        assert_rule(r, !enters(r, AT_READ_ONLY) || r->event == ON_ANSWERED_READ_ONLY);
        assert_rule(r, !enters(r, AT_HEURISTIC_COMMIT) || r->event == ON_ANSWERED_HEURISTIC_COMMIT);
        assert_rule(r, enters(r, AT_HEURISTIC_ROLLBACK) == (r->event == ON_ANSWERED_HEURISTIC_ROLLBACK));
        assert_rule(r, enters(r, AT_HAZARD) == (r->event == ON_ANSWERED_HAZARD));
    }
}

/* A branch that turns up prepared in any other way is reported as discovered, which is no vote. */
TEST(test_a_vote_is_the_resources_answer)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        bool votes = r->state == AT_PREPARING || r->state == AT_LOOKING || r->state == AT_RESOLVING;

        assert_rule(r, (votes && r->event == ON_DONE) == (enters(r, AT_PREPARED) && does(r, DO_REPORT)));
        assert_rule(r, !enters(r, AT_PREPARED) || does(r, DO_REPORT) != does(r, DO_REPORT_FOUND));
        assert_rule(r, !does(r, DO_REPORT) || !does(r, DO_REPORT_NO | DO_REPORT_FOUND));
        assert_rule(r, !votes || r->next != AT_ROLLED_BACK); /* a no vote is REFUSED */
        if (r->event == ON_TASK_PREPARE && branch_report(r->state) != 0)
            assert_rule(r, r->next == r->state); /* asking again changes no vote */
        assert_rule(r, r->event != ON_INCOMPLETE || does(r, DO_REPORT_NO));
        if (does(r, DO_REPORT_NO) && r->event != ON_INCOMPLETE)
            assert_rule(r, r->event == ON_TASK_PREPARE && branch_result(r->state) == TX_EROLLBACK);
    }
}

/* Resolving ends a database session, so it needs the coordinator's request. Only it makes a no vote final. */
TEST(test_a_staged_branch_is_resolved_on_request)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        bool may_be_unprepared = is_idle(r->state) && r->state != AT_PREPARED && r->state != AT_COMMITTED;

        assert_rule(r, does(r, DO_RESOLVE_STAGED) == (r->event == ON_TASK_RESOLVE_STAGED && may_be_unprepared));
    }
}

TEST(test_only_an_active_branch_uses_its_connection)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        bool active = r->state == AT_ACTIVE;

        assert_rule(r, does(r, DO_EXEC) == (r->event == ON_STATEMENT && (active || r->state == AT_NONE)));
        assert_rule(r, does(r, DO_EXEC) == (r->next == AT_ACTIVE));
        assert_rule(r, does(r, DO_PREPARE) == (active && r->event == ON_TASK_PREPARE));
        assert_rule(r, does(r, DO_ONE_PHASE) == (active && r->event == ON_FINISH_ONE_PHASE));
        assert_rule(r, does(r, DO_ABANDON) ==
                           (active && r->event != ON_LOST && !does(r, DO_EXEC | DO_PREPARE | DO_ONE_PHASE)));
    }
}

TEST(test_nobody_waits_in_vain)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        bool application_waits =
            r->state == AT_ONE_PHASE || r->state == AT_ABANDONING || must_roll_back(r->state);
        bool from_application =
            r->event == ON_STATEMENT || r->event == ON_FINISH_ROLLBACK || r->event == ON_FINISH_ONE_PHASE;
        bool is_late_vote = asks_for_vote(r->event) && r->state == AT_COMMITTED;

        if (!is_idle(r->next) || r->next == AT_ACTIVE)
            continue;
        assert_rule(r, does(r, DO_ANSWER) == (from_application || application_waits));
        if (is_answer(r->event) && r->state != AT_ONE_PHASE && r->next != AT_UNRESOLVED)
            assert_rule(r, does(r, DO_REPORT | DO_REPORT_FOUND));
        if (branch_event_is_foreign(r->event) && !from_application && !is_late_vote)
            assert_rule(r, does(r, DO_REPORT | DO_REPORT_NO));
        if (r->event == ON_FOUND)
            assert_rule(r, does(r, DO_REPORT_FOUND));
    }
}

TEST(test_the_state_says_what_the_branch_is_doing)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        assert_rule(r, r->next != AT_NONE);
        assert_rule(r, does(r, DO_COMMIT) ? r->next == AT_COMMITTING : !enters(r, AT_COMMITTING));
        assert_rule(r, does(r, DO_ROLLBACK) ? r->next == AT_ROLLING_BACK : !enters(r, AT_ROLLING_BACK));
        assert_rule(r, does(r, DO_RESOLVE_STAGED) == enters(r, AT_RESOLVING));
        assert_rule(r, !enters(r, AT_COMMIT_PENDING) || r->event == ON_TASK_COMMIT);
        assert_rule(r, !enters(r, AT_ROLLBACK_PENDING) || (asks_for_rollback(r->event) && !is_idle(r->state)));
        assert_rule(r, !enters(r, AT_ABANDONING) || does(r, DO_ABANDON));
        assert_rule(r, !enters(r, AT_DROPPING_DUPLICATE) || r->event == ON_FOUND);
        assert_rule(r, !enters(r, AT_UNRESOLVED) || r->state == AT_RESOLVING || r->event == ON_RECONNECTED);
        assert_rule(r, enters(r, AT_ONE_PHASE_UNKNOWN) == (r->state == AT_ONE_PHASE && r->event == ON_UNKNOWN));
        if (r->event == ON_FOUND && branch_is_final(r->state))
            assert_rule(r, r->next == (r->state == AT_UNRESOLVED ? AT_UNRESOLVED : AT_PREPARED));
    }
}

TEST(test_nothing_is_reported_too_early)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        assert_rule(r, !does(r, DO_REPORT_STUCK) || r->event == ON_FAILED);
        if (does(r, DO_REPORT_FOUND))
            assert_rule(r, enters(r, AT_PREPARED) || (r->event == ON_FOUND && is_idle(r->next)));
        if (!is_idle(r->next) || r->next == AT_ACTIVE)
            assert_rule(r, does(r, DO_ANSWER) == (r->state == AT_ABANDONING && r->event == ON_STATEMENT));
    }
}

static void assert_accepts(enum agent_branch_state s, enum branch_event e)
{
    if (branch_on(s, e) == NULL)
        fail_msg("%s on %s can happen and has no row", branch_state_name(s), branch_event_name(e));
}

TEST(test_late_events_are_accepted)
{
    for (enum agent_branch_state s = 0; s < AT_COUNT; s++) {
        if (must_commit(s) || must_roll_back(s) || s == AT_NONE || s == AT_PREPARED || s == AT_REFUSED ||
            s == AT_COMMITTED || s == AT_ROLLED_BACK) {
            assert_accepts(s, ON_TASK_PREPARE);
            assert_accepts(s, ON_TASK_RESOLVE_STAGED);
        }
        if (branch_is_voting(s) || s == AT_ACTIVE) {
            assert_accepts(s, ON_TASK_ROLLBACK);
            assert_accepts(s, ON_FINISH_ROLLBACK);
            assert_accepts(s, ON_INCOMPLETE);
        }
        if (s == AT_READ_ONLY || s == AT_ABANDONING || s == AT_HEURISTIC_COMMIT) {
            assert_accepts(s, ON_TASK_COMMIT);
            assert_accepts(s, ON_TASK_ROLLBACK);
        }
        if (s != AT_NONE && s != AT_ABANDONING && s != AT_ONE_PHASE && s != AT_READ_ONLY)
            assert_accepts(s, ON_FOUND);
    }
}

TEST(test_any_request_may_come_twice)
{
    for (const struct branch_rule *r = rows; r < rows_end; r++) {
        const struct branch_rule *again = branch_on(r->next, r->event);

        if (branch_event_is_foreign(r->event) || r->event == ON_FOUND)
            assert_rule(r, again != NULL && (again->next == r->next || branch_is_final(r->next)));
    }
}

TEST(test_every_state_can_reach_an_outcome)
{
    bool ends[AT_COUNT] = {[AT_COMMITTED] = true, [AT_ROLLED_BACK] = true};

    for (int round = 0; round < AT_COUNT; round++)
        for (const struct branch_rule *r = rows; r < rows_end; r++)
            ends[r->state] |= ends[r->next];
    for (enum agent_branch_state s = 0; s < AT_COUNT; s++)
        if (!ends[s])
            fail_msg("%s leads to no outcome", branch_state_name(s));
}

/* lookups */

TEST(test_reports)
{
    assert_int_equal(branch_report(AT_PREPARED), REPORT_PREPARED);
    assert_int_equal(branch_report(AT_READ_ONLY), REPORT_READ_ONLY);
    assert_int_equal(branch_report(AT_REFUSED), REPORT_REFUSED);
    assert_int_equal(branch_report(AT_COMMITTED), REPORT_COMMITTED);
    assert_int_equal(branch_report(AT_ROLLED_BACK), REPORT_ROLLED_BACK);
    assert_int_equal(branch_report(AT_HEURISTIC_COMMIT), REPORT_HEURISTIC_COMMIT);
    assert_int_equal(branch_report(AT_HEURISTIC_ROLLBACK), REPORT_HEURISTIC_ROLLBACK);
    assert_int_equal(branch_report(AT_HAZARD), REPORT_HAZARD);
    assert_int_equal(branch_report(AT_COMMITTING), 0);
    assert_int_equal(branch_report(AT_LOOKING), 0);
    assert_int_equal(branch_report(AT_RESOLVING), 0);
    assert_int_equal(branch_report(AT_UNRESOLVED), 0);
    for (const struct branch_rule *r = rows; r < rows_end; r++)
        assert_rule(r, !does(r, DO_REPORT) || branch_report(r->next) != 0);
}

TEST(test_answers)
{
    assert_int_equal(branch_result(AT_COMMITTED), TX_OK);
    assert_int_equal(branch_result(AT_ROLLED_BACK), TX_EROLLBACK);
    assert_int_equal(branch_result(AT_ABANDONING), TX_EROLLBACK);
    assert_int_equal(branch_result(AT_REFUSED), TX_EROLLBACK);
    assert_int_equal(branch_result(AT_READ_ONLY), TX_EROLLBACK);
    assert_int_equal(branch_result(AT_ONE_PHASE_UNKNOWN), TX_EINDOUBT);
    assert_int_equal(branch_result(AT_NONE), TX_EINDOUBT);
}

TEST(test_names_and_origins)
{
    assert_string_equal(branch_state_name(AT_NONE), "NONE");
    assert_string_equal(branch_state_name(AT_HAZARD), "HAZARD");
    assert_string_equal(branch_state_name(AT_RESOLVING), "SETTLING");
    assert_string_equal(branch_state_name(AT_UNRESOLVED), "UNSETTLED");
    assert_string_equal(branch_event_name(ON_TASK_PREPARE), "WORK_PREPARE");
    assert_string_equal(branch_event_name(ON_FAILED), "FAILED");
    assert_true(branch_event_is_foreign(ON_TASK_ROLLBACK));
    assert_true(branch_event_is_foreign(ON_TASK_RESOLVE_STAGED));
    assert_true(branch_event_is_foreign(ON_FINISH_ONE_PHASE));
    assert_false(branch_event_is_foreign(ON_TIMEOUT));
    assert_false(branch_event_is_foreign(ON_DONE));
}

/* the walk through all reachable states */

/* What a resource can answer to an operation (rm.h). */
static const struct {
    unsigned operation;
    enum branch_event answers[8];
    size_t n;
} operations[] = {
    {DO_PREPARE, {ON_DONE, ON_ANSWERED_READ_ONLY, ON_ANSWERED_REFUSED, ON_UNKNOWN}, 4},
    {DO_ONE_PHASE, {ON_DONE, ON_ANSWERED_REFUSED, ON_UNKNOWN}, 3},
    {DO_ABANDON, {ON_DONE, ON_UNKNOWN, ON_ANSWERED_HEURISTIC_COMMIT}, 3},
    {DO_FIND_PREPARED, {ON_DONE, ON_ANSWERED_NOT_FOUND, ON_UNKNOWN}, 3},
    {DO_RESOLVE_STAGED, {ON_DONE, ON_ANSWERED_NOT_FOUND, ON_UNKNOWN, ON_FAILED}, 4},
    {DO_COMMIT, {ON_DONE, ON_ANSWERED_HEURISTIC_ROLLBACK, ON_ANSWERED_HAZARD, ON_UNKNOWN, ON_FAILED}, 5},
    {DO_ROLLBACK, {ON_DONE, ON_ANSWERED_NOT_FOUND, ON_ANSWERED_HEURISTIC_COMMIT, ON_UNKNOWN, ON_FAILED}, 5},
};

/* The walk tracks the branch's state, the operation in progress (an index, or -1), whether a retry is pending,
 * and the decision that the agent has received. */
enum decided { DECIDED_NOT, DECIDED_COMMIT, DECIDED_ROLLBACK };

static bool seen[AT_COUNT][8][2][3];

static int operation_of(unsigned actions)
{
    for (int i = 0; i < (int)(sizeof operations / sizeof *operations); i++) {
        if ((actions & operations[i].operation) != 0)
            return i;
    }
    return -1;
}

static void walk(enum agent_branch_state s, int operation, bool retry, enum decided decided);

static void step(enum agent_branch_state s, int operation, bool retry, enum decided decided,
                 enum branch_event e)
{
    const struct branch_rule *rule = branch_on(s, e);

    if (rule == NULL) {
        if (!branch_event_is_foreign(e))
            assert_accepts(s, e);
        return;
    }
    if ((rule->actions & OPERATIONS) != 0) {
        assert_int_equal(operation, -1);
        operation = operation_of(rule->actions);
        assert_int_equal(rule->actions & OPERATIONS, operations[operation].operation);
        retry = false;
    }
    /* The agent never acts against the decision. */
    if (decided == DECIDED_COMMIT)
        assert_int_equal(rule->actions & DO_ROLLBACK, 0);
    if (decided == DECIDED_ROLLBACK)
        assert_int_equal(rule->actions & DO_COMMIT, 0);
    if ((rule->actions & DO_RETRY_LATER) != 0)
        retry = true;
    if (branch_is_final(rule->next))
        assert_int_equal(operation, -1);
    walk(rule->next, operation, retry, decided);
}

static void step_wire(enum agent_branch_state s, int operation, bool retry, enum decided decided)
{
    step(s, operation, retry, decided, ON_TASK_PREPARE);
    step(s, operation, retry, decided, ON_TASK_RESOLVE_STAGED);
    if (decided != DECIDED_ROLLBACK)
        step(s, operation, retry, branch_on(s, ON_TASK_COMMIT) == NULL ? decided : DECIDED_COMMIT,
             ON_TASK_COMMIT);
    if (decided != DECIDED_COMMIT)
        step(s, operation, retry, branch_on(s, ON_TASK_ROLLBACK) == NULL ? decided : DECIDED_ROLLBACK,
             ON_TASK_ROLLBACK);
    step(s, operation, retry, decided, ON_STATEMENT);
    if (decided != DECIDED_COMMIT) /* the application cannot roll back after a COMMIT decision */
        step(s, operation, retry, decided, ON_FINISH_ROLLBACK);
    step(s, operation, retry, decided, ON_FINISH_ONE_PHASE);
}

static void walk(enum agent_branch_state s, int operation, bool retry, enum decided decided)
{
    if (seen[s][operation + 1][retry][decided])
        return;
    seen[s][operation + 1][retry][decided] = true;
    /* The branch makes progress by itself, is finished, or waits for the application or the coordinator. */
    assert_true(operation >= 0 || retry || is_idle(s));
    step_wire(s, operation, retry, decided);
    if (s == AT_ACTIVE) {
        step(s, operation, retry, decided, ON_TIMEOUT);
        step(s, operation, retry, decided, ON_LOST);
    }
    if (branch_on(s, ON_INCOMPLETE) != NULL && decided == DECIDED_NOT)
        step(s, operation, retry, decided, ON_INCOMPLETE);
    if (retry)
        step(s, operation, false, decided, ON_RETRY);
    if (branch_on(s, ON_FOUND) != NULL)
        step(s, operation, retry, decided, ON_FOUND);
    for (size_t i = 0; operation >= 0 && i < operations[operation].n; i++)
        step(s, -1, retry, decided, operations[operation].answers[i]);
}

TEST(test_walk)
{
    memset(seen, 0, sizeof seen);
    walk(AT_NONE, -1, false, DECIDED_NOT);
    for (int s = 0; s < AT_COUNT; s++) {
        bool reached = false;

        for (int i = 0; i < 8 * 2 * 3; i++)
            reached = reached || (&seen[s][0][0][0])[i];
        if (!reached)
            fail_msg("%s is never reached", branch_state_name((enum agent_branch_state)s));
    }
}
