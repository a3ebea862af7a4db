/* test_commit_fsm: every row of commit's table, and every pair that it does not list. */
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/leader/commit_fsm.h"
#include "tests/lib/assertions.h"

/* The states of a transaction's two branches, as the table's guards distinguish them. */
enum mix {
    ANY,     /* the states do not matter */
    MISSING, /* a vote is missing */
    IN,      /* all votes are in */
    LEFT,    /* a branch is being finished */
    DONE,    /* all are finished */
};

struct row {
    enum commit_state state;
    enum commit_event event;
    enum mix mix;
    enum commit_state next;
    unsigned actions;
};

/* An independent copy of the transitions that the protocol requires. */
static const struct row rows[] = {
    {COMMIT_NEW, COMMIT_ASKED, MISSING, COMMIT_PREPARING, COMMIT_DO_PREPARE},
    {COMMIT_NEW, COMMIT_ASKED, IN, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_NEW, COMMIT_STAGE, ANY, COMMIT_STAGING, COMMIT_DO_PROPOSE},
    {COMMIT_NEW, COMMIT_CHOSEN, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_NEW, COMMIT_STAGE_LOGGED, ANY, COMMIT_STAGED, 0},
    {COMMIT_NEW, COMMIT_DECISION_LOGGED, LEFT, COMMIT_RESOLVING, COMMIT_DO_HAND_OUT},
    {COMMIT_NEW, COMMIT_DECISION_LOGGED, DONE, COMMIT_ENDING, COMMIT_DO_END},
    {COMMIT_PREPARING, COMMIT_ASKED, ANY, COMMIT_PREPARING, 0},
    {COMMIT_PREPARING, COMMIT_STAGE, ANY, COMMIT_PREPARING, 0},
    {COMMIT_PREPARING, COMMIT_CHOSEN, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_PREPARING, COMMIT_VOTED, MISSING, COMMIT_PREPARING, 0},
    {COMMIT_PREPARING, COMMIT_VOTED, IN, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_PREPARING, COMMIT_REFUSED, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_PREPARING, COMMIT_OVERDUE, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_PREPARING, COMMIT_STAGE_LOGGED, ANY, COMMIT_STAGED, 0},
    {COMMIT_PREPARING, COMMIT_DECISION_LOGGED, LEFT, COMMIT_RESOLVING, COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT},
    {COMMIT_PREPARING, COMMIT_DECISION_LOGGED, DONE, COMMIT_ENDING, COMMIT_DO_ANSWER | COMMIT_DO_END},
    {COMMIT_PREPARING, COMMIT_PRESUMED, ANY, COMMIT_OVER, COMMIT_DO_ANSWER | COMMIT_DO_DROP},
    {COMMIT_PREPARING, COMMIT_REPORTED, ANY, COMMIT_PREPARING, 0},
    {COMMIT_STAGING, COMMIT_ASKED, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_STAGING, COMMIT_STAGE, ANY, COMMIT_STAGING, 0},
    {COMMIT_STAGING, COMMIT_CHOSEN, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_STAGING, COMMIT_STAGE_LOGGED, ANY, COMMIT_STAGED, COMMIT_DO_ANSWER},
    {COMMIT_STAGING, COMMIT_DECISION_LOGGED, LEFT, COMMIT_RESOLVING, COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT},
    {COMMIT_STAGING, COMMIT_DECISION_LOGGED, DONE, COMMIT_ENDING, COMMIT_DO_ANSWER | COMMIT_DO_END},
    {COMMIT_STAGING, COMMIT_PRESUMED, ANY, COMMIT_OVER, COMMIT_DO_ANSWER | COMMIT_DO_DROP},
    {COMMIT_STAGING, COMMIT_LOST, ANY, COMMIT_OVER, COMMIT_DO_DROP},
    {COMMIT_STAGED, COMMIT_ASKED, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_STAGED, COMMIT_STAGE, ANY, COMMIT_STAGED, 0},
    {COMMIT_STAGED, COMMIT_CHOSEN, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_STAGED, COMMIT_VOTED, MISSING, COMMIT_STAGED, 0},
    {COMMIT_STAGED, COMMIT_VOTED, IN, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_STAGED, COMMIT_REFUSED, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_STAGED, COMMIT_CLIENT_SILENT, ANY, COMMIT_INSPECTING, COMMIT_DO_RESOLVE_STAGED},
    {COMMIT_STAGED, COMMIT_DECISION_LOGGED, LEFT, COMMIT_RESOLVING, COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT},
    {COMMIT_STAGED, COMMIT_DECISION_LOGGED, DONE, COMMIT_ENDING, COMMIT_DO_ANSWER | COMMIT_DO_END},
    {COMMIT_INSPECTING, COMMIT_ASKED, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_INSPECTING, COMMIT_STAGE, ANY, COMMIT_INSPECTING, 0},
    {COMMIT_INSPECTING, COMMIT_CHOSEN, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_INSPECTING, COMMIT_VOTED, MISSING, COMMIT_INSPECTING, 0},
    {COMMIT_INSPECTING, COMMIT_VOTED, IN, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_INSPECTING, COMMIT_REFUSED, ANY, COMMIT_DECIDING, COMMIT_DO_PROPOSE},
    {COMMIT_INSPECTING, COMMIT_DECISION_LOGGED, LEFT, COMMIT_RESOLVING, COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT},
    {COMMIT_INSPECTING, COMMIT_DECISION_LOGGED, DONE, COMMIT_ENDING, COMMIT_DO_ANSWER | COMMIT_DO_END},
    {COMMIT_DECIDING, COMMIT_ASKED, ANY, COMMIT_DECIDING, 0},
    {COMMIT_DECIDING, COMMIT_STAGE, ANY, COMMIT_DECIDING, 0},
    {COMMIT_DECIDING, COMMIT_CHOSEN, ANY, COMMIT_DECIDING, 0},
    {COMMIT_DECIDING, COMMIT_VOTED, ANY, COMMIT_DECIDING, 0},
    {COMMIT_DECIDING, COMMIT_REFUSED, ANY, COMMIT_DECIDING, 0},
    {COMMIT_DECIDING, COMMIT_OVERDUE, ANY, COMMIT_DECIDING, 0},
    {COMMIT_DECIDING, COMMIT_STAGE_LOGGED, ANY, COMMIT_STAGED, 0},
    {COMMIT_DECIDING, COMMIT_DECISION_LOGGED, LEFT, COMMIT_RESOLVING, COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT},
    {COMMIT_DECIDING, COMMIT_DECISION_LOGGED, DONE, COMMIT_ENDING, COMMIT_DO_ANSWER | COMMIT_DO_END},
    {COMMIT_DECIDING, COMMIT_PRESUMED, ANY, COMMIT_OVER, COMMIT_DO_ANSWER | COMMIT_DO_DROP},
    {COMMIT_DECIDING, COMMIT_LOST, ANY, COMMIT_OVER, COMMIT_DO_DROP},
    {COMMIT_DECIDING, COMMIT_REPORTED, ANY, COMMIT_DECIDING, 0},
    {COMMIT_RESOLVING, COMMIT_ASKED, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_STAGE, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_CHOSEN, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_VOTED, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_REFUSED, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_OVERDUE, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_DECISION_LOGGED, ANY, COMMIT_RESOLVING, 0},
    {COMMIT_RESOLVING, COMMIT_REPORTED, LEFT, COMMIT_RESOLVING, COMMIT_DO_COMPLETE},
    {COMMIT_RESOLVING, COMMIT_REPORTED, DONE, COMMIT_ENDING, COMMIT_DO_COMPLETE | COMMIT_DO_END},
    {COMMIT_RESOLVING, COMMIT_ENDED, ANY, COMMIT_OVER, COMMIT_DO_COMPLETE | COMMIT_DO_DROP},
    {COMMIT_ENDING, COMMIT_ASKED, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_STAGE, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_CHOSEN, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_VOTED, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_REFUSED, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_OVERDUE, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_DECISION_LOGGED, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_REPORTED, ANY, COMMIT_ENDING, 0},
    {COMMIT_ENDING, COMMIT_LOST, ANY, COMMIT_ENDING, COMMIT_DO_END},
    {COMMIT_ENDING, COMMIT_ENDED, ANY, COMMIT_OVER, COMMIT_DO_DROP},
};

