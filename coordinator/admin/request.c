/* request: reads an operator's question, asks agents for it, and sends and audits the answer. */
#include "coordinator/admin/request.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "coordinator/leader/operator/transient.h"
#include "libtx/shared/util/utf8.h"

/* Answers */

void admin_reply_error(struct admin *a, const struct reply_to *to, int code, const char *text,
                       const char *leader)
{
    struct wire_message m = {.type = WIRE_ERROR, .error = {.code = code, .text = text, .leader = leader}};

    a->with.reply(a->with.ctx, to, &m);
}

/* Adds "outside" to the answer if this node is not a member of a group. Such a node knows nothing useful, so
 * txadmin then asks another one. */
static void add_outside(struct admin_request *rq)
{
    const char *remedy, *outside = admin_outside(rq->with->replog, &remedy);
    char text[TEXT_LIMIT + 1];

    if (outside == NULL)
        return;
    snprintf(text, sizeof text, "%s: %s", outside, remedy);
    cJSON_AddStringToObject(rq->answer, "outside", text);
}

static bool may_ask_again(const struct admin_request *rq)
{
    int code = rq->error.code;
    bool is_deposed = rq->was_leader && !leader_is_active(rq->with->leader);

    if (code == TX_EUNKNOWN)
        return (rq->command->waits & WAIT_OUTCOME) != 0 && !rq->is_final;
    return rq->is_early || code == TX_ENOTLEADER || (code == TX_EBUSY && !rq->is_final) ||
           (is_deposed && (rq->command->waits & WAIT_AGENTS) != 0);
}

int admin_await_agent(const struct admin_request *rq, const char *resource, struct tx_error *e)
{
    if (!transient_awaits_agent(rq->with->leader, rq->now, rq->wall, resource))
        return TX_OK;
    return err_set(e, TX_EBUSY, "the agent of %s has not connected to the new leader yet",
                   resource != NULL ? resource : "a resource");
}

static void send_answer(struct admin_request *rq)
{
    struct wire_message m = {.type = WIRE_ADMIN_REPLY};
    char *text;

    add_outside(rq);
    if (rq->is_in_effect)
        cJSON_AddTrueToObject(rq->answer, "in_effect");
    else if (may_ask_again(rq))
        cJSON_AddTrueToObject(rq->answer, "ask_again");
    if (rq->error.code != TX_OK) {
        cJSON_ReplaceItemInObjectCaseSensitive(rq->answer, "ok", cJSON_CreateFalse());
        cJSON_AddNumberToObject(rq->answer, "code", rq->error.code);
        cJSON_AddStringToObject(rq->answer, "error", rq->error.msg);
    }
    text = cJSON_PrintUnformatted(rq->answer);
    if (text == NULL) {
        admin_reply_error(rq->admin, &rq->from, TX_ENOMEM, "no memory for the answer", NULL);
        return;
    }
    m.admin.json = text;
    rq->with->reply(rq->with->ctx, &rq->from, &m);
    cJSON_free(text);
}

/* Requests */

static void free_replies(struct agent_reply *r)
{
    struct agent_reply *next;

    for (; r != NULL; r = next) {
        next = r->next;
        cJSON_Delete(r->answer);
        free(r);
    }
}

struct admin_request *admin_request_new(struct admin *a, const struct reply_to *from)
{
    struct admin_request *rq = calloc(1, sizeof *rq);

    if (rq == NULL)
        return NULL;
    rq->answer = cJSON_CreateObject();
    cJSON_AddTrueToObject(rq->answer, "ok");
    rq->admin = a;
    rq->with = &a->with;
    rq->from = *from;
    rq->refs = 1;
    rq->next = a->requests;
    if (rq->next != NULL)
        rq->next->prev = rq;
    a->requests = rq;
    a->n_requests++;
    return rq;
}

