/* balance: derives an agent's state and its share of the tasks from its newest PULL. */
#include "coordinator/leader/core/balance.h"

#include "coordinator/leader/core/state.h"

enum { MISSED_PULLS = 3 /* an agent is silent once it has missed this many */ };

uint64_t balance_silence_ms(const struct leader *ld, const struct known_agent *a)
{
    return ld->awake_ms - a->heard_awake_ms;
}

bool balance_is_silent(const struct leader *ld, const struct known_agent *a)
{
    return balance_silence_ms(ld, a) > (uint64_t)MISSED_PULLS * a->availability.renew_ms;
}

enum agent_state balance_state(const struct leader *ld, const struct agent_resource *ar)
{
    const struct known_agent *a = ar->agent;

    if (!leader_agent_is_alive(ld, a) || !ar->kind_matches || ar->server.standing == STANDING_OTHER)
        return AGENT_GONE;
    if (!ar->up)
        return AGENT_DOWN;
    if (balance_is_silent(ld, a))
        return AGENT_SILENT;
    if (a->availability.stopping)
        return AGENT_STOPPING;
    return a->availability.weight == 0 ? AGENT_SPARE : AGENT_SERVING;
}

bool balance_is_responsive(const struct leader *ld, const struct agent_resource *ar)
{
    return balance_state(ld, ar) <= AGENT_STOPPING;
}

double balance_share(const struct leader *ld, const struct agent_resource *ar)
{
    const struct agent_resource *other;
    unsigned total = 0;

    if (balance_state(ld, ar) != AGENT_SERVING)
        return 0;
    DL_FOREACH2(ar->served->agents, other, resource_next)
    {
        if (balance_state(ld, other) == AGENT_SERVING)
            total += other->agent->availability.weight;
    }
    return (double)ar->agent->availability.weight / total;
}
