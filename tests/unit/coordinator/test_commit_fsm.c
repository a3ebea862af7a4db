/* test_commit_fsm: the rules that every step of the leader's state machine must keep, and how it counts votes
 * and reports. */
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/leader/core/commit_fsm.h"
#include "tests/lib/test.h"

/* The states of a transaction's two branches, as the table's guards distinguish them. */
enum mix {
    ANY,     /* the states do not matter */
    MISSING, /* a vote is missing */
    IN,      /* all votes are in */
    LEFT,    /* a branch is being finished */
    LAST,    /* only a branch that commits last is left */
    DONE,    /* all are finished */
};

static void set_up(struct commit_fsm *c, struct commit_branch branches[2], enum commit_state state,
                   enum mix mix)
{
    static const uint8_t states[][2] = {
        [ANY] = {BRANCH_VOTED_YES, BRANCH_VOTED_YES},      [MISSING] = {BRANCH_VOTED_YES, BRANCH_VOTING},
        [IN] = {BRANCH_VOTED_YES, BRANCH_VOTED_READ_ONLY}, [LEFT] = {BRANCH_DONE, BRANCH_FINISHING},
        [LAST] = {BRANCH_DONE, BRANCH_FINISHING},          [DONE] = {BRANCH_DONE, BRANCH_DONE},
    };

    for (int i = 0; i < 2; i++) {
        const struct branch_ref ref = {
            .number = (uint16_t)(i + 1), .kind = BRANCH_REMOTE, .resource = i == 0 ? "a" : "b"};

        commit_branch_init(&branches[i], &ref, (enum commit_branch_state)states[mix][i]);
    }
    branches[1].order = mix == LAST ? ORDER_LAST : ORDER_FIRST;
    commit_fsm_init(c, VERDICT_COMMIT, false, branches, 2);
    c->state = state;
}

static bool listed(enum commit_state state, enum commit_event event)
{
    struct commit_row row;

    for (size_t i = 0; commit_fsm_get_row(i, &row); i++)
        if (row.state == state && row.event == event)
            return true;
    return false;
}

/* Rules for every step */

/* Every step that the table allows, with every mix of branches. */
static struct step {
    enum commit_state from, to;
    enum commit_event event;
    bool votes_missing, branches_left, frees_a_later_branch;
    enum verdict verdict_before, verdict;
    unsigned actions;
    const char *why;
} steps[COMMIT_STATES * COMMIT_EVENTS * DONE];
static size_t n_steps;

#define assert_rule(s, rule)                                                       \
    do {                                                                           \
        if (!(rule))                                                               \
            fail_msg("%s to %s (%s) breaks: %s", commit_fsm_state_name((s)->from), \
                     commit_fsm_state_name((s)->to), (s)->why, #rule);             \
    } while (0)

static bool is_staged(enum commit_state s)
{
    return s == COMMIT_STAGING || s == COMMIT_STAGED || s == COMMIT_INSPECTING;
}

static bool is_decided(enum commit_state s)
{
    return s == COMMIT_RESOLVING || s == COMMIT_ENDING;
}

static bool enters(const struct step *s, enum commit_state state)
{
    return s->from != state && s->to == state;
}

static bool does(const struct step *s, enum commit_action action)
{
    return (s->actions & action) != 0;
}

static void take_step(enum commit_state from, enum commit_event event, enum mix mix)
{
    struct step *s = &steps[n_steps++];
    struct commit_branch branches[2];
    struct commit_fsm c;

    set_up(&c, branches, from, mix);
    if (is_staged(from) || (from == COMMIT_NEW && event == COMMIT_STAGE))
        c.verdict = VERDICT_STAGED;
    else if (from == COMMIT_NEW && event == COMMIT_CHOSEN)
        c.verdict = VERDICT_ABORT;
    *s = (struct step){.from = from,
                       .event = event,
                       .votes_missing = mix == MISSING,
                       .branches_left = mix == LEFT || mix == LAST,
                       .frees_a_later_branch =
                           mix == LAST && from == COMMIT_RESOLVING && event == COMMIT_REPORTED,
                       .verdict_before = c.verdict};
    s->actions = commit_fsm_step(&c, event);
    s->to = c.state;
    s->verdict = c.verdict;
    s->why = c.why;
}

FIXTURE(take_all_steps)
{
    n_steps = 0;
    for (enum commit_state s = 0; s <= COMMIT_OVER; s++)
        for (enum commit_event e = 0; e <= COMMIT_ENDED; e++)
            for (enum mix mix = MISSING; mix <= DONE && listed(s, e); mix++)
                take_step(s, e, mix);
}

SUITE(.open = take_all_steps);

TEST(test_a_decision_is_never_reversed)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        if (s->from == COMMIT_DECIDING || is_decided(s->from))
            assert_rule(s, s->verdict == s->verdict_before && !does(s, COMMIT_DO_PROPOSE));
        if (is_decided(s->from))
            assert_rule(s, s->to >= s->from);
    }
}

