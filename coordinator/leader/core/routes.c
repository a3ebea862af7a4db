/* routes: picks the agent for a task by the task's rule and the agents' states. */
#include "coordinator/leader/core/routes.h"

#include <string.h>

#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/rendezvous.h"
#include "coordinator/leader/core/resources.h"

enum {
    /* A new leader keeps a branch's commit or rollback this long for an owning agent that has not connected
     * yet. */
    OWNING_AGENT_APPEAR_MS = 1000,
    /* After this much silence from the owning agent, another agent votes. That usually aborts the
     * transaction. */
    OWNING_AGENT_SILENCE_MS = 3000,
    PREFERRED_TRIES = 3, /* after this many attempts without a report, the other agents are tried */
};

static struct agent_resource *find_named(const struct served_resource *s, const char *name)
{
    struct agent_resource *ar = s->agents;

    while (ar != NULL && strcmp(ar->agent->name, name) != 0)
        ar = ar->resource_next;
    return ar;
}

/* Returns the agent in the best state at this address, because a dead agent and its replacement may share
 * it. */
static struct agent_resource *find_owning_agent(const struct leader *ld, const struct served_resource *s,
                                                const char *address)
{
    struct agent_resource *owning = NULL;

    for (struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next) {
        if (strcmp(ar->agent->address, address) == 0 &&
            balance_state(ld, ar) < (owning != NULL ? balance_state(ld, owning) : AGENT_GONE))
            owning = ar;
    }
    return owning;
}

static struct agent_resource *find_checked(const struct served_resource *s, uint64_t check)
{
    struct agent_resource *ar = s->agents;

    while (ar != NULL && !resources_has_passed(ar, check))
        ar = ar->resource_next;
    return ar;
}

/* Chooses among the agents in the best state. */
static struct agent_resource *choose_by_hash(const struct leader *ld, const struct served_resource *s,
                                             const struct task *task)
{
    struct agent_resource *best = NULL;
    enum agent_state best_state = AGENT_GONE;

    for (struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next) {
        enum agent_state state = balance_state(ld, ar);

        if (state == AGENT_GONE || state > best_state)
            continue;
        if (best == NULL || state < best_state ||
            rendezvous_prefers(task->id, &(struct contender){ar->agent->name, ar->agent->availability.weight},
                               &(struct contender){best->agent->name, best->agent->availability.weight})) {
            best = ar;
            best_state = state;
        }
    }
    return best;
}

static struct agent_resource *choose_any(const struct leader *ld, const struct served_resource *s,
                                         const struct task *task)
{
    struct agent_resource *oldest = resources_oldest_agent(ld, s);

    return oldest == NULL || resources_is_service(oldest) ? oldest : choose_by_hash(ld, s, task);
}

static bool is_new_leader(const struct leader *ld)
{
    return ld->now - ld->leading_since < OWNING_AGENT_APPEAR_MS;
}

static struct agent_resource *choose_finisher(const struct leader *ld, const struct served_resource *s,
                                              const struct task *task)
{
    struct agent_resource *owning;

    if (task->who == NULL)
        return choose_any(ld, s, task);
    owning = find_owning_agent(ld, s, task->who);
    if (owning != NULL && balance_is_responsive(ld, owning))
        return owning;
    return owning == NULL && is_new_leader(ld) ? NULL : choose_any(ld, s, task);
}

/* Chooses the owning agent, which alone can prepare the branch. If that has failed, chooses another, which can
 * still find out whether it is prepared. */
static struct agent_resource *choose_voter(const struct leader *ld, const struct served_resource *s,
                                           const struct task *task)
{
    struct agent_resource *owning;

    if (task->who == NULL)
        return resources_oldest_agent(ld, s);
    owning = find_owning_agent(ld, s, task->who);
    if (owning == NULL)
        return ld->now - ld->leading_since < APPEAR_MS ? NULL : resources_first_agent_of(ld, s);
    if (balance_silence_ms(ld, owning->agent) > OWNING_AGENT_SILENCE_MS ||
        (!owning->up && task->tries >= PREFERRED_TRIES))
        return resources_first_agent_of(ld, s);
    return owning;
}

