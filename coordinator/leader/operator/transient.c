/* transient: recognizes a new leader, an agent that has not connected yet, and a change of keys under way. */
#include "coordinator/leader/operator/transient.h"

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/trust.h"

bool transient_is_new(const struct leader *ld, uint64_t now)
{
    return ld->leading && now - ld->leading_since < APPEAR_MS;
}

struct absent_search {
    const struct leader *ld;
    uint64_t elected_ms; /* wall clock */
    bool is_absent;
};

static bool search_absent(void *arg, const struct ledger_resource *r)
{
    struct absent_search *s = arg;
    const struct served_resource *served = resources_find(s->ld, r->name);

    s->is_absent = r->added_ms < s->elected_ms && (served == NULL || served->agents == NULL);
    return !s->is_absent;
}

bool transient_awaits_agent(const struct leader *ld, uint64_t now, uint64_t wall, const char *resource)
{
    struct absent_search s = {.ld = ld, .elected_ms = wall - (now - ld->leading_since)};
    const struct ledger_resource *r = resource != NULL ? ledger_get_resource(ld->ledger, resource) : NULL;

    if (!transient_is_new(ld, now))
        return false;
    if (resource == NULL)
        ledger_each_resource(ld->ledger, search_absent, &s);
    else if (r != NULL)
        (void)search_absent(&s, r);
    return s.is_absent;
}

bool transient_keys_are_busy(const struct leader *ld)
{
    return trust_busy(ld) || pending_is_full(ld);
}
