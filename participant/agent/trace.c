/* trace: see inquire.h. */

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/agent/agent.h"
#include "participant/agent/inquire.h"

struct trace {
    struct resource *resource;
    struct txid id;
    cJSON *answer;
    rm_json_cb done;
    void *arg;
};

/* Adds the branches that applications began at this agent, however they ended. */
static void trace_begun(struct trace *t)
{
    uint64_t begun = verdicts_begun(&t->resource->agent->verdicts, &t->id);
    cJSON *numbers = cJSON_AddArrayToObject(t->answer, "begun");

    for (unsigned branch = 1; branch <= BRANCH_LIMIT; branch++) {
        if ((begun >> (branch - 1) & 1) != 0)
            cJSON_AddItemToArray(numbers, cJSON_CreateNumber(branch));
    }
}

static void trace_end(struct trace *t, const char *error)
{
    enum verdict verdict = verdicts_find(&t->resource->agent->verdicts, &t->id);
    char *json = NULL;

    trace_begun(t);
    if (verdict != VERDICT_NONE)
        cJSON_AddStringToObject(t->answer, "told", verdict_name(verdict));
    if (error == NULL)
        json = cJSON_PrintUnformatted(t->answer);
    t->done(t->arg, json, error);
    free(json);
    cJSON_Delete(t->answer);
    free(t);
}

/* Adds the branches in the list that belong to this transaction. False: the list could not be read. */
static bool trace_take(struct trace *t, const char *name, const struct rm_list *list)
{
    cJSON *numbers = cJSON_AddArrayToObject(t->answer, name);
    struct txid id;
    unsigned branch;

    for (int i = 0; i < list->n; i++) {
        if (gid_parse(list->found[i].gid, &id, &branch) && txid_equal(&id, &t->id))
            cJSON_AddItemToArray(numbers, cJSON_CreateNumber(branch));
    }
    return list->n >= 0;
}

static void trace_committed(void *arg, const struct rm_list *list)
{
    struct trace *t = arg;

    trace_end(t, trace_take(t, "committed", list) ? NULL : "its receipts cannot be read now");
}

/* The agent asks for the committed branches last. So a branch that is being committed right now is in at least
 * one of the two lists. */
static void trace_prepared(void *arg, const struct rm_list *list)
{
    struct trace *t = arg;
    const struct resource *r = t->resource;

    if (!trace_take(t, "prepared", list))
        trace_end(t, "its prepared transactions cannot be listed now");
    else if (r->rm != NULL && r->ops->committed != NULL)
        r->ops->committed(r->rm, &t->id, trace_committed, t);
    else
        trace_end(t, NULL);
}

void trace_transaction(struct resource *r, const struct txid *id, rm_json_cb done, void *arg)
{
    struct trace *t = memory_require(1, sizeof *t, "an inquiry");
    char text[TXID_TEXT_SIZE], prefix[GID_SIZE], after[GID_SIZE];

    *t = (struct trace){.resource = r, .id = *id, .answer = cJSON_CreateObject(), .done = done, .arg = arg};
    txid_format(id, text);
    gid_format_prefix(id->group, prefix);
    snprintf(after, sizeof after, GID_PREFIX "%s", text);
    /* The transaction's gids all begin with `after`, so they come first in the list. */
    r->ops->list(r->rm, prefix, after, BRANCH_LIMIT, trace_prepared, t);
}
