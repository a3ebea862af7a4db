/* queues: see queues.h. */
#include "coordinator/leader/agents/queues.h"

#include <string.h>

#include "coordinator/leader/agents/seats.h"

enum {
    /* How much work of one resource is under way at a time. An agent finishes a few thousand branches a
     * second, so this is a fraction of a second's work. Work that was tried before gets at most half of it. */
    UNDER_WAY_LIMIT = 512,
    /* By then the owner has queued again whatever still must be done. */
    UNWANTED_MS = 3 * RESEND_MS,
    /* After this time, stuck work is sent again even to the agent that keeps trying it. */
    STUCK_MS = 30000,
    /* After this many tries without a report, work no longer takes places from new work. */
    SILENT_TRIES = 10,
};

static enum work_place place_for(const struct work *w)
{
    if (w->urgent || w->for_whom != FOR_ANY)
        return WORK_URGENT;
    return w->tries == 0 ? WORK_FIRST : WORK_AGAIN;
}

static void put(struct served_resource *s, struct work *w, enum work_place place)
{
    w->served = s;
    w->place = place;
    w->silent = place == WORK_AGAIN && !w->stuck && w->tries < SILENT_TRIES;
    DL_APPEND(s->work[place], w);
    s->n_under_way += place == WORK_UNDER_WAY;
    s->n_silent += w->silent;
}

void queues_cancel(struct work *w)
{
    struct served_resource *s = w->served;

    if (s == NULL)
        return;
    DL_DELETE(s->work[w->place], w);
    s->n_under_way -= w->place == WORK_UNDER_WAY;
    s->n_silent -= w->silent;
    w->served = NULL;
}

static bool is_queued(const struct work *w)
{
    return w->served != NULL && w->place != WORK_UNDER_WAY;
}

/* Returns whether the work is stuck, and the agent that keeps trying it is the one that would get it again. */
static bool is_retried(const struct leader *d, const struct work *w)
{
    const struct seat *seat = w->stuck ? seats_first(d, w->resource) : NULL;

    return seat != NULL && seat->agent->instance == w->sent_to;
}

bool queues_due(const struct leader *d, const struct work *w)
{
    uint64_t silence = d->now - w->sent_ms;

    if (is_queued(w))
        return false;
    return w->tries == 0 || (silence >= RESEND_MS && (silence >= STUCK_MS || !is_retried(d, w)));
}

void queues_add(struct leader *d, struct work *w)
{
    if (is_queued(w))
        return;
    queues_cancel(w);
    put(seats_of(d, w->resource), w, place_for(w));
    d->work_dirty = true;
}

void queues_stuck(struct work *w)
{
    w->stuck = true;
    if (!is_queued(w))
        queues_cancel(w);
}

static bool holder_lives(const struct leader *d, const struct served_resource *s, const char *address)
{
    const struct seat *seat;

    DL_FOREACH2(s->seats, seat, mate_next)
    {
        if (leader_hears(d, seat->agent) && strcmp(seat->agent->address, address) == 0)
            return true;
    }
    return false;
}

/* Returns whether this agent is the right one for the work. The agent whose connection has a branch prepares
 * it. If that agent is gone for good, the first agent is asked, because it can still find out whether the
 * branch was prepared. A new leader first gives the agent time to appear. */
static bool is_for(const struct leader *d, const struct work *w, const struct seat *seat)
{
    if (w->for_whom == FOR_NAMED)
        return strcmp(w->who, seat->agent->name) == 0;
    if (w->for_whom != FOR_HOLDER)
        return seats_first_of(d, seat->served) == seat;
    if (strcmp(w->who, seat->agent->address) == 0)
        return true;
    return d->now - d->leading_since >= APPEAR_MS && seats_first_of(d, seat->served) == seat &&
           !holder_lives(d, seat->served, w->who);
}

/* Returns whether this agent got the work last and has sent no PULL since then. It may have died. */
static bool is_doubtful(const struct work *w, const struct known_agent *a)
{
    return w->sent_to == a->instance && w->sent_for == (uint32_t)a->number;
}

static bool may_take(const struct leader *d, const struct work *w, const struct seat *seat)
{
    switch (w->place) {
    case WORK_URGENT:
        return w->tries > 0 && w->for_whom == FOR_ANY ? seat->fit && !is_doubtful(w, seat->agent)
                                                      : is_for(d, w, seat);
    case WORK_AGAIN:
        return !is_doubtful(w, seat->agent);
    default:
        return true;
    }
}

static size_t take(struct leader *d, const struct seat *seat, enum work_place place,
                   struct wire_work_item *items, size_t room)
{
    struct work *w, *next;
    size_t n = 0;

    DL_FOREACH_SAFE(seat->served->work[place], w, next)
    {
        if (n == room)
            break;
        if (!may_take(d, w, seat))
            continue;
        items[n++] = w->item(d, w);
        queues_cancel(w);
        w->tries++;
        w->sent_ms = d->now;
        w->sent_to = seat->agent->instance;
        w->sent_for = (uint32_t)seat->agent->number;
        if (place != WORK_URGENT && !w->stuck)
            put(seat->served, w, WORK_UNDER_WAY);
    }
    return n;
}

/* Removes work that its owner has not queued again, so that it no longer counts as under way.
 *
 * If an agent does not report on work, it may not have received it, so the owner queues it again after
 * RESEND_MS. But the agent may also be slow, and must not get more and more. That is why the work keeps its
 * place until UNWANTED_MS.
 */
static void forget_unwanted(const struct leader *d, struct served_resource *s)
{
    struct work *oldest;

    while ((oldest = s->work[WORK_UNDER_WAY]) != NULL && d->now - oldest->sent_ms >= UNWANTED_MS)
        queues_cancel(oldest);
}

static size_t places_left(size_t taken, size_t limit)
{
    return taken < limit ? limit - taken : 0;
}

static size_t take_recovery(struct leader *d, const struct seat *seat, struct wire_work_item *items,
                            size_t room)
{
    struct served_resource *s = seat->served;
    size_t first, again, n = 0;

    forget_unwanted(d, s);
    first = places_left(s->n_under_way + s->n_silent, UNDER_WAY_LIMIT);
    if (seats_first_of(d, s) == seat)
        n = take(d, seat, WORK_FIRST, items, first < room ? first : room);
    again = places_left(s->n_under_way, UNDER_WAY_LIMIT / 2);
    if (seat->fit)
        n += take(d, seat, WORK_AGAIN, items + n, again < room - n ? again : room - n);
    return n;
}

size_t queues_take(struct leader *d, const struct known_agent *a, struct wire_work_item items[REPORT_LIMIT])
{
    struct seat *seat;
    size_t n = 0;

    DL_FOREACH(a->seats, seat)
    {
        n += take(d, seat, WORK_URGENT, items + n, REPORT_LIMIT - n);
    }
    DL_FOREACH(a->seats, seat)
    {
        n += take_recovery(d, seat, items + n, REPORT_LIMIT - n);
    }
    return n;
}
