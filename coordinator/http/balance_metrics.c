/* balance_metrics: see balance_metrics.h. */
#include "coordinator/http/balance_metrics.h"

#include "coordinator/leader/view_agents.h"

#define LABELS "resource=\"%s\",agent=\"%s\""

struct agent_column {
    struct scrape *scrape;
    struct leader *leader;
    uint64_t now;
    enum { COLUMN_STATE, COLUMN_WEIGHT, COLUMN_SHARE } shows;
};

static bool scrape_agents(void *arg, const struct leader_resource *r)
{
    const struct agent_column *c = arg;
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(c->leader, c->now, r->name, agents);

    for (const struct agent_view *a = agents; a < agents + n; a++) {
        if (c->shows == COLUMN_STATE)
            scrape_sample(c->scrape, 1, LABELS ",state=\"%s\"", r->name, a->name, view_agent_state(a->state));
        else
            scrape_sample(c->scrape, c->shows == COLUMN_WEIGHT ? a->weight : a->share, LABELS, r->name,
                          a->name);
    }
    return true;
}

void balance_metrics_scrape(struct scrape *s, struct leader *ld, uint64_t now)
{
    static const char *const families[][2] = {
        [COLUMN_STATE] = {"assent_resource_agent_state", "Always 1; a label has the agent's state."},
        [COLUMN_WEIGHT] = {"assent_resource_agent_weight", "The agent's weight."},
        [COLUMN_SHARE] = {"assent_resource_agent_share", "The part of new work that is meant for the agent."},
    };

    for (struct agent_column c = {s, ld, now, COLUMN_STATE}; c.shows <= COLUMN_SHARE; c.shows++) {
        scrape_family(s, families[c.shows][0], families[c.shows][1]);
        leader_each_listed_resource(ld, now, scrape_agents, &c);
    }
}
