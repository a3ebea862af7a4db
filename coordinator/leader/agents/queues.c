/* queues: see queues.h. */
#include "coordinator/leader/agents/queues.h"

#include <string.h>

#include "coordinator/leader/agents/bindings.h"

enum {
    /* The most work items that one resource may have under way. An agent finishes a few thousand branches a
     * second, so this is a fraction of a second's work. Retries get at most half of the limit. */
    UNDER_WAY_LIMIT = 512,
    /* Sent work stops counting as under way after this time, unless its owner has queued it again. */
    SENT_WORK_EXPIRY_MS = 3 * RESEND_MS,
    /* After this time, stuck work is resent even to the agent that is retrying it by itself. */
    STUCK_MS = 30000,
    /* Work that was sent this often without a report no longer counts against the limit for new work. */
    SILENT_TRIES = 10,
};

static enum work_place place_for(const struct work *w)
{
    if (w->urgent || w->for_whom != FOR_ANY)
        return WORK_URGENT;
    return w->tries == 0 ? WORK_FIRST : WORK_AGAIN;
}

static void queues_put(struct served_resource *s, struct work *w, enum work_place place)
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
static bool is_retried(const struct leader *ld, const struct work *w)
{
    const struct binding *binding = w->stuck ? bindings_first(ld, w->resource) : NULL;

    return binding != NULL && binding->agent->instance == w->sent_to;
}

bool queues_due(const struct leader *ld, const struct work *w)
{
    uint64_t silence = ld->now - w->sent_ms;

    if (is_queued(w))
        return false;
    return w->tries == 0 || (silence >= RESEND_MS && (silence >= STUCK_MS || !is_retried(ld, w)));
}

void queues_add(struct leader *ld, struct work *w)
{
    if (is_queued(w))
        return;
    queues_cancel(w);
    queues_put(bindings_get_resource(ld, w->resource), w, place_for(w));
    ld->work_dirty = true;
}

void queues_stuck(struct work *w)
{
    w->stuck = true;
    if (!is_queued(w))
        queues_cancel(w);
}

static bool holder_lives(const struct leader *ld, const struct served_resource *s, const char *address)
{
    const struct binding *binding;

    DL_FOREACH2(s->bindings, binding, sibling_next)
    {
        if (leader_agent_is_alive(ld, binding->agent) && strcmp(binding->agent->address, address) == 0)
            return true;
    }
    return false;
}

/* Returns whether this agent is the right one for the work. A branch is prepared by the agent that holds its
 * connection. If that agent is dead, the work goes to the resource's first agent (bindings_first()), which can
 * still find out whether the branch was prepared. A new leader gives the holder APPEAR_MS to connect. */
static bool is_for(const struct leader *ld, const struct work *w, const struct binding *binding)
{
    if (w->for_whom == FOR_NAMED)
        return strcmp(w->who, binding->agent->name) == 0;
    if (w->for_whom == FOR_HOLDER && w->who == NULL)
        return bindings_oldest(ld, binding->served) == binding;
    if (w->for_whom != FOR_HOLDER)
        return bindings_first_of(ld, binding->served) == binding;
    if (strcmp(w->who, binding->agent->address) == 0)
        return true;
    return ld->now - ld->leading_since >= APPEAR_MS && bindings_first_of(ld, binding->served) == binding &&
           !holder_lives(ld, binding->served, w->who);
}

/* Returns whether this agent got the work last and has sent no PULL since then. It may have died. */
static bool is_doubtful(const struct work *w, const struct known_agent *a)
{
    return w->sent_to == a->instance && w->sent_for == (uint32_t)a->number;
}

static bool may_take(const struct leader *ld, const struct work *w, const struct binding *binding)
{
    switch (w->place) {
    case WORK_URGENT:
        return w->tries > 0 && w->for_whom == FOR_ANY ? binding->kind_matches && !is_doubtful(w, binding->agent)
                                                      : is_for(ld, w, binding);
    case WORK_AGAIN:
        return !is_doubtful(w, binding->agent);
    default:
        return true;
    }
}

static size_t queues_take_from(struct leader *ld, const struct binding *binding, enum work_place place,
                               struct wire_work_item *items, size_t room)
{
    struct work *w, *next;
    size_t n = 0;

    DL_FOREACH_SAFE(binding->served->work[place], w, next)
    {
        if (n == room)
            break;
        if (!may_take(ld, w, binding))
            continue;
        items[n++] = w->item(ld, w);
        queues_cancel(w);
        w->tries++;
        w->sent_ms = ld->now;
        w->sent_to = binding->agent->instance;
        w->sent_for = (uint32_t)binding->agent->number;
        if (place != WORK_URGENT && !w->stuck)
            queues_put(binding->served, w, WORK_UNDER_WAY);
    }
    return n;
}

/* Removes work that its owner has not queued again, so that it no longer counts as under way.
 *
 * If an agent does not report on work, it may not have received it, so the owner queues it again after
 * RESEND_MS. But the agent may also be slow, and must not get more and more. So the work counts as under way
 * until SENT_WORK_EXPIRY_MS.
 */
static void expire_sent_work(const struct leader *ld, struct served_resource *s)
{
    struct work *oldest;

    while ((oldest = s->work[WORK_UNDER_WAY]) != NULL && ld->now - oldest->sent_ms >= SENT_WORK_EXPIRY_MS)
        queues_cancel(oldest);
}

static size_t places_left(size_t taken, size_t limit)
{
    return taken < limit ? limit - taken : 0;
}

static size_t take_recovery(struct leader *ld, const struct binding *binding, struct wire_work_item *items,
                            size_t room)
{
    struct served_resource *s = binding->served;
    size_t first, again, n = 0;

    expire_sent_work(ld, s);
    first = places_left(s->n_under_way + s->n_silent, UNDER_WAY_LIMIT);
    if (bindings_first_of(ld, s) == binding)
        n = queues_take_from(ld, binding, WORK_FIRST, items, first < room ? first : room);
    again = places_left(s->n_under_way, UNDER_WAY_LIMIT / 2);
    if (binding->kind_matches)
        n += queues_take_from(ld, binding, WORK_AGAIN, items + n, again < room - n ? again : room - n);
    return n;
}

size_t queues_take(struct leader *ld, const struct known_agent *a, struct wire_work_item items[REPORT_LIMIT])
{
    struct binding *binding;
    size_t n = 0;

    DL_FOREACH(a->bindings, binding)
    {
        n += queues_take_from(ld, binding, WORK_URGENT, items + n, REPORT_LIMIT - n);
    }
    DL_FOREACH(a->bindings, binding)
    {
        n += take_recovery(ld, binding, items + n, REPORT_LIMIT - n);
    }
    return n;
}
