/* tasks: see tasks.h. */
#include "coordinator/leader/tasks.h"

#include "coordinator/leader/resources.h"
#include "coordinator/leader/routes.h"
#include "coordinator/leader/task_lists.h"

enum {
    /* The most work items that an agent may have under way in one resource. It finishes a few thousand branches
     * a second, so this is a fraction of a second's work. Retries get at most half of the limit. */
    UNDER_WAY_LIMIT = 512,
    /* Sent work stops counting as under way after this time, unless its owner has queued it again. */
    SENT_WORK_EXPIRY_MS = 3 * RESEND_MS,
    /* After this time, stuck work is resent even to the agent that is retrying it by itself. */
    STUCK_MS = 30000,
};

static enum work_place place_for(const struct work *w)
{
    if (w->urgent || w->for_whom >= FOR_FIRST)
        return WORK_URGENT;
    return w->tries == 0 ? WORK_FIRST : WORK_AGAIN;
}

void queues_cancel(struct work *w)
{
    work_lists_remove(w);
}

static bool is_queued(const struct work *w)
{
    return w->lists != NULL && w->place != WORK_UNDER_WAY;
}

/* Returns whether the work is stuck, and the agent that keeps trying it is the one that it is meant for. */
static bool is_retried(const struct leader *ld, const struct served_resource *s, const struct work *w)
{
    const struct binding *binding = w->stuck ? routes_preferred(ld, s, w) : NULL;

    return binding != NULL && binding->agent->instance == w->sent_to;
}

bool queues_due(const struct leader *ld, const struct work *w)
{
    uint64_t silence = ld->now - w->sent_ms;
    const struct served_resource *s;

    if (is_queued(w))
        return false;
    if (w->tries == 0 || silence >= STUCK_MS)
        return true;
    s = bindings_find_resource(ld, w->resource);
    return silence >= RESEND_MS ? !is_retried(ld, s, w) : routes_is_stranded(ld, s, w);
}

static void assign(const struct leader *ld, struct served_resource *s, struct work *w, enum work_place place)
{
    struct binding *binding = place != WORK_URGENT ? routes_next(ld, s, w) : NULL;
    struct work_lists *lists = binding != NULL ? &binding->work : &s->work;

    if (w->lists != lists || w->place != place)
        work_lists_put(lists, w, place);
}

static void reassign(const struct leader *ld, struct served_resource *s, struct work_lists *lists)
{
    struct work *w, *next;

    for (enum work_place place = WORK_FIRST; place <= WORK_AGAIN; place++) {
        DL_FOREACH_SAFE(lists->work[place], w, next)
        {
            assign(ld, s, w, place);
        }
    }
}

/* This is the only walk through a whole backlog, and it happens only when an agent's state changes. */
static void follow_agents(const struct leader *ld, struct served_resource *s)
{
    if (!routes_refresh(ld, s))
        return;
    for (struct binding *binding = s->bindings; binding != NULL; binding = binding->sibling_next)
        reassign(ld, s, &binding->work);
    reassign(ld, s, &s->work);
}

void queues_add(struct leader *ld, struct work *w)
{
    struct served_resource *s;

    if (is_queued(w))
        return;
    s = bindings_get_resource(ld, w->resource);
    follow_agents(ld, s);
    assign(ld, s, w, place_for(w));
    ld->work_dirty = true;
}

void queues_stuck(struct work *w)
{
    w->stuck = true;
    if (!is_queued(w))
        queues_cancel(w);
}

static bool may_take(const struct leader *ld, const struct work *w, const struct binding *binding)
{
    if (w->tries > 0 && w->for_whom < FOR_FIRST && routes_is_doubtful(w, binding->agent))
        return false;
    if (w->place != WORK_URGENT && w->for_whom != FOR_CHECKED)
        return true;
    return routes_next(ld, binding->served, w) == binding;
}

static size_t queues_take_from(struct leader *ld, struct binding *binding, enum work_place place,
                               struct wire_work_item *items, size_t room)
{
    struct work_lists *lists = place == WORK_URGENT ? &binding->served->work : &binding->work;
    struct work *w, *next;
    size_t n = 0;

    DL_FOREACH_SAFE(lists->work[place], w, next)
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
            work_lists_put(lists, w, WORK_UNDER_WAY);
    }
    return n;
}

/* Removes work that its owner has not queued again, so that it no longer counts as under way.
 *
 * If an agent does not report on work, it may not have received it, so the owner queues it again after
 * RESEND_MS. But the agent may also be slow, and must not get more and more. So the work counts as under way
 * until SENT_WORK_EXPIRY_MS.
 */
static void expire_sent_work(const struct leader *ld, struct work_lists *lists)
{
    struct work *oldest;

    while ((oldest = lists->work[WORK_UNDER_WAY]) != NULL && ld->now - oldest->sent_ms >= SENT_WORK_EXPIRY_MS)
        queues_cancel(oldest);
}

static size_t places_left(size_t taken, size_t limit)
{
    return taken < limit ? limit - taken : 0;
}

static size_t take_assigned(struct leader *ld, struct binding *binding, struct wire_work_item *items,
                            size_t room)
{
    struct work_lists *lists = &binding->work;
    size_t first, again, n;

    follow_agents(ld, binding->served);
    expire_sent_work(ld, lists);
    first = places_left(lists->n_under_way + lists->n_silent, UNDER_WAY_LIMIT);
    n = queues_take_from(ld, binding, WORK_FIRST, items, first < room ? first : room);
    again = places_left(lists->n_under_way, UNDER_WAY_LIMIT / 2);
    return n + queues_take_from(ld, binding, WORK_AGAIN, items + n, again < room - n ? again : room - n);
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
        n += take_assigned(ld, binding, items + n, REPORT_LIMIT - n);
    }
    return n;
}