void admin_request_free(struct admin_request *rq)
{
    struct admin *a = rq->admin;

    if (rq->next != NULL)
        rq->next->prev = rq->prev;
    if (rq->prev != NULL)
        rq->prev->next = rq->next;
    else
        a->requests = rq->next;
    a->n_requests--;
    if (rq->release_state != NULL)
        rq->release_state(rq);
    free(rq->state);
    cJSON_Delete(rq->answer);
    free_replies(rq->replies);
    cJSON_Delete(rq->audit_pairs);
    free(rq);
}

int admin_keep_state(struct admin_request *rq, const void *state, size_t size, struct tx_error *e)
{
    rq->state = malloc(size);
    if (rq->state == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    memcpy(rq->state, state, size);
    return TX_OK;
}

void admin_request_ref(struct admin_request *rq)
{
    rq->refs++;
}

bool admin_request_is_act(const struct admin_request *rq)
{
    return (rq->command->roles & ROLE_OBSERVER) == 0;
}

static enum audit_outcome outcome_of(int code)
{
    return code == TX_OK ? AUDIT_OK : code == TX_EUNKNOWN ? AUDIT_UNKNOWN : AUDIT_REFUSED;
}

/* A change that must wait and has not begun leaves no audit line, because txadmin repeats it many times. */
static bool is_audited(const struct admin_request *rq)
{
    if (!admin_request_is_act(rq))
        return false;
    return rq->error.code == TX_OK ? !rq->quiet : rq->is_begun || rq->is_in_effect || !may_ask_again(rq);
}

void admin_request_unref(struct admin_request *rq)
{
    void (*before_answer)(struct admin_request * rq) = rq->before_answer;

    if (rq->refs == 1 && before_answer != NULL) {
        rq->before_answer = NULL;
        before_answer(rq);
    }
    if (--rq->refs > 0)
        return;
    if (is_audited(rq))
        admin_audit_write(rq, outcome_of(rq->error.code));
    send_answer(rq);
    admin_request_free(rq);
}

/* The audit */

void admin_audit_add(struct admin_request *rq, const char *name, const char *value)
{
    cJSON_AddStringToObject(rq->audit_pairs, name, value);
}

void admin_audit_write(const struct admin_request *rq, enum audit_outcome outcome)
{
    struct audit_entry entry = {.name = rq->asker.known ? rq->asker.name : NULL,
                                .key = rq->asker.known ? rq->asker.key : NULL,
                                .act = rq->command->name,
                                .outcome = outcome,
                                .error = rq->error.code != TX_OK ? rq->error.msg : NULL};
    const cJSON *note;
    size_t n = 0;

    cJSON_ArrayForEach(note, rq->audit_pairs)
    {
        if (strcmp(note->string, "what") == 0)
            entry.what = note->valuestring;
        else if (n < AUDIT_MORE)
            entry.more[n++] = (struct audit_pair){note->string, note->valuestring};
    }
    audit_write(rq->with->audit, rq->now, &entry);
}

/* The question */

int admin_request_string(const struct admin_request *rq, const char *name, const char **out, struct tx_error *e)
{
    *out = json_string(rq->question, name);
    return *out != NULL ? TX_OK : err_set(e, TX_EINVAL, "the question lacks \"%s\"", name);
}

uint64_t admin_request_number(const struct admin_request *rq, const char *name, uint64_t missing)
{
    return json_number(json_member(rq->question, name), missing);
}

int admin_request_id(const struct admin_request *rq, struct txid *id, struct tx_error *e)
{
    const char *text;
    int rc = admin_request_string(rq, "id", &text, e);

    if (rc != TX_OK)
        return rc;
    return txid_parse(text, id) ? TX_OK : err_set(e, TX_EINVAL, "\"%s\" is not a transaction's id", text);
}

/* Changes */

int admin_act_describe(struct admin_request *rq, const char *command, const char *name, const char *value,
                       struct tx_error *e)
{
    return cJSON_AddStringToObject(rq->answer, "verb", command) != NULL &&
                   cJSON_AddStringToObject(rq->answer, name, value) != NULL
               ? TX_OK
               : err_set(e, TX_ENOMEM, "no memory for the answer");
}

int admin_act_begin(struct admin_request *rq, int rc)
{
    if (rc == TX_OK)
        admin_request_ref(rq);
    return rc;
}

void admin_act_end(struct admin_request *rq, int rc)
{
    if (rc != TX_OK && rq->error.code == TX_OK)
        err_set(&rq->error, rc,
                "%s: leadership changed meanwhile; check whether the change took effect before you repeat it",
                tx_strerror(rc));
    admin_request_unref(rq);
}

void admin_act_done(void *request, int rc, enum verdict decision)
{
    (void)decision;
    admin_act_end(request, rc);
}

/* The group */

const char *admin_outside(const struct replog *r, const char **remedy)
{
    struct replog_status log;

    replog_get_status(r, &log);
    if (replog_group(r) == 0) {
        *remedy = "if it is new, run txadmin node init, or node add to join a group. If it has run before, "
                  "mount its disk or restore a backup";
        return "this node belongs to no group yet";
    }
    *remedy = "stop it; ask the other nodes";
    return log.removed ? "this node is no longer a member of its group" : NULL;
}

const char *admin_group_warning(const struct group *g)
{
    size_t alive = group_voters_alive(g), voters = group_voters(g);

    if (alive <= voters / 2 && voters > 0)
        return "no majority: nothing can be committed until more of its nodes are up";
    if (voters > 1 && alive == voters / 2 + 1 && alive < voters)
        return "one more failure stops the group: bring back or replace the node that is down";
    if (voters % 2 == 0 && voters > 0)
        return "an even number of nodes survives no more failures than one node less: add or remove one";
    return NULL;
}

bool admin_find_stall(const struct group *g, struct admin_stall *out)
{
    size_t n, stalled = 0, storing = 0;
    const struct group_node *nodes = group_nodes(g, &n);
    char ids[REPLOG_VOTERS * sizeof "65535, "] = "";

    for (size_t i = 0; i < n; i++) {
        size_t at = strlen(ids);

        if (group_is_stalled(&nodes[i])) {
            snprintf(ids + at, sizeof ids - at, "%s%" PRIu64, at > 0 ? ", " : "", nodes[i].id);
            stalled++;
        } else if (nodes[i].voter && group_alive(g, &nodes[i])) {
            storing++;
        }
    }
    if (stalled == 0)
        return false;
    out->stops_commits = storing <= group_voters(g) / 2;
    snprintf(out->text, sizeof out->text, "%s %s %s stored no new log entry for %d s or more%s",
             stalled == 1 ? "node" : "nodes", ids, stalled == 1 ? "has" : "have", GROUP_STALL_MS / 1000,
             out->stops_commits ? ", so nothing can be committed" : "");
    return true;
}

/* Lists */

void admin_add_text(cJSON *object, const char *name, const char *text)
{
    if (text != NULL)
        cJSON_AddStringToObject(object, name, text);
    else
        cJSON_AddNullToObject(object, name);
}

void admin_list_init(struct admin_list *list, const struct admin_request *rq)
{
    memset(list, 0, sizeof *list);
    buf_init(&list->text);
    list->limit = admin_request_number(rq, "limit", UINT64_MAX);
    list->first = json_member(rq->question, "after") == NULL;
}

bool admin_list_full(const struct admin_list *list)
{
    /* After one item did not fit, the list takes no later ones. Otherwise the next page would skip that
     * item. */
    return list->taken < list->total || list->taken == list->limit;
}

bool admin_list_add(struct admin_list *list, cJSON *item, const char *key)
{
    char *text = admin_list_full(list) ? NULL : cJSON_PrintUnformatted(item);
    size_t len = text == NULL ? 0 : strlen(text);

    cJSON_Delete(item);
    list->total++;
    if (text != NULL && list->text.len + len < ADMIN_LIST_BYTES) {
        buf_put_u8(&list->text, list->taken == 0 ? '[' : ',');
        buf_put_bytes(&list->text, text, len);
        snprintf(list->next, sizeof list->next, "%s", key);
        list->taken++;
    }
    cJSON_free(text);
    return list->first || list->taken == list->total;
}

int admin_list_end(struct admin_list *list, cJSON *answer, const char *name, struct tx_error *e)
{
    bool failed;

    buf_put_bytes(&list->text, list->taken == 0 ? "[]" : "]", list->taken == 0 ? 3 : 2);
    failed = list->text.failed || cJSON_AddRawToObject(answer, name, (char *)list->text.data) == NULL;
    if (list->first)
        json_add_number(answer, "total", list->total);
    cJSON_AddBoolToObject(answer, "truncated", list->taken < list->total);
    if (list->taken > 0 && list->taken < list->total)
        cJSON_AddStringToObject(answer, "next", list->next);
    buf_release(&list->text);
    return failed ? err_set(e, TX_ENOMEM, "no memory for the answer") : TX_OK;
}

/* Questions to agents */

static struct agent_reply *append_reply(struct admin_request *rq, const struct leader_inspection *q)
{
    struct agent_reply *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    r->kind = q->question.kind;
    snprintf(r->resource, sizeof r->resource, "%s", q->question.resource);
    snprintf(r->agent, sizeof r->agent, "%s", q->agent != NULL ? q->agent : "");
    r->request = rq;
    DL_APPEND(rq->replies, r);
    return r;
}

/* Parses the agent's answer. Returns NULL, with the reason in `problem`, if the answer is missing, malformed or
 * an error, or if all agents' answers together exceed ADMIN_LIST_BYTES. */
static cJSON *agent_answer(struct admin_request *rq, const char *json, char *problem, size_t size)
{
    cJSON *answer = NULL;
    const char *error;

    if (json == NULL) {
        snprintf(problem, size, "the agent did not answer in time");
        return NULL;
    }
    rq->inspected_bytes += strlen(json);
    if (rq->inspected_bytes > ADMIN_LIST_BYTES) {
        snprintf(problem, size, "the agent's answer is too long");
        return NULL;
    }
    answer = json_parse(json);
    error = json_string(answer, ANSWER_ERROR);
    if (cJSON_IsObject(answer) && error == NULL)
        return answer;
    utf8_format(problem, size, "%s", error != NULL ? error : "the agent's answer is malformed");
    cJSON_Delete(answer);
    return NULL;
}

static void on_agent_answered(void *arg, const char *json)
{
    struct agent_reply *r = arg;

    r->answer = agent_answer(r->request, json, r->problem, sizeof r->problem);
    admin_request_unref(r->request);
}

static const char *explain_no_agent(const struct leader *ld, const struct leader_inspection *q)
{
    if (q->agent == NULL && leader_has_broker(ld, q->question.resource))
        return "no application that uses this broker runs; start one";
    return "no running agent serves the resource";
}

int admin_ask_agent(struct admin_request *rq, const struct leader_inspection *q, struct tx_error *e)
{
    struct agent_reply *r = append_reply(rq, q);
    struct tx_error why;
    int rc;

    if (r == NULL)
        return err_set(e, TX_ENOMEM, "no memory for an inquiry");
    rc = leader_inspect(rq->with->leader, rq->now, q, on_agent_answered, r, &why);
    if (rc == TX_OK)
        admin_request_ref(rq);
    else
        snprintf(r->problem, sizeof r->problem, "%s",
                 rc == TX_ENOTFOUND ? explain_no_agent(rq->with->leader, q) : why.msg);
    return TX_OK;
}

int admin_skip_agent(struct admin_request *rq, const struct leader_inspection *q, const char *problem,
                     struct tx_error *e)
{
    struct agent_reply *r = append_reply(rq, q);

    if (r == NULL)
        return err_set(e, TX_ENOMEM, "no memory for an inquiry");
    snprintf(r->problem, sizeof r->problem, "%s", problem);
    return TX_OK;
}

void admin_add_reply(cJSON *object, const char *name, const struct agent_reply *reply)
{
    if (reply->answer != NULL)
        cJSON_AddItemReferenceToObject(object, name, reply->answer);
    else
        cJSON_AddStringToObject(object, "unanswered", reply->problem);
}