enum { N_ROWS = sizeof rows / sizeof *rows };

static void set_up(struct commit_fsm *c, struct commit_branch branches[2], enum commit_state state,
                   enum mix mix)
{
    static const uint8_t states[][2] = {
        [ANY] = {BRANCH_VOTED_YES, BRANCH_VOTED_YES},
        [MISSING] = {BRANCH_VOTED_YES, BRANCH_VOTING},
        [IN] = {BRANCH_VOTED_YES, BRANCH_VOTED_READ_ONLY},
        [LEFT] = {BRANCH_DONE, BRANCH_FINISHING},
        [DONE] = {BRANCH_DONE, BRANCH_DONE},
    };

    for (int i = 0; i < 2; i++) {
        const struct branch_ref ref = {
            .number = (uint16_t)(i + 1), .kind = BRANCH_REMOTE, .resource = i == 0 ? "a" : "b"};

        commit_branch_init(&branches[i], &ref, (enum commit_branch_state)states[mix][i]);
    }
    commit_fsm_init(c, VERDICT_COMMIT, false, branches, 2);
    c->state = state;
}

static void test_every_row(void **state)
{
    (void)state;
    for (size_t i = 0; i < N_ROWS; i++) {
        struct commit_branch branches[2];
        struct commit_fsm c;

        set_up(&c, branches, rows[i].state, rows[i].mix);
        assert_int_equal(commit_fsm_step(&c, rows[i].event), rows[i].actions);
        assert_int_equal(c.state, rows[i].next);
        assert_true(strlen(c.why) > 0);
    }
}

