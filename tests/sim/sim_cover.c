/* sim_cover: coverage of the transition table in coordinator/leader/core/commit_fsm.c. */
#include "tests/sim/sim_cover.h"

#include "tests/sim/sim_cover_judge.h"

static const char *const event_names[] = {
    "asked",        "stage",           "chosen",   "voted", "refused",  "overdue", "client_silent",
    "stage_logged", "decision_logged", "presumed", "lost",  "reported", "ended"};

/* The reasons why the callers of commit.c never reach certain rows. */
static const char by_reports[] = "reports.c passes on what agents have finished only where a decision stands";
static const char by_votes[] = "flights.c looks for missing votes only while they are awaited";
static const char by_first[] = "flights.c passes on the first decision in the log, and no later one";

static const char by_remote[] = "votes are asked of remote branches, and what has any is never staged";
static const char by_noop[] = "who leads has applied all that was proposed before";

static const struct cover_never never[] = {
    {"preparing", "reported", NULL, by_reports, false},
    {"deciding", "reported", NULL, by_reports, false},
    {"ending", "reported", NULL, by_reports, false},
    {"deciding", "overdue", NULL, by_votes, false},
    {"resolving", "overdue", NULL, by_votes, false},
    {"ending", "overdue", NULL, by_votes, false},
    {"resolving", "decision_logged", NULL, by_first, false},
    {"ending", "decision_logged", NULL, by_first, false},
    {"preparing", "stage", NULL, by_remote, false},
    {"preparing", "stage_logged", NULL, by_remote, false},
    {"staged", "decision_logged", NULL, by_noop, false},
    {"inspecting", "decision_logged", NULL, by_noop, false},
    {"staging", "decision_logged", NULL, "by an abort that the simulator proposes late, just before the stage",
     true},
    {"staged", "refused", NULL, "asked by an earlier leader at the transaction's timeout, and answered late",
     true},
    {"resolving", "refused", NULL, "asked again at another start, while another agent has committed it", true},
    {"resolving", "ended", NULL, "the end was proposed by a leader that lost the lead and had it back", true},
};

unsigned __real_commit_fsm_step(struct commit_fsm *c, enum commit_event event);
unsigned __wrap_commit_fsm_step(struct commit_fsm *c, enum commit_event event);
unsigned __real_commit_fsm_report(struct commit_fsm *c, struct commit_branch *b);
unsigned __wrap_commit_fsm_report(struct commit_fsm *c, struct commit_branch *b);
unsigned __real_commit_fsm_report_direct(struct commit_fsm *c);
unsigned __wrap_commit_fsm_report_direct(struct commit_fsm *c);

/* commit.c may treat a vote as a report, so the states and the reason identify the row in that case. */
void cover_commit(enum commit_state before, enum commit_event event, const struct commit_fsm *c)
{
    struct commit_row row;

    for (size_t i = 0; commit_fsm_get_row(i, &row); i++) {
        bool votes = (event == COMMIT_VOTED || event == COMMIT_REFUSED) && row.event == COMMIT_REPORTED;

        if (row.state == before && row.next == c->state && row.reason == c->why &&
            (row.event == event || votes))
            sim_tally->commit_rows[i] = 1;
    }
}

unsigned __wrap_commit_fsm_step(struct commit_fsm *c, enum commit_event event)
{
    enum commit_state before = c->state;
    unsigned actions = __real_commit_fsm_step(c, event);

    cover_commit(before, event, c);
    return actions;
}

unsigned __wrap_commit_fsm_report(struct commit_fsm *c, struct commit_branch *b)
{
    enum commit_state before = c->state;
    unsigned actions = __real_commit_fsm_report(c, b);

    cover_commit(before, COMMIT_REPORTED, c);
    return actions;
}

unsigned __wrap_commit_fsm_report_direct(struct commit_fsm *c)
{
    enum commit_state before = c->state;
    unsigned actions = __real_commit_fsm_report_direct(c);

    cover_commit(before, COMMIT_REPORTED, c);
    return actions;
}

unsigned cover_print(FILE *out, const struct tally *t, bool all)
{
    const struct cover_table table = {"commit", never, sizeof never / sizeof *never};
    struct cover_row rows[COVER_ROWS];
    struct commit_row row;
    size_t n = 0;

    for (; commit_fsm_get_row(n, &row); n++)
        rows[n] = (struct cover_row){commit_fsm_state_name(row.state), event_names[row.event], row.reason,
                                     t->commit_rows[n] != 0};
    return cover_judge(out, &table, rows, n, all);
}
