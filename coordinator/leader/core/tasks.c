/* tasks: queues tasks, hands them to agents within the limits, and decides when to resend them. */
#include "coordinator/leader/core/tasks.h"

#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/routes.h"
#include "coordinator/leader/core/task_lists.h"

enum {
    /* The most tasks that an agent may have under way in one resource. It finishes a few thousand branches a
     * second, so this is a fraction of a second's work. Retries get at most half of the limit. */
    UNDER_WAY_LIMIT = 512,
    /* A sent task stops counting as under way after this time, unless its owner has queued it again. */
    SENT_TASK_EXPIRY_MS = 3 * RESEND_MS,
    /* After this time, a stuck task is resent even to the agent that is retrying it by itself. */
    STUCK_MS = 30000,
};

static enum task_place place_for(const struct task *task)
{
    if (task->urgent || task->for_whom >= FOR_FIRST)
        return TASK_URGENT;
    return task->tries == 0 ? TASK_FIRST : TASK_AGAIN;
}

void tasks_cancel(struct task *task)
{
    task_lists_remove(task);
}

static bool is_queued(const struct task *task)
{
    return task->lists != NULL && task->place != TASK_UNDER_WAY;
}

/* Returns whether the task is stuck, and the agent that keeps trying it is the one that it is meant for. An
 * agent stops trying when its resource comes back, and a broker's instance tries only once. */
static bool is_retried(const struct leader *ld, const struct served_resource *s, const struct task *task)
{
    const struct agent_resource *ar = task->stuck ? routes_preferred(ld, s, task) : NULL;

    return ar != NULL && !ar->agent->is_instance && ar->agent->instance == task->sent_to &&
           task->sent_changes == s->changes;
}

bool tasks_due(const struct leader *ld, const struct task *task)
{
    uint64_t silence = ld->now - task->sent_ms;
    const struct served_resource *s;

    if (is_queued(task))
        return false;
    if (task->tries == 0 || silence >= STUCK_MS)
        return true;
    s = resources_find(ld, task->resource);
    return silence >= RESEND_MS ? !is_retried(ld, s, task) : routes_is_stranded(ld, s, task);
}

static void assign(const struct leader *ld, struct served_resource *s, struct task *task, enum task_place place)
{
    struct agent_resource *ar = place != TASK_URGENT ? routes_next(ld, s, task) : NULL;
    struct task_lists *lists = ar != NULL ? &ar->lists : &s->lists;

    if (task->lists != lists || task->place != place)
        task_lists_put(lists, task, place);
}

static void reassign(const struct leader *ld, struct served_resource *s, struct task_lists *lists)
{
    struct task *task, *next;

    for (enum task_place place = TASK_FIRST; place <= TASK_AGAIN; place++) {
        DL_FOREACH_SAFE(lists->by_place[place], task, next)
        {
            assign(ld, s, task, place);
        }
    }
}

/* Resends the tasks at once if the agent's resource has just come up, because it then needs new orders to
 * commit. */
static void resend_if_back(const struct leader *ld, struct agent_resource *ar)
{
    struct task *task, *next;

    if (!ar->up || ar->routed.state == (unsigned)balance_state(ld, ar))
        return;
    DL_FOREACH_SAFE(ar->lists.by_place[TASK_UNDER_WAY], task, next)
    {
        if (task->sent_changes != ar->served->changes)
            task_lists_put(&ar->lists, task, TASK_FIRST);
    }
}

/* Assigns the queued tasks anew if an agent's state has changed. This is the only walk through a whole
 * backlog. */
static void follow_agents(const struct leader *ld, struct served_resource *s)
{
    for (struct agent_resource *ar = s->agents; ar != NULL && s->routed.changes != s->changes;
         ar = ar->resource_next)
        resend_if_back(ld, ar);
    if (!routes_refresh(ld, s))
        return;
    for (struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next)
        reassign(ld, s, &ar->lists);
    reassign(ld, s, &s->lists);
}

void tasks_add(struct leader *ld, struct task *task)
{
    struct served_resource *s;

    if (is_queued(task))
        return;
    s = resources_get(ld, task->resource);
    follow_agents(ld, s);
    assign(ld, s, task, place_for(task));
    ld->tasks_dirty = true;
}

void tasks_stuck(struct task *task)
{
    task->stuck = true;
    if (!is_queued(task))
        tasks_cancel(task);
}

static bool may_take(const struct leader *ld, const struct task *task, const struct agent_resource *ar)
{
    if (task->tries > 0 && task->for_whom < FOR_FIRST && routes_is_doubtful(task, ar->agent))
        return false;
    if (task->place != TASK_URGENT && task->for_whom != FOR_CHECKED)
        return true;
    return routes_next(ld, ar->served, task) == ar;
}

static size_t tasks_take_from(struct leader *ld, struct agent_resource *ar, enum task_place place,
                              struct wire_task *items, size_t room)
{
    struct task_lists *lists = place == TASK_URGENT ? &ar->served->lists : &ar->lists;
    struct task *task, *next;
    size_t n = 0;

    DL_FOREACH_SAFE(lists->by_place[place], task, next)
    {
        if (n == room)
            break;
        if (!may_take(ld, task, ar))
            continue;
        items[n] = task->item(ld, task);
        /* ◆ Bind the task to the checked server, because the agent may reach another one later. */
        if (task->for_whom == FOR_CHECKED)
            items[n].generation = ar->server.generation;
        n++;
        tasks_cancel(task);
        task->tries++;
        task->sent_ms = ld->now;
        task->sent_changes = ar->served->changes;
        task->sent_to = ar->agent->instance;
        task->sent_for = (uint32_t)ar->agent->number;
        if (place != TASK_URGENT && !task->stuck)
            task_lists_put(lists, task, TASK_UNDER_WAY);
    }
    return n;
}

/* Stops counting a task as under way if it has had no report for SENT_TASK_EXPIRY_MS.
 *
 * That is longer than RESEND_MS, after which its owner may queue it again. The agent may merely be slow, and
 * would then get new tasks faster than it finishes them. */
static void expire_sent_tasks(const struct leader *ld, struct task_lists *lists)
{
    struct task *oldest;

    while ((oldest = lists->by_place[TASK_UNDER_WAY]) != NULL &&
           ld->now - oldest->sent_ms >= SENT_TASK_EXPIRY_MS)
        tasks_cancel(oldest);
}

static size_t places_left(size_t taken, size_t limit)
{
    return taken < limit ? limit - taken : 0;
}

static size_t take_assigned(struct leader *ld, struct agent_resource *ar, struct wire_task *items, size_t room)
{
    struct task_lists *lists = &ar->lists;
    size_t first, again, n;

    follow_agents(ld, ar->served);
    expire_sent_tasks(ld, lists);
    first = places_left(lists->n_under_way + lists->n_silent, UNDER_WAY_LIMIT);
    n = tasks_take_from(ld, ar, TASK_FIRST, items, first < room ? first : room);
    again = places_left(lists->n_under_way, UNDER_WAY_LIMIT / 2);
    return n + tasks_take_from(ld, ar, TASK_AGAIN, items + n, again < room - n ? again : room - n);
}

size_t tasks_take(struct leader *ld, const struct known_agent *a, struct wire_task items[REPORT_LIMIT])
{
    struct agent_resource *ar;
    size_t n = 0;

    DL_FOREACH(a->resources, ar)
    {
        n += tasks_take_from(ld, ar, TASK_URGENT, items + n, REPORT_LIMIT - n);
    }
    DL_FOREACH(a->resources, ar)
    {
        n += take_assigned(ld, ar, items + n, REPORT_LIMIT - n);
    }
    return n;
}
