/* transactions: the commands transactions, deadlocks and show. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/leader/agents/open_branches.h"
#include "coordinator/leader/deadlock/deadlock.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/silence.h"

/* Transactions as JSON */

static cJSON *branch_json(const struct leader_branch *b)
{
    cJSON *o = cJSON_CreateObject();

    json_add_number(o, "branch", b->number);
    cJSON_AddStringToObject(o, "kind", branch_kind_name((enum branch_kind)b->kind));
    cJSON_AddStringToObject(o, "resource", b->resource);
    if (*b->service != '\0')
        cJSON_AddStringToObject(o, "service", b->service);
    cJSON_AddStringToObject(o, "state", view_branch_state_name(b->state));
    cJSON_AddStringToObject(o, "heuristic", heuristic_name((enum heuristic)b->heuristic));
    json_add_number(o, "prepared_ms", b->prepared_ms);
    admin_add_text(o, "problem", b->problem);
    if (b->owning_agent != NULL)
        cJSON_AddStringToObject(o, "holder", b->owning_agent);
    return o;
}

static cJSON *transaction_json(const struct leader_transaction *t)
{
    cJSON *o = cJSON_CreateObject(), *branches;
    char id[TXID_TEXT_SIZE];

    txid_format(&t->id, id);
    cJSON_AddStringToObject(o, "id", id);
    admin_add_text(o, "name", t->label);
    cJSON_AddStringToObject(o, "state", view_txn_state_name(t->state));
    cJSON_AddStringToObject(o, "verdict", verdict_name(t->verdict));
    admin_add_text(o, "origin", t->verdict == VERDICT_NONE ? NULL : origin_name(t->origin));
    cJSON_AddStringToObject(o, "heuristic", heuristic_name(t->heuristic));
    cJSON_AddBoolToObject(o, "suspect", t->suspect);
    json_add_number(o, "age_ms", t->age_ms);
    admin_add_text(o, "reason", t->reason);
    json_add_number(o, "session", t->id.session);
    admin_add_text(o, "session_state", t->session_known ? admin_session_state(t->session_state) : NULL);
    admin_add_text(o, "application", t->application);
    admin_add_text(o, "next", t->next);
    cJSON_AddBoolToObject(o, "left_to_operator", t->left_to_operator);
    cJSON_AddBoolToObject(o, "incomplete", t->is_incomplete);
    branches = cJSON_AddArrayToObject(o, "branches");
    for (size_t i = 0; i < t->n_branches; i++)
        cJSON_AddItemToArray(branches, branch_json(&t->branches[i]));
    return o;
}

/* Adds "unseen", the reason why the branches in some resource may be missing from the answer. */
static void add_unseen(const struct admin_request *rq, cJSON *to)
{
    char why[TEXT_LIMIT + 1];

    if (open_branches_find_unseen(rq->with->leader, why))
        cJSON_AddStringToObject(to, "unseen", why);
}

/* transactions: {all, in_doubt, left_to_operator, older_ms, resource, id_part, name, limit, after} -> one page
 * of transactions */

struct walk {
    struct admin_list list;
    bool in_doubt;
    bool left_to_operator;
    uint64_t older_ms;
    const char *resource; /* list only transactions in this resource; NULL lists all */
    const char *label;    /* list only transactions with this label; NULL lists all */
};

static bool is_in_doubt(const struct leader_transaction *t)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        if (t->branches[i].is_in_doubt)
            return true;
    }
    return false;
}

static bool has_resource(const struct leader_transaction *t, const char *resource)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        if (strcmp(t->branches[i].resource, resource) == 0)
            return true;
    }
    return false;
}

static bool add_transaction(void *arg, const struct leader_transaction *t)
{
    struct walk *w = arg;
    char id[TXID_TEXT_SIZE];

    if ((w->in_doubt && !is_in_doubt(t)) || (w->left_to_operator && !t->left_to_operator) ||
        t->age_ms < w->older_ms || (w->resource != NULL && !has_resource(t, w->resource)) ||
        (w->label != NULL && (t->label == NULL || strcmp(t->label, w->label) != 0)))
        return true;
    txid_format(&t->id, id);
    return admin_list_add(&w->list, admin_list_full(&w->list) ? NULL : transaction_json(t), id);
}

