/* sim_cover_agent: coverage of the transition table in participant/agent/branch_fsm.c. */
#include "participant/agent/branch_fsm.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_cover_judge.h"

/*
 * A leader listens only to an agent's newest incarnation. So only a new leader can count the vote of an earlier
 * incarnation after it has also asked the next one to vote.
 */
static const char late_vote[] = "a vote of an earlier start, counted by a new leader";

static const char settled_late[] = "decided by a new leader while the agent looks for an earlier one";

static const struct cover_never never[] = {
    {"READ_ONLY", "WORK_COMMIT", NULL, "the decision leaves out who voted read-only", false},
    {"LOOKING", "WORK_COMMIT", NULL, late_vote, true},
    {"REFUSED", "WORK_COMMIT", NULL, late_vote, true},
    {"ROLLBACK_PENDING", "FAILED", NULL, settled_late, true},
    {"ROLLBACK_PENDING", "WORK_SETTLE", NULL, settled_late, true},
    {"COMMIT_PENDING", "FAILED", NULL, settled_late, true},
    {"COMMIT_PENDING", "WORK_SETTLE", NULL, settled_late, true},
    {"COMMIT_PENDING", "ANSWERED_NOT_FOUND", NULL, late_vote, true},
    {"COMMIT_PENDING", "RETRY", NULL, late_vote, true},
    {"COMMIT_PENDING", "WORK_PREPARE", NULL, late_vote, true},
    {"ROLLBACK_PENDING", "ANSWERED_HEURISTIC_COMMIT", NULL,
     "a duplicate, found prepared, and committed by hand", true},
    {"DROPPING_DUPLICATE", "ANSWERED_HEURISTIC_COMMIT", NULL,
     "committed by another agent while a duplicate rolls back", true},
    {"HEURISTIC_COMMIT", "FINISH_ROLLBACK", NULL, "committed by hand before the application rolls back", true},
    {"ABANDONING", "WORK_COMMIT", NULL, "a commit that comes as the agent gives a duplicate up", true},
    {"ABANDONING", "FINISH_ONE_PHASE", NULL, "a commit that comes as the agent gives the application up", true},
};

const struct branch_rule *__real_branch_on(enum agent_branch_state state, enum branch_event event);
const struct branch_rule *__wrap_branch_on(enum agent_branch_state state, enum branch_event event);

const struct branch_rule *__wrap_branch_on(enum agent_branch_state state, enum branch_event event)
{
    const struct branch_rule *rule = __real_branch_on(state, event);
    size_t n;

    if (rule != NULL)
        sim_tally->agent_rows[rule - branch_rules(&n)] = 1;
    return rule;
}

unsigned cover_print_agent(FILE *out, const struct tally *t, bool all)
{
    const struct cover_table table = {"branch", never, sizeof never / sizeof *never};
    struct cover_row rows[COVER_ROWS];
    size_t n;
    const struct branch_rule *rules = branch_rules(&n);

    for (size_t i = 0; i < n; i++)
        rows[i] = (struct cover_row){branch_state_name(rules[i].state), branch_event_name(rules[i].event),
                                     rules[i].reason, t->agent_rows[i] != 0};
    return cover_judge(out, &table, rows, n, all);
}
