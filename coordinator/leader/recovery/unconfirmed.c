/* unconfirmed: moves commits from waiting to asked, and back if their check does not pass. */
#include "coordinator/leader/recovery/unconfirmed.h"

#include <sys/param.h>

/* The pause between checks. A shorter one logs more positions. A longer one leaves a new leader more commits to
 * repeat. */
enum { UNCONFIRMED_PACE_MS = 250 };

static bool is_empty(const struct commit_group *g)
{
    return g->first_timeline == 0;
}

static void group_merge(struct commit_group *to, const struct commit_group *from)
{
    if (is_empty(from))
        return;
    to->first_timeline = is_empty(to) ? from->first_timeline : MIN(to->first_timeline, from->first_timeline);
    to->last_timeline = MAX(to->last_timeline, from->last_timeline);
    to->holds_locks |= from->holds_locks;
}

void unconfirmed_add(struct unconfirmed *u, uint32_t timeline, bool holds_locks)
{
    group_merge(&u->waiting, &(struct commit_group){timeline, timeline, holds_locks});
}

void unconfirmed_begin_check(struct unconfirmed *u, uint64_t newest)
{
    u->asked = u->waiting;
    u->waiting = (struct commit_group){0};
    u->asked_up_to = newest;
}

bool unconfirmed_end_check(struct unconfirmed *u, bool has_passed)
{
    bool has_confirmed = has_passed && unconfirmed_are_asked(u);

    if (has_passed)
        u->confirmed_up_to = u->asked_up_to;
    else
        group_merge(&u->waiting, &u->asked);
    u->asked = (struct commit_group){0};
    return has_confirmed;
}

bool unconfirmed_are_asked(const struct unconfirmed *u)
{
    return !is_empty(&u->asked);
}

bool unconfirmed_may_be_undone(const struct unconfirmed *u, uint32_t timeline)
{
    return unconfirmed_are_asked(u) &&
           (u->asked.first_timeline != timeline || u->asked.last_timeline != timeline);
}

bool unconfirmed_delay(const struct unconfirmed *u, uint64_t number)
{
    return number > u->confirmed_up_to && (!is_empty(&u->waiting) || unconfirmed_are_asked(u));
}

uint64_t unconfirmed_patience_ms(const struct unconfirmed *u)
{
    if (is_empty(&u->waiting))
        return UINT64_MAX;
    return u->waiting.holds_locks ? 0 : UNCONFIRMED_PACE_MS;
}