/* The client of a staged transaction asks for the commit only when all its branches are prepared. */
TEST(test_no_commit_without_all_votes)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        if (does(s, COMMIT_DO_PROPOSE) && s->verdict == VERDICT_COMMIT) {
            assert_rule(s, s->event == COMMIT_ASKED || s->event == COMMIT_VOTED);
            assert_rule(s, !s->votes_missing || (is_staged(s->from) && s->event == COMMIT_ASKED));
        }
    }
}

/* Its client may already know that it is committed, so a timeout must not abort it. */
TEST(test_a_staged_transaction_is_aborted_only_for_a_reason)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        if (s->from != COMMIT_STAGED && s->from != COMMIT_INSPECTING)
            continue;
        assert_rule(s, s->to != COMMIT_OVER && s->to >= s->from);
        assert_rule(s,
                    (s->verdict == VERDICT_ABORT) == (s->event == COMMIT_CHOSEN || s->event == COMMIT_REFUSED));
    }
}

TEST(test_the_state_follows_the_log)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        if (is_decided(s->from))
            continue;
        assert_rule(s, is_decided(s->to) == (s->event == COMMIT_DECISION_LOGGED));
        assert_rule(s, enters(s, COMMIT_STAGING) == (s->from == COMMIT_NEW && s->event == COMMIT_STAGE));
        assert_rule(s, enters(s, COMMIT_STAGED) == (s->event == COMMIT_STAGE_LOGGED));
        assert_rule(s, (s->to == COMMIT_OVER) == (s->event == COMMIT_PRESUMED || s->event == COMMIT_LOST));
    }
}

TEST(test_a_decision_is_kept_until_every_branch_is_finished)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        if (enters(s, COMMIT_RESOLVING) || (s->from == COMMIT_RESOLVING && s->event == COMMIT_REPORTED))
            assert_rule(s, (s->to == COMMIT_RESOLVING) == s->branches_left);
        if (enters(s, COMMIT_ENDING))
            assert_rule(s, !s->branches_left);
        if (is_decided(s->from))
            assert_rule(s, (s->to == COMMIT_OVER) == (s->event == COMMIT_ENDED));
    }
}

/* Without the action, the transaction would wait for ever. Only a lost end record is proposed again. */
TEST(test_a_step_starts_what_the_next_state_waits_for)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        bool end_is_lost = s->from == COMMIT_ENDING && s->event == COMMIT_LOST;

        assert_rule(s, does(s, COMMIT_DO_PREPARE) == enters(s, COMMIT_PREPARING));
        assert_rule(s, does(s, COMMIT_DO_PROPOSE) == (enters(s, COMMIT_STAGING) || enters(s, COMMIT_DECIDING)));
        assert_rule(s, does(s, COMMIT_DO_RESOLVE_STAGED) == enters(s, COMMIT_INSPECTING));
        assert_rule(s, does(s, COMMIT_DO_HAND_OUT) == (enters(s, COMMIT_RESOLVING) || s->frees_a_later_branch));
        assert_rule(s, does(s, COMMIT_DO_END) == (enters(s, COMMIT_ENDING) || end_is_lost));
        assert_rule(s, does(s, COMMIT_DO_DROP) == enters(s, COMMIT_OVER));
        if (enters(s, COMMIT_PREPARING))
            assert_rule(s, s->votes_missing);
    }
}

