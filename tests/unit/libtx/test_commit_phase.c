/* Checks the safety rules of the client's table, for every combination of phase, event and decision. */
#include "libtx/txn/commit/commit_phase.h"
#include "tests/lib/test.h"

enum { PHASES = PHASE_OVER + 1, EVENTS = EVENT_DONE + 1, DECISIONS = DECISION_ONE_PHASE + 1 };

/* The combinations that the table allows. */
static struct move {
    enum commit_phase from;
    enum phase_event event;
    enum commit_decision decision;
    const struct phase_transition *row;
} moves[PHASES * EVENTS * DECISIONS], *end = moves;

FIXTURE(list_moves)
{
    for (int i = 0; i < PHASES * EVENTS * DECISIONS; i++) {
        struct move m = {(enum commit_phase)(i % PHASES), (enum phase_event)(i / PHASES % EVENTS),
                         (enum commit_decision)(i / PHASES / EVENTS), NULL};

        m.row = commit_phase_find(m.from, m.event, m.decision);
        if (m.row != NULL)
            *end++ = m;
    }
}

SUITE(.open = list_moves);

static bool leads_to(enum commit_phase from, enum commit_phase to)
{
    bool is_reached[PHASES] = {false};

    for (int round = 0; round < PHASES; round++) {
        for (const struct move *m = moves; m < end; m++)
            is_reached[m->row->next] |= m->from == from || is_reached[m->from];
    }
    return is_reached[to];
}

static void require(const struct move *m, bool holds)
{
    if (!holds)
        fail_msg("phase %d, event %d, decision %d: %s", m->from, m->event, m->decision, m->row->reason);
}

TEST(test_every_phase_is_reached_and_can_end)
{
    for (enum commit_phase p = PHASE_NEW; p <= PHASE_OVER; p++) {
        assert_int_equal(leads_to(PHASE_NEW, p), p != PHASE_NEW);
        assert_int_equal(leads_to(p, PHASE_OVER), p != PHASE_OVER);
    }
}

TEST(test_every_event_has_rows_with_reasons_that_do_not_overlap)
{
    unsigned events = 0;

    for (const struct move *m = moves; m < end; m++) {
        events |= 1U << m->event;
        require(m, *m->row->reason != '\0');
        for (const struct move *other = moves; other < end; other++) {
            if (other->row != m->row && other->event == m->event)
                require(m, (other->row->phases & m->row->phases) == 0 ||
                               (other->row->decisions & m->row->decisions) == 0);
        }
    }
    assert_int_equal(events, (1U << EVENTS) - 1 - (1U << EVENT_NONE));
}

TEST(test_phase_two_begins_only_after_a_commit)
{
    for (const struct move *m = moves; m < end; m++) {
        if (leads_to(PHASE_COMMIT, m->row->next) && m->row->next != PHASE_OVER &&
            !leads_to(PHASE_COMMIT, m->from))
            require(m, m->event == EVENT_DECIDED && m->decision == DECISION_COMMIT);
    }
}

TEST(test_a_rollback_after_a_request_needs_an_abort_or_a_no)
{
    for (const struct move *m = moves; m < end; m++) {
        if (m->row->next == PHASE_ROLLBACK && m->from != PHASE_ROLLBACK &&
            m->decision != DECISION_UNREQUESTED && m->decision != DECISION_IMPOSSIBLE)
            require(m, m->decision == DECISION_ABORT || (m->from == PHASE_STAGE && m->event == EVENT_REFUSED));
    }
}

TEST(test_a_commit_is_rolled_back_only_if_it_was_forced)
{
    static const unsigned undoing = 1U << PHASE_ROLLBACK | 1U << PHASE_HAND_OVER;

    for (const struct move *m = moves; m < end; m++) {
        bool undoes = (undoing & (1U << m->from | 1U << m->row->next)) != 0;

        if (m->decision == DECISION_COMMIT || m->decision == DECISION_ONE_PHASE)
            require(m, !undoes);
        if (m->decision == DECISION_FORCED)
            require(m, undoes);
    }
}

TEST(test_a_transaction_without_a_session_reaches_no_phase_that_asks_a_coordinator)
{
    static const unsigned local = 1U << PHASE_CHECK | 1U << PHASE_VOTE | 1U << PHASE_SINGLE |
                                  1U << PHASE_ROLLBACK | 1U << PHASE_SESSION | 1U << PHASE_OVER;

    for (const struct move *m = moves; m < end; m++) {
        if (m->decision == DECISION_IMPOSSIBLE)
            require(m, (local & 1U << m->row->next) != 0);
        else
            require(m, m->row->next != PHASE_SESSION);
    }
}

TEST(test_an_outcome_never_turns_into_another)
{
    static const enum commit_phase outcomes[] = {PHASE_COMMIT, PHASE_ROLLBACK, PHASE_EXPLAIN};

    for (size_t i = 0; i < 3; i++) {
        assert_false(leads_to(outcomes[i], outcomes[(i + 1) % 3]));
        assert_false(leads_to(outcomes[i], outcomes[(i + 2) % 3]));
        assert_false(leads_to(outcomes[i], PHASE_SINGLE));
    }
    assert_false(leads_to(PHASE_SINGLE, PHASE_COMMIT));
}

TEST(test_the_request_separates_rolled_back_from_in_doubt)
{
    static const struct {
        enum commit_phase from;
        enum phase_event event;
        enum commit_phase if_requested;
    } losses[] = {
        {PHASE_DECIDE, EVENT_NO_REPLY, PHASE_OVER},
        {PHASE_DECIDE, EVENT_SESSION_UNKNOWN, PHASE_OVER},
        {PHASE_CONFIRM, EVENT_SESSION_UNKNOWN, PHASE_OVER},
        {PHASE_STAGE, EVENT_VOTE_LOST, PHASE_UNSTAGE},
    };

    for (size_t i = 0; i < sizeof losses / sizeof *losses; i++) {
        assert_int_equal(commit_phase_find(losses[i].from, losses[i].event, DECISION_UNREQUESTED)->next,
                         PHASE_ROLLBACK);
        assert_int_equal(commit_phase_find(losses[i].from, losses[i].event, DECISION_REQUESTED)->next,
                         losses[i].if_requested);
    }
}

TEST(test_a_rollback_hands_over_what_may_be_staged)
{
    assert_null(commit_phase_find(PHASE_ROLLBACK, EVENT_DONE, DECISION_REQUESTED));
    assert_null(commit_phase_find(PHASE_ROLLBACK, EVENT_DONE, DECISION_STAGED));
}