int admin_transactions(struct admin_request *rq, struct tx_error *e)
{
    struct walk w = {
        .in_doubt = json_is_true(rq->question, "in_doubt"),
        .left_to_operator = json_is_true(rq->question, "left_to_operator"),
        .older_ms = admin_request_number(rq, "older_ms", 0),
        .resource = json_string(rq->question, "resource"),
        .label = json_string(rq->question, "name"),
    };
    const char *text = json_string(rq->question, "after");
    struct txid after = {0};
    const struct leader_filter filter = {.after = text != NULL ? &after : NULL,
                                         .id_part = json_string(rq->question, "id_part"),
                                         .skips_finished = !json_is_true(rq->question, "all")};

    if (text != NULL && !txid_parse(text, &after))
        return err_set(e, TX_EINVAL, "\"%s\" is not a transaction's id", text);
    admin_list_init(&w.list, rq);
    leader_each_transaction(rq->with->leader, rq->now, rq->wall, &filter, add_transaction, &w);
    add_unseen(rq, rq->answer);
    if (w.label != NULL && rq->with->history != NULL)
        cJSON_AddTrueToObject(rq->answer, "ask_history");
    return admin_list_end(&w.list, rq->answer, "transactions", e);
}

/* deadlocks: {limit, after} -> one page of the latest deadlocks, the newest first */

static void add_unless_empty(cJSON *o, const char *name, const char *text)
{
    admin_add_text(o, name, *text != '\0' ? text : NULL);
}

/* Statements can contain business data, so only operators see them. */
static cJSON *deadlock_wait_json(const struct admin_request *rq, const struct deadlock_wait *w)
{
    cJSON *o = cJSON_CreateObject();

    add_unless_empty(o, "transaction", w->transaction);
    add_unless_empty(o, "application", w->application);
    add_unless_empty(o, "name", w->label);
    add_unless_empty(o, "resource", w->resource);
    add_unless_empty(o, "lock", w->lock);
    json_add_number(o, "backend", w->backend);
    add_unless_empty(o, "statement", rq->asker.is_operator ? w->query : "");
    return o;
}

static cJSON *deadlock_json(const struct admin_request *rq, const struct deadlock *k)
{
    cJSON *o = cJSON_CreateObject(), *waits;

    json_add_number(o, "number", k->number);
    json_add_number(o, "age_ms", rq->wall > k->at_ms ? rq->wall - k->at_ms : 0);
    admin_add_text(o, "victim", k->waits[0].transaction);
    json_add_number(o, "length", k->length);
    waits = cJSON_AddArrayToObject(o, "waits");
    for (size_t i = 0; waits != NULL && i < k->n_waits; i++)
        cJSON_AddItemToArray(waits, deadlock_wait_json(rq, &k->waits[i]));
    return o;
}

int admin_deadlocks(struct admin_request *rq, struct tx_error *e)
{
    const char *text = json_string(rq->question, "after");
    uint64_t after = text != NULL ? strtoull(text, NULL, 10) : UINT64_MAX;
    struct admin_list list;
    char key[24];

    admin_list_init(&list, rq);
    for (const struct deadlock *k = deadlock_history(rq->with->leader); k != NULL; k = k->next) {
        snprintf(key, sizeof key, "%" PRIu64, k->number);
        if (k->number < after && !admin_list_add(&list, deadlock_json(rq, k), key))
            break;
    }
    return admin_list_end(&list, rq->answer, "deadlocks", e);
}

/* show: {id, brief} -> transaction, with advice (admin_begin_advice()). Unless `brief` is true, each branch
 * also has "inspection" (its agent's answer) or "unanswered". A failure has "ask_history" if the history may
 * have it. */