/* No request waits for a NEW transaction. */
TEST(test_clients_are_answered_exactly_when_the_outcome_is_known)
{
    for (const struct step *s = steps; s < steps + n_steps; s++) {
        bool waits = s->from != COMMIT_NEW && !is_decided(s->from);
        bool known = s->event == COMMIT_DECISION_LOGGED || s->event == COMMIT_PRESUMED ||
                     (s->from == COMMIT_STAGING && s->event == COMMIT_STAGE_LOGGED);
        bool finishes = s->event == COMMIT_REPORTED || s->event == COMMIT_ENDED;

        assert_rule(s, does(s, COMMIT_DO_ANSWER) == (waits && known));
        assert_rule(s, does(s, COMMIT_DO_COMPLETE) == (s->from == COMMIT_RESOLVING && finishes));
    }
}

/* An unlisted event ends the program, so each state must accept the events that can come at any time. */
TEST(test_requests_and_late_events_are_accepted)
{
    for (enum commit_state s = 0; s < COMMIT_OVER; s++) {
        assert_true(listed(s, COMMIT_ASKED) && listed(s, COMMIT_STAGE) && listed(s, COMMIT_CHOSEN));
        assert_true(listed(s, COMMIT_DECISION_LOGGED));
        if (s != COMMIT_NEW && s != COMMIT_STAGING)
            assert_true(listed(s, COMMIT_VOTED) && listed(s, COMMIT_REFUSED));
        if (s != COMMIT_NEW && !is_staged(s))
            assert_true(listed(s, COMMIT_OVERDUE) && listed(s, COMMIT_REPORTED));
        if (s == COMMIT_STAGING || s == COMMIT_DECIDING || s == COMMIT_ENDING)
            assert_true(listed(s, COMMIT_LOST));
        if (s == COMMIT_PREPARING || s == COMMIT_STAGING || s == COMMIT_DECIDING)
            assert_true(listed(s, COMMIT_PRESUMED) && listed(s, COMMIT_STAGE_LOGGED));
        if (is_decided(s))
            assert_true(listed(s, COMMIT_ENDED));
    }
    assert_true(listed(COMMIT_NEW, COMMIT_STAGE_LOGGED));
}

TEST(test_every_state_is_reached_and_can_reach_the_end)
{
    bool reached[COMMIT_STATES] = {[COMMIT_NEW] = true}, ends[COMMIT_STATES] = {[COMMIT_OVER] = true};

    for (int round = 0; round < COMMIT_STATES; round++) {
        for (const struct step *s = steps; s < steps + n_steps; s++) {
            reached[s->to] |= reached[s->from];
            ends[s->from] |= ends[s->to];
            assert_rule(s, s->to != COMMIT_NEW && s->from != COMMIT_OVER);
        }
    }
    for (enum commit_state s = 0; s <= COMMIT_OVER; s++)
        if (!reached[s] || !ends[s])
            fail_msg("%s is never %s", commit_fsm_state_name(s), reached[s] ? "left" : "reached");
}

