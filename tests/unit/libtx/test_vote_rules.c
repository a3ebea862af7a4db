/* Tests every combination of a vote's facts against the condition for each step. */
#include "libtx/txn/commit/vote_rules.h"
#include "tests/lib/test.h"

enum { FLAGS = 12, COUNTS = 3 }; /* a count is 0, 1 or 2 */

static struct vote_facts combine(unsigned counts, unsigned flags)
{
    return (struct vote_facts){.writers = counts % COUNTS,
                               .prepared = counts / COUNTS % COUNTS,
                               .remote = counts / COUNTS / COUNTS,
                               .has_failed = flags & 1,
                               .has_no = flags & 2,
                               .has_wrong_database = flags & 4,
                               .is_identified = flags & 8,
                               .has_locks = flags & 16,
                               .needs_log = flags & 32,
                               .lacks_session = flags & 64,
                               .is_service = flags & 128,
                               .is_too_long = flags & 256,
                               .has_drained = flags & 512,
                               .can_stage = flags & 1024,
                               .is_failing = flags & 2048};
}

static void for_every_combination(void (*check)(const struct vote_facts *f, struct vote_step step))
{
    for (unsigned counts = 0; counts < COUNTS * COUNTS * COUNTS; counts++) {
        for (unsigned flags = 0; flags < 1U << FLAGS; flags++) {
            const struct vote_facts f = combine(counts, flags);

            check(&f, vote_rules_apply(&f));
        }
    }
}

static void check_step(const struct vote_facts *f, struct vote_step step)
{
    bool has_votes = !f->has_failed && !f->has_no, is_misplaced = f->writers == 0 && f->has_wrong_database;
    bool is_sound = has_votes && !is_misplaced;
    bool has_nothing = f->writers + f->prepared + f->remote == 0 && !f->has_locks;
    bool is_alone = f->writers + f->remote == 1 && f->prepared == 0 && !f->needs_log;
    bool needs_two_phases = is_sound && !has_nothing && !is_alone;
    bool is_cut_off = f->lacks_session || f->is_failing;
    bool is_prepared = needs_two_phases && !is_cut_off && f->writers == 0;
    bool must_prepare = needs_two_phases && !is_cut_off && f->writers > 0;

    assert_int_equal(step.event == EVENT_NO_WRITER, is_sound && has_nothing);
    assert_int_equal(step.event == EVENT_ONE_WRITER, is_sound && is_alone);
    assert_int_equal(step.event == EVENT_PREPARED, is_prepared && !f->is_service);
    assert_int_equal(step.event == EVENT_SERVICE_PREPARED, is_prepared && f->is_service && !f->is_too_long);
    assert_int_equal(step.event == EVENT_CAN_STAGE, must_prepare && !f->has_drained && f->can_stage);
    assert_int_equal(step.action == VOTE_PREPARE_WRITERS, must_prepare && !f->has_drained && !f->can_stage);
    assert_int_equal(step.action == VOTE_ASK_IDENTITY, has_votes && is_misplaced && !f->is_identified);
    assert_int_equal(step.action == VOTE_REFUSE_FAILED, f->has_failed);
    assert_int_equal(step.action == VOTE_REFUSE_BRANCH,
                     !f->has_failed && (f->has_no || (is_misplaced && f->is_identified)));
    assert_int_equal(step.action == VOTE_REFUSE_OUTAGE, needs_two_phases && is_cut_off);
    assert_int_equal(step.action == VOTE_REFUSE_TOO_LONG, is_prepared && f->is_service && f->is_too_long);
    assert_int_equal(step.action == VOTE_REFUSE_DRAINED, must_prepare && f->has_drained);
}

TEST(test_each_step_has_its_condition)
{
    for_every_combination(check_step);
}

static void check_event(const struct vote_facts *f, struct vote_step step)
{
    bool goes_on = step.action == VOTE_ASK_IDENTITY || step.action == VOTE_PREPARE_WRITERS;
    enum commit_decision decision = f->lacks_session ? DECISION_IMPOSSIBLE : DECISION_UNREQUESTED;

    assert_true(*step.reason != '\0');
    assert_int_equal(step.event == EVENT_NONE, goes_on);
    assert_int_equal(step.event == EVENT_REFUSED, !goes_on && step.action != VOTE_ADVANCE);
    assert_int_equal(commit_phase_find(PHASE_VOTE, step.event, decision) == NULL, goes_on);
}

TEST(test_each_event_has_a_row_among_the_phases)
{
    for_every_combination(check_event);
}
