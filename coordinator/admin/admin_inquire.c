/* admin_inquire: passes an operator's question to an agent. See admin_task.h. */
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/admin_task.h"
#include "libtx/shared/util/utf8.h"

static struct admin_awaited *awaited_new(struct admin_task *t, const struct admin_inquiry *q)
{
    struct admin_awaited *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->task = t;
    w->into = q->into;
    strncpy(w->name, q->name, NAME_LIMIT);
    w->next = t->awaited;
    t->awaited = w;
    return w;
}

/* Parses the agent's answer. Returns NULL, with the reason in `problem`, if the answer is missing, malformed or
 * an error, or if all agents' answers together exceed ADMIN_LIST_BYTES. */
static cJSON *agent_answer(struct admin_task *t, const char *json, char *problem, size_t size)
{
    cJSON *answer = NULL;
    const char *error;

    if (json == NULL) {
        snprintf(problem, size, "the agent did not answer in time");
        return NULL;
    }
    t->inquired_bytes += strlen(json);
    if (t->inquired_bytes > ADMIN_LIST_BYTES) {
        snprintf(problem, size, "the agent's answer is too long");
        return NULL;
    }
    answer = json_parse(json);
    error = json_string(answer, "error");
    if (cJSON_IsObject(answer) && error == NULL)
        return answer;
    utf8_format(problem, size, "%s", error != NULL ? error : "the agent's answer is malformed");
    cJSON_Delete(answer);
    return NULL;
}

static void on_inquiry_answered(void *arg, const char *json)
{
    struct admin_awaited *w = arg;
    char problem[TEXT_LIMIT + 1];
    cJSON *answer = agent_answer(w->task, json, problem, sizeof problem);

    if (answer != NULL)
        cJSON_AddItemToObject(w->into, w->name, answer);
    else
        cJSON_AddStringToObject(w->into, "unanswered", problem);
    admin_task_unref(w->task);
}

int admin_inquire(struct admin_task *t, const struct admin_inquiry *q, struct tx_error *e)
{
    struct admin_awaited *w = awaited_new(t, q);
    char *text = cJSON_PrintUnformatted(q->question);
    struct tx_error why;
    int rc;

    cJSON_Delete(q->question);
    if (w == NULL || text == NULL || q->resource == NULL) {
        cJSON_free(text);
        return err_set(e, TX_ENOMEM, "no memory for an inquiry");
    }
    rc = leader_inquire(t->with->leader, t->now,
                        &(struct leader_inquiry){q->resource, text, q->agent, q->timeout_ms},
                        on_inquiry_answered, w, &why);
    cJSON_free(text);
    if (rc == TX_OK)
        admin_task_ref(t);
    else
        cJSON_AddStringToObject(q->into, "unanswered",
                                rc == TX_ENOTFOUND ? "no running agent serves the resource" : why.msg);
    return TX_OK;
}