static bool listed(enum commit_state state, enum commit_event event)
{
    for (size_t i = 0; i < N_ROWS; i++)
        if (rows[i].state == state && rows[i].event == event)
            return true;
    return false;
}

/* Runs the step in a child process and returns whether the child aborted. */
static bool step_dies(enum commit_state state, enum commit_event event)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        const struct rlimit no_core = {0, 0};
        struct commit_branch branches[2];
        struct commit_fsm c;

        (void)setrlimit(RLIMIT_CORE, &no_core);
        (void)signal(SIGABRT, SIG_DFL);
        (void)close(STDERR_FILENO);
        set_up(&c, branches, state, ANY);
        (void)commit_fsm_step(&c, event);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}

static void test_every_illegal_pair(void **state)
{
    (void)state;
    for (int s = 0; s < COMMIT_STATES; s++) {
        for (int e = 0; e < COMMIT_EVENTS; e++) {
            if (!listed((enum commit_state)s, (enum commit_event)e))
                assert_true(step_dies((enum commit_state)s, (enum commit_event)e));
        }
    }
}

/* Only the last yes vote makes the leader propose COMMIT. Any other event that ends the voting means ABORT. */
static void test_doubt_means_abort(void **state)
{
    static const enum commit_event events[] = {COMMIT_CHOSEN, COMMIT_REFUSED, COMMIT_OVERDUE};
    struct commit_branch branches[2];
    struct commit_fsm c;

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        set_up(&c, branches, COMMIT_PREPARING, MISSING);
        (void)commit_fsm_step(&c, events[i]);
        assert_int_equal(c.verdict, VERDICT_ABORT);
    }
    set_up(&c, branches, COMMIT_PREPARING, MISSING);
    assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_YES, "p"), COMMIT_DO_PROPOSE);
    assert_int_equal(c.verdict, VERDICT_COMMIT);
    (void)commit_fsm_step(&c, COMMIT_CHOSEN);
    assert_int_equal(c.verdict, VERDICT_COMMIT);
}

/* A staged transaction commits if its client or the agents report all branches as prepared. Any other decision
 * is ABORT. */
static void test_how_staged_ones_are_decided(void **state)
{
    static const enum commit_state states[] = {COMMIT_STAGING, COMMIT_STAGED, COMMIT_INSPECTING};
    struct commit_branch branches[2];
    struct commit_fsm c;

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        for (int asked = 0; asked < 2; asked++) {
            set_up(&c, branches, states[i], MISSING);
            c.verdict = VERDICT_STAGED;
            (void)commit_fsm_step(&c, asked ? COMMIT_ASKED : COMMIT_CHOSEN);
            assert_int_equal(c.verdict, asked ? VERDICT_COMMIT : VERDICT_ABORT);
        }
        assert_int_equal(commit_fsm_completed(&c), false);
    }
    for (size_t i = 1; i < 3; i++) {
        set_up(&c, branches, states[i], MISSING);
        c.verdict = VERDICT_STAGED;
        assert_true(commit_fsm_staged(&c));
        assert_int_equal(commit_fsm_vote(&c, &branches[0], BRANCH_VOTED_YES, "p"), 0); /* a duplicate vote */
        assert_int_equal(commit_fsm_vote(&c, &branches[0], BRANCH_VOTED_NO, NULL), 0);
        assert_int_equal(c.state, states[i]);
        assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_YES, "q"), COMMIT_DO_PROPOSE);
        assert_string_equal(branches[1].evidence, "q");
        assert_int_equal(c.verdict, VERDICT_COMMIT);
        assert_false(commit_fsm_staged(&c));
        set_up(&c, branches, states[i], MISSING);
        c.verdict = VERDICT_STAGED;
        assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_NO, NULL), COMMIT_DO_PROPOSE);
        assert_int_equal(c.verdict, VERDICT_ABORT);
    }
}