/* Sets an error that explains, from the ledger's status, why the leader cannot show the transaction. */
static int nothing_known(struct admin_request *rq, const struct txid *id, struct tx_error *e)
{
    struct leader *ld = rq->with->leader;
    const struct ledger *l = leader_ledger(ld);
    enum ledger_status status = ledger_outcome(l, id);
    char unseen[TEXT_LIMIT + 1];

    if (status == STATUS_OPEN && silence_has_given_up(ld, id))
        return err_set(e, TX_ENOTFOUND,
                       "its program is silent (silence_timeout), so agents have rolled back the remote "
                       "branches that were still open");
    if (status == STATUS_OPEN && open_branches_find_unseen(ld, unseen))
        return err_set(
            e, TX_ENOTFOUND,
            "nothing is known of it yet: it asked for no commit, but may have a branch that no agent "
            "can see: %s",
            unseen);
    if (status == STATUS_ABORT && recovery_explain_doubt(ld, id) != NULL)
        return err_set(e, TX_ENOTFOUND, "its session has ended, but its outcome is not known yet, because %s",
                       recovery_explain_doubt(ld, id));
    if (status == STATUS_FORGOTTEN && ledger_session_lost(l, id->session))
        status = STATUS_LOST;
    if (rq->with->history != NULL && (status == STATUS_ABORT || status == STATUS_FORGOTTEN))
        cJSON_AddTrueToObject(rq->answer, "ask_history");
    switch (status) {
    case STATUS_ABORT:
        return err_set(e, TX_ENOTFOUND,
                       "it was not committed: it has no decision and its session has ended, so any branch that "
                       "still turns up is rolled back");
    case STATUS_OPEN:
        return err_set(e, TX_ENOTFOUND,
                       "nothing is known of it yet: its session is open, but it asked for no commit and no "
                       "agent has seen a branch of it prepared");
    case STATUS_LOST:
        return err_set(e, TX_ENOTFOUND,
                       "not in the backup that this group was restored from, and no agent sees a branch of it, "
                       "so the group cannot know its outcome: look for its changes in its databases");
    case STATUS_FOREIGN:
        return err_set(e, TX_ENOTFOUND, "not a transaction of this coordinator group");
    default:
        return err_set(e, TX_ENOTFOUND,
                       "finished and forgotten: the group no longer keeps its outcome, because its application "
                       "has acknowledged it, an operator has dropped it, or the retention time is over");
    }
}

static void inspect_branches(struct admin_request *rq, const struct leader_transaction *t)
{
    for (size_t i = 0; i < t->n_branches && rq->error.code == TX_OK; i++) {
        const struct leader_inspection q = {.question = {.kind = QUESTION_BRANCH,
                                                         .resource = t->branches[i].resource,
                                                         .id = t->id,
                                                         .branch = t->branches[i].number}};

        (void)admin_ask_agent(rq, &q, &rq->error);
    }
}

static void end_show(struct admin_request *rq)
{
    const cJSON *branches = json_member(json_member(rq->answer, "transaction"), "branches");
    int i = 0;

    /* The branches were inspected in the order of the list. */
    for (const struct agent_reply *r = rq->replies; r != NULL; r = r->next) {
        if (r->kind == QUESTION_BRANCH)
            admin_add_reply(cJSON_GetArrayItem(branches, i++), "inspection", r);
    }
    admin_end_advice(rq);
}

static void begin_show(void *request, const struct leader_transaction *t)
{
    struct admin_request *rq = request;
    cJSON *transaction = transaction_json(t);

    cJSON_AddItemToObject(rq->answer, "transaction", transaction);
    /* Fail if a branch is missing from the list, because end_show() pairs the replies with it by position. */
    if ((size_t)cJSON_GetArraySize(json_member(transaction, "branches")) != t->n_branches) {
        err_set(&rq->error, TX_ENOMEM, "out of memory");
        return;
    }
    if (t->is_incomplete)
        add_unseen(rq, transaction);
    rq->before_answer = end_show;
    admin_begin_advice(rq, t);
    if (!json_is_true(rq->question, "brief"))
        inspect_branches(rq, t);
}

int admin_show(struct admin_request *rq, struct tx_error *e)
{
    struct txid id;
    int rc = admin_request_id(rq, &id, e);

    if (rc != TX_OK)
        return rc;
    if (!leader_show(rq->with->leader, rq->now, rq->wall, &id, begin_show, rq))
        return nothing_known(rq, &id, e);
    return rq->error.code;
}