/* Prefers the agent that reported the branch. Another may reach a server without it, and would report its
 * rollback as done. */
static struct agent_resource *choose_reporter(const struct leader *ld, const struct served_resource *s,
                                              const struct task *task)
{
    struct agent_resource *reporter = find_named(s, task->who), *any = choose_any(ld, s, task);

    if (reporter == NULL || any == NULL || resources_is_service(any))
        return any;
    return balance_state(ld, reporter) == balance_state(ld, any) ? reporter : any;
}

struct agent_resource *routes_preferred(const struct leader *ld, const struct served_resource *s,
                                        const struct task *task)
{
    switch ((enum task_for)task->for_whom) {
    case FOR_OWNING_AGENT_OR_ANY:
        return choose_finisher(ld, s, task);
    case FOR_REPORTER_OR_ANY:
        return choose_reporter(ld, s, task);
    case FOR_FIRST_OR_ANY:
    case FOR_FIRST:
        return resources_first_agent_of(ld, s);
    case FOR_CHECKED:
        return find_checked(s, task->check);
    case FOR_OWNING_AGENT:
        return choose_voter(ld, s, task);
    case FOR_NAMED:
        return find_named(s, task->who);
    }
    return NULL;
}

bool routes_is_doubtful(const struct task *task, const struct known_agent *a)
{
    return task->sent_to == a->instance && task->sent_for == (uint32_t)a->number;
}

static struct agent_resource *find_recipient(const struct served_resource *s, const struct task *task)
{
    struct agent_resource *ar = s->agents;

    while (ar != NULL && ar->agent->instance != task->sent_to)
        ar = ar->resource_next;
    return ar;
}

static bool goes_round(const struct leader *ld, const struct task *task, const struct agent_resource *preferred)
{
    if (task->tries == 0 || task->for_whom > FOR_FIRST_OR_ANY)
        return false;
    if (task->is_remote &&
        task->who == NULL) /* try each agent, because in MariaDB only the owning one can finish it */
        return true;
    return task->stuck || task->tries >= PREFERRED_TRIES || !balance_is_responsive(ld, preferred) ||
           routes_is_doubtful(task, preferred->agent);
}

struct agent_resource *routes_next(const struct leader *ld, const struct served_resource *s,
                                   const struct task *task)
{
    struct agent_resource *preferred = routes_preferred(ld, s, task), *last, *ar;

    if (preferred == NULL || !goes_round(ld, task, preferred))
        return preferred;
    last = find_recipient(s, task);
    if (last == NULL || (!balance_is_responsive(ld, last) && balance_is_responsive(ld, preferred)))
        return preferred;
    ar = last;
    do {
        ar = ar->resource_next != NULL ? ar->resource_next : s->agents;
    } while (ar != last && !balance_is_responsive(ld, ar));
    return balance_is_responsive(ld, ar) ? ar : preferred;
}

bool routes_is_stranded(const struct leader *ld, const struct served_resource *s, const struct task *task)
{
    const struct agent_resource *ar = find_recipient(s, task);

    if (ar == NULL || balance_is_responsive(ld, ar))
        return false;
    ar = routes_next(ld, s, task);
    return ar != NULL && balance_is_responsive(ld, ar);
}

bool routes_refresh(const struct leader *ld, struct served_resource *s)
{
    bool has_changed = s->routed.changes != s->changes || s->routed.is_new_leader != is_new_leader(ld);

    s->routed.changes = s->changes;
    s->routed.is_new_leader = is_new_leader(ld);
    for (struct agent_resource *ar = s->agents; ar != NULL; ar = ar->resource_next) {
        unsigned state = balance_state(ld, ar), weight = ar->agent->availability.weight;

        has_changed =
            has_changed || !ar->routed.is_known || ar->routed.state != state || ar->routed.weight != weight;
        ar->routed.is_known = true;
        ar->routed.state = state;
        ar->routed.weight = weight;
    }
    return has_changed;
}