TEST(test_no_row_is_hidden_by_another)
{
    struct commit_row row;

    for (size_t i = 0; commit_fsm_get_row(i, &row); i++) {
        bool taken = false;

        for (const struct step *s = steps; s < steps + n_steps; s++)
            taken |= s->from == row.state && s->event == row.event && s->to == row.next && s->why == row.reason;
        if (!taken || *row.reason == '\0')
            fail_msg("row %zu (%s) is never taken, or has no reason", i, row.reason);
    }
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

TEST(test_every_illegal_pair)
{
    for (int s = 0; s < COMMIT_STATES; s++) {
        for (int e = 0; e < COMMIT_EVENTS; e++) {
            if (!listed((enum commit_state)s, (enum commit_event)e))
                assert_true(step_dies((enum commit_state)s, (enum commit_event)e));
        }
    }
}

/* Votes and reports */

/* Only the last yes vote makes the leader propose COMMIT. Any other event that ends the voting means ABORT. */
TEST(test_doubt_means_abort)
{
    static const enum commit_event events[] = {COMMIT_CHOSEN, COMMIT_REFUSED, COMMIT_OVERDUE};
    struct commit_branch branches[2];
    struct commit_fsm c;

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
TEST(test_how_staged_ones_are_decided)
{
    static const enum commit_state states[] = {COMMIT_STAGING, COMMIT_STAGED, COMMIT_INSPECTING};
    struct commit_branch branches[2];
    struct commit_fsm c;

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

TEST(test_votes)
{
    struct commit_branch branches[2];
    struct branch_ref out[2];
    struct commit_fsm c;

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

TEST(test_completion)
{
    struct commit_branch branches[2];
    struct commit_fsm c;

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
TEST(test_branches_commit_turn_by_turn)
{
    struct commit_branch b[] = {{.state = BRANCH_FINISHING, .kind = BRANCH_REMOTE, .order = ORDER_LAST},
                                {.state = BRANCH_FINISHING, .kind = BRANCH_REMOTE, .order = ORDER_LAST},
                                {.state = BRANCH_FINISHING, .kind = BRANCH_REMOTE, .order = ORDER_UNKNOWN},
                                {.state = BRANCH_FINISHING, .kind = BRANCH_REMOTE},
                                {.state = BRANCH_FINISHING, .kind = BRANCH_DIRECT}};
    struct commit_fsm c;

    commit_fsm_init(&c, VERDICT_ABORT, false, b, 5);
    (void)commit_fsm_step(&c, COMMIT_DECISION_LOGGED);
    assert_false(commit_fsm_is_waiting(&c, &b[0]) || commit_fsm_awaits_client(&c));
    c.verdict = VERDICT_COMMIT;
    assert_true(commit_fsm_awaits_client(&c));
    assert_int_equal(commit_fsm_report_direct(&c), COMMIT_DO_COMPLETE);
    assert_false(commit_fsm_awaits_client(&c));
    assert_ptr_equal(commit_fsm_awaited(&c, ORDER_UNKNOWN), &b[3]);
    assert_int_equal(commit_fsm_report(&c, &b[3]), COMMIT_DO_HAND_OUT | COMMIT_DO_COMPLETE);
    assert_false(commit_fsm_is_waiting(&c, &b[2]));
    assert_true(commit_fsm_is_waiting(&c, &b[0]));
    assert_int_equal(commit_fsm_report(&c, &b[2]), COMMIT_DO_HAND_OUT | COMMIT_DO_COMPLETE);
    assert_false(commit_fsm_is_waiting(&c, &b[0]) || commit_fsm_is_waiting(&c, &b[1]));
    assert_false(commit_fsm_completed(&c));
}

TEST(test_reported_twice)
{
    struct commit_branch branches[2];
    struct commit_fsm c;

    set_up(&c, branches, COMMIT_RESOLVING, LEFT);
    branches[0].kind = BRANCH_DIRECT;
    assert_int_equal(commit_fsm_report_direct(&c), COMMIT_DO_COMPLETE);
    assert_int_equal(commit_fsm_report(&c, &branches[0]), COMMIT_DO_COMPLETE);
    assert_int_equal(branches[0].state, BRANCH_DONE);
    assert_int_equal(branches[1].state, BRANCH_FINISHING);
}
