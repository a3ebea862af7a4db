/* survey: walks the resources and their agents, and asks each of them. */
#include "coordinator/admin/survey.h"

#include <stdio.h>
#include <string.h>

#include "coordinator/leader/view/agents.h"

struct survey {
    struct admin_request *request;
    struct leader_inspection inspection;
    enum survey_reach reach;
    size_t n_asked;
    struct tx_error *error;
    int rc;
};

/* Returns false if the survey must end. */
static bool ask(struct survey *s, const char *resource, const char *agent)
{
    char why[TEXT_LIMIT + 1];

    s->inspection.question.resource = resource;
    s->inspection.agent = agent;
    if (s->n_asked++ < SURVEY_LIMIT) {
        s->rc = admin_ask_agent(s->request, &s->inspection, s->error);
        return s->rc == TX_OK;
    }
    /* Report the first resource beyond the limit as unanswered, because it may have branches. */
    snprintf(why, sizeof why, "only %d resources can be asked; resolve or forget each transaction by its id",
             SURVEY_LIMIT);
    s->rc = admin_skip_agent(s->request, &s->inspection, why, s->error);
    return false;
}

static bool ask_further_agents(struct survey *s, const struct leader_resource *r)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(s->request->with->leader, s->request->now, r->name, agents);

    for (size_t i = 0; i < n; i++) {
        if (agents[i].state > AGENT_STOPPING || strcmp(agents[i].name, r->agent) == 0)
            continue;
        if (!ask(s, r->name, agents[i].name))
            return false;
    }
    return true;
}

static bool ask_resource(void *arg, const struct leader_resource *r)
{
    struct survey *s = arg;

    /* Check for the end here too, because the walk lists undeclared resources even after a result of false. */
    if (s->rc != TX_OK || s->n_asked > SURVEY_LIMIT)
        return false;
    /* Skip a resource that is unregistered and has no permitted agent, because it cannot have any branches. */
    if (!r->listed && r->agent == NULL)
        return true;
    if (!ask(s, r->name, NULL))
        return false;
    return s->reach == SURVEY_FIRST_AGENTS || r->agent == NULL || ask_further_agents(s, r);
}

int survey_begin(struct admin_request *rq, const struct agent_question *question, enum survey_reach reach,
                 struct tx_error *e)
{
    struct survey s = {.request = rq, .inspection.question = *question, .reach = reach, .error = e};

    leader_each_resource(rq->with->leader, rq->now, ask_resource, &s);
    return s.rc;
}

void survey_add_replies(const struct admin_request *rq, enum question_kind kind, const char *name, cJSON *list)
{
    for (const struct agent_reply *r = rq->replies; r != NULL; r = r->next) {
        cJSON *item;

        if (r->kind != kind)
            continue;
        item = cJSON_CreateObject();
        cJSON_AddStringToObject(item, "resource", r->resource);
        if (*r->agent != '\0')
            cJSON_AddStringToObject(item, "agent", r->agent);
        admin_add_reply(item, name, r);
        cJSON_AddItemToArray(list, item);
    }
}