static void test_votes(void **state)
{
    struct commit_branch branches[2];
    struct branch_ref out[2];
    struct commit_fsm c;

    (void)state;
    set_up(&c, branches, COMMIT_PREPARING, MISSING);
    assert_int_equal(commit_fsm_vote(&c, &branches[0], BRANCH_VOTED_NO, NULL), 0); /* the earlier yes counts */
    assert_int_equal(branches[0].state, BRANCH_VOTED_YES);
    assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_READ_ONLY, NULL), COMMIT_DO_PROPOSE);
    assert_int_equal(commit_fsm_decided_branches(&c, out), 1);
    assert_int_equal(out[0].number, 1);
    assert_null(out[0].evidence);
    assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_NO, NULL), 0); /* too late to count */
    assert_int_equal(c.verdict, VERDICT_COMMIT);

    set_up(&c, branches, COMMIT_RESOLVING, LEFT);
    c.verdict = VERDICT_ABORT;
    assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_YES, "p"), 0); /* still needs a rollback */
    assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_NO, NULL),
                     COMMIT_DO_COMPLETE | COMMIT_DO_END);

    set_up(&c, branches, COMMIT_RESOLVING, LEFT); /* after COMMIT, a no vote is ignored */
    assert_int_equal(commit_fsm_vote(&c, &branches[1], BRANCH_VOTED_NO, NULL), 0);
    assert_int_equal(branches[1].state, BRANCH_FINISHING);
}

static void test_completion(void **state)
{
    struct commit_branch branches[2];
    struct commit_fsm c;

    (void)state;
    set_up(&c, branches, COMMIT_RESOLVING, LEFT);
    assert_false(commit_fsm_completed(&c));
    branches[1].kind = BRANCH_DIRECT; /* the client finishes this branch */
    assert_true(commit_fsm_completed(&c));
    c.agents_finish = true;
    assert_false(commit_fsm_completed(&c));
    assert_int_equal(commit_fsm_report_direct(&c), COMMIT_DO_COMPLETE | COMMIT_DO_END);
    assert_true(commit_fsm_completed(&c));
    set_up(&c, branches, COMMIT_DECIDING, ANY);
    assert_false(commit_fsm_completed(&c));
    assert_int_equal(commit_fsm_report(&c, &branches[0]), 0); /* ignored before the decision */
    assert_int_equal(branches[0].state, BRANCH_VOTED_YES);
    assert_ptr_equal(commit_fsm_find(&c, 2, "b"), &branches[1]);
    assert_null(commit_fsm_find(&c, 2, "a"));
}

/* A duplicate report changes nothing, and the client's report does not cover branches that agents finish. */
static void test_reported_twice(void **state)
{
    struct commit_branch branches[2];
    struct commit_fsm c;

    (void)state;
    set_up(&c, branches, COMMIT_RESOLVING, LEFT);
    branches[0].kind = BRANCH_DIRECT;
    assert_int_equal(commit_fsm_report_direct(&c), COMMIT_DO_COMPLETE);
    assert_int_equal(commit_fsm_report(&c, &branches[0]), COMMIT_DO_COMPLETE);
    assert_int_equal(branches[0].state, BRANCH_DONE);
    assert_int_equal(branches[1].state, BRANCH_FINISHING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_row),
        cmocka_unit_test(test_every_illegal_pair),
        cmocka_unit_test(test_doubt_means_abort),
        cmocka_unit_test(test_how_staged_ones_are_decided),
        cmocka_unit_test(test_votes),
        cmocka_unit_test(test_completion),
        cmocka_unit_test(test_reported_twice),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
