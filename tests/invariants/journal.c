/* The journal's invariants: its positions are in order, and each branch is in the queue for its phase. */
#include "participant/journal/state.h"
#include "tests/invariants/invariants.h"

enum { PHASES = PHASE_APPLYING + 1 };

static void count_queue(const struct journal_queue *q, size_t by_phase[PHASES])
{
    for (const struct journal_branch *b = TAILQ_FIRST(q); b != NULL; b = TAILQ_NEXT(b, link))
        by_phase[b->phase]++;
}

/* The commits that wait for the store have consecutive positions, up to the head. Returns their number. */
static size_t check_positions(const struct journal *j)
{
    size_t n = 0;

    for (const struct journal_branch *b = TAILQ_FIRST(&j->committed), *next; b != NULL; b = next, n++) {
        next = TAILQ_NEXT(b, link);
        MUST_HOLD(b->phase == PHASE_APPLYING && b->position.journal == j->head.journal);
        if (next != NULL)
            MUST_HOLD(b->position.commits + 1 == next->position.commits);
        else
            MUST_HOLD(b->position.commits == j->head.commits && b->position.digest == j->head.digest);
    }
    MUST_HOLD(j->n_stored <= n);
    return n;
}

static void check_branches(const struct journal *j)
{
    size_t all[PHASES] = {0}, queued[PHASES] = {0}, writing[PHASES] = {0}, flight_bytes = 0;

    for (const struct journal_branch *b = j->branches; b != NULL; b = b->hh.next) {
        all[b->phase]++;
        flight_bytes += b->record.len;
        /* Only a branch in a queue ever gets an answer. */
        MUST_HOLD(!b->is_awaited || (b->phase != PHASE_ACTIVE && b->phase != PHASE_PREPARED));
    }
    MUST_HOLD(j->flight_bytes == flight_bytes);
    MUST_HOLD(check_positions(j) == all[PHASE_APPLYING]);
    count_queue(&j->queued, queued);
    count_queue(&j->writing, writing);
    for (int phase = 0; phase < PHASES; phase++) {
        bool needs_record =
            phase == PHASE_PREPARING || phase == PHASE_COMMITTING || phase == PHASE_ROLLING_BACK;

        MUST_HOLD(queued[phase] + writing[phase] == (needs_record ? all[phase] : 0));
    }
    MUST_HOLD(j->n_open == writing[PHASE_PREPARING] + all[PHASE_PREPARED] + queued[PHASE_COMMITTING] +
                               queued[PHASE_ROLLING_BACK]);
}

void invariants_check_journal(const struct journal *j)
{
    static _Thread_local size_t n_skipped;

    MUST_HOLD((j->frame == NULL) == TAILQ_EMPTY(&j->writing));
    MUST_HOLD(j->offset + (j->frame != NULL ? j->frame_len : 0) <= j->header.size);
    if (invariants_are_due(&n_skipped, HASH_COUNT(j->branches)))
        check_branches(j);
}
