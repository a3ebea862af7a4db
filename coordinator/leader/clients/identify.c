/* identify: caches which database a resource is, and asks its agent when the cache is stale. */
#include "coordinator/leader/clients/identify.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"

enum {
    /* Clients refuse a branch on another server than the answer's, so this must be shorter than a failover. */
    IDENTITY_FRESH_MS = 1000,
    IDENTITY_WAIT_MS = 1000, /* timeout for the agent's answer; a commit waits meanwhile */
    /* Limit of clients that wait for one answer; others ask again with their next commit. */
    IDENTITY_WAITERS_LIMIT = 64,
};

/* The cached identity of one resource, and the clients that wait for it. */
struct served_identity {
    struct leader *leader;
    const struct served_resource *served;
    unsigned changes;              /* served->changes when the agent answered */
    char text[IDENTITY_LIMIT + 1]; /* "": unknown */
    uint64_t known_ms;             /* when the agent answered; 0: never */
    bool asking;
    size_t n_waiters;
    struct reply_to waiters[IDENTITY_WAITERS_LIMIT];
};

static void identity_reply(struct leader *ld, const struct reply_to *to, const char *text)
{
    const struct wire_message m = {.type = WIRE_IDENTITY, .identity = {*text != '\0' ? text : NULL}};

    leader_reply(ld, to, &m);
}

/* Takes the agent's answer about which database it serves. */
static void identity_answered(void *arg, const char *json)
{
    struct served_identity *i = arg;
    cJSON *answer = json != NULL ? cJSON_Parse(json) : NULL;
    const char *text = cJSON_GetStringValue(cJSON_GetObjectItem(answer, ANSWER_IDENTITY));

    snprintf(i->text, sizeof i->text, "%s", text != NULL && strlen(text) <= IDENTITY_LIMIT ? text : "");
    cJSON_Delete(answer);
    i->known_ms = i->text[0] != '\0' ? i->leader->now : 0;
    i->changes = i->served->changes;
    i->asking = false;
    for (size_t w = 0; w < i->n_waiters; w++)
        identity_reply(i->leader, &i->waiters[w], i->text);
    i->n_waiters = 0;
}

static struct served_identity *identity_of(struct leader *ld, struct served_resource *s)
{
    if (s->identity == NULL) {
        s->identity = resources_attach(s, sizeof *s->identity);
        s->identity->leader = ld;
        s->identity->served = s;
    }
    return s->identity;
}

static void identity_ask_agent(struct leader *ld, struct served_identity *i, const char *resource)
{
    const struct leader_inspection q = {.question = {.kind = QUESTION_IDENTIFY, .resource = resource},
                                        .timeout_ms = IDENTITY_WAIT_MS};

    i->asking = true;
    pending_add_inspection(ld, &q, identity_answered, i);
}

void identify_answer(struct leader *ld, const struct reply_to *from, const char *resource)
{
    const struct agent_resource *ar = resources_first_agent(ld, resource);
    struct served_identity *i = ar != NULL ? identity_of(ld, ar->served) : NULL;
    bool fresh = i != NULL && ar->up && i->known_ms != 0 && i->changes == i->served->changes &&
                 ld->now - i->known_ms < IDENTITY_FRESH_MS;

    if (ledger_drain_state(ld->ledger, resource) != DRAIN_NONE) {
        leader_reply_error(ld, from, TX_ENOTFOUND, DRAIN_REFUSAL_TEXT, resource, resource);
        return;
    }
    if (fresh || i == NULL || i->n_waiters == IDENTITY_WAITERS_LIMIT || (!i->asking && pending_is_full(ld))) {
        identity_reply(ld, from, fresh ? i->text : "");
        return;
    }
    i->waiters[i->n_waiters++] = *from;
    if (!i->asking)
        identity_ask_agent(ld, i, resource);
}
