/* locate: builds the list of agents that a client gets for a resource. */
#include "coordinator/leader/clients/locate.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/resources.h"
#include "libtx/shared/protocol/wire_cause.h"

static bool has_address(const struct agent_resource *const *listeners, size_t n, const char *address)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(listeners[i]->agent->address, address) == 0)
            return true;
    }
    return false;
}

/* Lists each address once, for the agent in the best state. A client would otherwise trust the key of a dead
 * agent instead of its replacement's. Only one process of a service is listed, because another one could not
 * finish its branches. */
static size_t find_listeners(const struct leader *ld, const char *resource,
                             const struct agent_resource *out[LOCATED_LIMIT])
{
    const struct served_resource *s = resources_find(ld, resource);
    const struct agent_resource *oldest = s != NULL ? resources_oldest_agent(ld, s) : NULL;
    size_t n = 0;

    for (enum agent_state state = AGENT_SERVING; oldest != NULL && state < AGENT_GONE; state++) {
        for (const struct agent_resource *ar = s->agents; ar != NULL && n < LOCATED_LIMIT;
             ar = ar->resource_next) {
            if (ar->agent->address[0] != '\0' && balance_state(ld, ar) == state &&
                (ar == oldest || !resources_is_service(ar)) && !has_address(out, n, ar->agent->address))
                out[n++] = ar;
        }
    }
    return n;
}

static bool agents_may_appear(const struct leader *ld, const char *resource)
{
    return ld->now - ld->leading_since < APPEAR_MS && ledger_get_resource(ld->ledger, resource) != NULL;
}

static const struct agent_resource *find_on_wrong_server(const struct leader *ld, const char *resource)
{
    const struct served_resource *s = resources_find(ld, resource);
    const struct agent_resource *ar = s != NULL ? s->agents : NULL;

    while (ar != NULL && !(ar->server.standing == STANDING_OTHER && leader_agent_is_alive(ld, ar->agent)))
        ar = ar->resource_next;
    return ar;
}

/* Answers TX_ENOTFOUND. Pass WIRE_CAUSE_UNAVAILABLE if the failure may be temporary, as in a restart. */
__attribute__((format(printf, 4, 5))) static void
reply_not_found(struct leader *ld, const struct reply_to *to, struct wire_cause cause, const char *format, ...)
{
    char text[TEXT_LIMIT + 1];
    const struct wire_message m = {.type = WIRE_ERROR,
                                   .error = {.code = TX_ENOTFOUND, .text = text, .cause = cause}};
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    leader_reply(ld, to, &m);
}

static void refuse_without_listener(struct leader *ld, const struct reply_to *from, const char *resource)
{
    const struct agent_resource *ar = resources_first_agent(ld, resource);
    const struct agent_resource *wrong = find_on_wrong_server(ld, resource);
    const char *denied = denials_explain(ld, resource);

    if (leader_has_broker(ld, resource))
        reply_not_found(ld, from, WIRE_CAUSE_REFUSED,
                        "%s is a message broker, and takes no statements; use it through JMS", resource);
    else if (ar != NULL)
        reply_not_found(ld, from, WIRE_CAUSE_REFUSED,
                        "agent %s of resource %s accepts no statements; start it with --listen, or set "
                        "options.listen if it is a participant",
                        ar->agent->name, resource);
    else if (agents_may_appear(ld, resource))
        leader_reply_error(ld, from, TX_EUNREACHABLE,
                           "no agent of resource %s has connected to the new leader yet", resource);
    else if (wrong != NULL)
        reply_not_found(ld, from, WIRE_CAUSE_UNAVAILABLE,
                        "no running agent serves resource %s, and %s cannot: %s", resource, wrong->agent->name,
                        standing_refusal(STANDING_OTHER));
    else if (denied != NULL)
        reply_not_found(ld, from, WIRE_CAUSE_REFUSED, "no agent serves resource %s: %s", resource, denied);
    else
        reply_not_found(ld, from, WIRE_CAUSE_UNAVAILABLE,
                        "no running agent serves resource %s; start txagentd for it (a service serves itself), "
                        "or correct the name",
                        resource);
}

static void reply_listeners(struct leader *ld, const struct reply_to *from,
                            const struct agent_resource **listeners, size_t n)
{
    struct wire_located_agent agents[LOCATED_LIMIT] = {0};
    struct wire_message answer = {.type = WIRE_LOCATED};

    for (size_t i = 0; i < n; i++) {
        const struct known_agent *a = listeners[i]->agent;

        agents[i].address = a->address;
        agents[i].key = a->has_key ? a->key : NULL;
        if (balance_state(ld, listeners[i]) == AGENT_SERVING)
            agents[i].weight = a->availability.weight;
    }
    if (agents[0].weight == 0)
        agents[0].weight = 1;
    answer.located = (struct wire_located){.kind = listeners[0]->kind, .n_agents = n, .agents = agents};
    leader_reply(ld, from, &answer);
}

void locate_answer(struct leader *ld, const struct reply_to *from, const struct wire_locate *m)
{
    const struct agent_resource *listeners[LOCATED_LIMIT];
    size_t n = find_listeners(ld, m->resource, listeners);

    if (ledger_drain_state(ld->ledger, m->resource) == DRAIN_DONE)
        reply_not_found(ld, from, WIRE_CAUSE_UNAVAILABLE, DRAIN_REFUSAL_TEXT, m->resource, m->resource);
    else if (n == 0)
        refuse_without_listener(ld, from, m->resource);
    else if (balance_state(ld, listeners[0]) == AGENT_SPARE)
        leader_reply_error(ld, from, agents_may_appear(ld, m->resource) ? TX_EUNREACHABLE : TX_ENOTFOUND,
                           "every healthy agent of resource %s has weight 0; raise the weight of agent %s, or "
                           "start another agent",
                           m->resource, listeners[0]->agent->name);
    else
        reply_listeners(ld, from, listeners, n);
}
