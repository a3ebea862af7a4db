/* recollections: asks the agents of every resource what they know about a transaction that only an operator can
 * decide (QUESTION_RECALL). advice.h draws the conclusion. The command `look`, which makes the same
 * agents scan, is also here. */
#include <stdio.h>
#include <string.h>

#include "coordinator/admin/advice.h"
#include "coordinator/admin/commands.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/view/agents.h"

enum { RECOLLECTION_LIMIT = 200 /* most resources to ask; stays below the leader's PENDING_LIMIT */ };

static cJSON *add_advice(cJSON *transaction, const char *action, const char *reason, const char *risk)
{
    cJSON *advice = cJSON_AddObjectToObject(transaction, "advice");

    cJSON_AddStringToObject(advice, "action", action);
    cJSON_AddStringToObject(advice, "reason", reason);
    admin_add_text(advice, "risk", risk);
    return advice;
}

void admin_add_advice(cJSON *transaction, const struct advice *a)
{
    cJSON_AddBoolToObject(add_advice(transaction, advice_action_name(a->action), a->reason, a->risk), "proven",
                          a->action == ADVICE_COMMIT || a->action == ADVICE_ABORT);
}

/* Turning the agents' answers into advice */

static uint64_t bit_of(const cJSON *number)
{
    uint64_t n = json_number(number, 0);

    return n >= 1 && n <= BRANCH_LIMIT ? UINT64_C(1) << (n - 1) : 0;
}

static uint64_t set_of(const cJSON *numbers)
{
    const cJSON *number;
    uint64_t set = 0;

    cJSON_ArrayForEach(number, numbers)
    {
        set |= bit_of(number);
    }
    return set;
}

static bool has_joined(const cJSON *numbers)
{
    const cJSON *number;

    cJSON_ArrayForEach(number, numbers)
    {
        if (branch_is_joined((uint16_t)json_number(number, 0)))
            return true;
    }
    return false;
}

static struct recollection recollection_of(const struct admin_request *rq, const cJSON *item)
{
    const cJSON *trace = json_member(item, "trace");
    const char *received = json_text(trace, ANSWER_VERDICT);

    return (struct recollection){.resource = json_text(item, "resource"),
                                 .unanswered = trace == NULL ? json_text(item, "unanswered") : NULL,
                                 .is_broker = leader_has_broker(rq->with->leader, json_text(item, "resource")),
                                 .prepared = set_of(json_member(trace, ANSWER_PREPARED)),
                                 .committed = set_of(json_member(trace, ANSWER_COMMITTED)),
                                 .has_joined_prepared = has_joined(json_member(trace, ANSWER_PREPARED)),
                                 .has_joined_committed = has_joined(json_member(trace, ANSWER_COMMITTED)),
                                 .begun = set_of(json_member(trace, ANSWER_BEGUN)),
                                 .received = strcmp(received, "commit") == 0  ? VERDICT_COMMIT
                                             : strcmp(received, "abort") == 0 ? VERDICT_ABORT
                                                                              : VERDICT_NONE};
}

/* Notes in `c` which branches a staged record lists, and the age of the most recently prepared branch. */
static void read_branches(const cJSON *transaction, struct advice_case *c)
{
    bool staged = strcmp(json_text(transaction, "state"), "staged") == 0;
    const cJSON *branch;

    cJSON_ArrayForEach(branch, json_member(transaction, "branches"))
    {
        uint64_t age_ms = json_number(json_member(branch, "prepared_ms"), 0);

        if (staged)
            c->staged |= bit_of(json_member(branch, "branch"));
        if (age_ms > 0 && (c->age_ms == 0 || age_ms < c->age_ms))
            c->age_ms = age_ms;
    }
}

static void conclude(struct admin_request *rq)
{
    cJSON *transaction = json_member(rq->answer, "transaction");
    struct recollection recollections[RECOLLECTION_LIMIT + 1];
    struct advice_case c = {.recollections = recollections};
    struct advice advice;
    const cJSON *item;

    cJSON_ArrayForEach(item, json_member(transaction, "witnesses"))
    {
        recollections[c.n++] = recollection_of(rq, item);
    }
    read_branches(transaction, &c);
    advise(&c, &advice);
    /* Only a staged transaction has a record to forget. Any other has already ended, and is listed only because
     * the last scan is out of date. */
    if (advice.action == ADVICE_FORGET && c.staged == 0)
        cJSON_AddTrueToObject(add_advice(transaction, "none", "no branch of it is prepared any more", NULL),
                              "over");
    else
        admin_add_advice(transaction, &advice);
}

/* Asking the agents */

/* Adds a resource to the list of those to ask. Skips one that is unregistered and has no permitted agent,
 * because it can't have any branches. */
static bool add_resource(cJSON *list, const struct leader_resource *r)
{
    cJSON *item;
    char why[TEXT_LIMIT + 1];

    if (!r->listed && r->agent == NULL)
        return true;
    item = cJSON_CreateObject();
    cJSON_AddStringToObject(item, "resource", r->name);
    cJSON_AddItemToArray(list, item);
    if (cJSON_GetArraySize(list) <= RECOLLECTION_LIMIT)
        return true;
    /* Resources beyond the limit are not asked but may have branches, so report the first as unanswered. */
    snprintf(why, sizeof why, "only %d resources can be asked; resolve or forget each transaction by its id",
             RECOLLECTION_LIMIT);
    cJSON_AddStringToObject(item, "unanswered", why);
    return false;
}

/* Only the agent that began a branch or got its decision remembers that. So this adds an item for each
 * responsive agent besides the first. */
static void add_other_agents(const struct admin_request *rq, cJSON *list, const struct leader_resource *r)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(rq->with->leader, rq->now, r->name, agents);

    for (size_t i = 0; i < n && r->agent != NULL && cJSON_GetArraySize(list) <= RECOLLECTION_LIMIT; i++) {
        if (agents[i].state > AGENT_STOPPING || strcmp(agents[i].name, r->agent) == 0)
            continue;
        (void)add_resource(list, r);
        cJSON_AddStringToObject(cJSON_GetArrayItem(list, cJSON_GetArraySize(list) - 1), "agent",
                                agents[i].name);
    }
}

struct agent_search {
    const struct admin_request *request;
    cJSON *list;
    bool wants_all_agents;
};

static bool list_agents(void *arg, const struct leader_resource *r)
{
    const struct agent_search *search = arg;

    if (add_resource(search->list, r) && search->wants_all_agents)
        add_other_agents(search->request, search->list, r);
    return cJSON_GetArraySize(search->list) <= RECOLLECTION_LIMIT;
}

/* Asks all agents a QUESTION_RECALL, or one agent of each resource any other question. Adds an item to `list`
 * for each, with the answer under `name`. */
static int ask_agents(struct admin_request *rq, cJSON *list, const char *name,
                      const struct agent_question *question, struct tx_error *e)
{
    cJSON *item;
    int rc = TX_OK;

    leader_each_resource(rq->with->leader, rq->now, list_agents,
                         &(struct agent_search){rq, list, question->kind == QUESTION_RECALL});
    cJSON_ArrayForEach(item, list)
    {
        struct admin_inspection q = {
            .question = *question, .name = name, .agent = json_string(item, "agent"), .into = item};

        if (json_member(item, "unanswered") != NULL)
            continue;
        q.question.resource = json_text(item, "resource");
        rc = admin_inspect(rq, &q, e);
        if (rc != TX_OK)
            return rc;
    }
    return rc;
}

/* Adds the list "witnesses" to `into`. */
static int ask_recollections(struct admin_request *rq, cJSON *into, const struct txid *id, struct tx_error *e)
{
    const struct agent_question question = {.kind = QUESTION_RECALL, .id = *id};

    return ask_agents(rq, cJSON_AddArrayToObject(into, "witnesses"), "trace", &question, e);
}

static void advise_without_history(struct admin_request *rq, const struct txid *id)
{
    const struct ledger *l = leader_ledger(rq->with->leader);
    cJSON *transaction = json_member(rq->answer, "transaction");

    if (!leader_is_active(rq->with->leader)) {
        err_set(&rq->error, TX_ENOTLEADER, "the leadership has changed meanwhile");
    } else if (recovery_find_unprovable(rq->with->leader, id) != NULL) {
        add_advice(
            transaction, advice_action_name(ADVICE_LOOK),
            "look at the branch's messages in the broker. Commit it if the transaction's changes are in its "
            "databases, or if it has no database and its other messages are committed; otherwise abort it",
            "the wrong decision loses or duplicates a message");
    } else if (ledger_branch_status(l, id) == STATUS_FOREIGN && !ledger_session_lost(l, id->session)) {
        add_advice(
            transaction, advice_action_name(ADVICE_LOOK),
            "this log never issued its session, and any database user can prepare such a name. Commit it "
            "only if its changes are committed in its other databases",
            "the wrong decision leaves one part committed and another rolled back");
    } else {
        rq->before_answer = conclude;
        (void)ask_recollections(rq, transaction, id, &rq->error);
    }
}

/* Adds to the transaction advice: {action, reason, risk}, and if it has asked the agents, witnesses:
 * [{resource, trace | unanswered}]. The advice also has over: true if the transaction has ended since a scan
 * saw it, and proven: true if the action is commit or abort. */
void admin_advise(struct admin_request *rq, const struct txid *id)
{
    cJSON *transaction = json_member(rq->answer, "transaction");
    bool decided = strcmp(json_text(transaction, "verdict"), verdict_name(VERDICT_NONE)) != 0;

    if (!json_is_true(transaction, "left_to_operator"))
        add_advice(transaction, decided ? "none" : "wait", json_text(transaction, "next"), NULL);
    else if (recovery_find_returned(rq->with->leader, id) != NULL)
        add_advice(transaction, advice_action_name(ADVICE_LOOK),
                   "a branch that was given up is still prepared. Abort it if its change was redone by hand; "
                   "otherwise commit it",
                   "commit doubles a change that was redone, and abort loses one that was not");
    else if (!admin_advise_by_history(rq, id, advise_without_history))
        advise_without_history(rq, id);
}

static void take_scans(struct admin_request *rq)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, json_member(rq->answer, "resources"))
    {
        if (json_member(r, "scan") != NULL)
            leader_scan_ended(rq->with->leader, json_text(r, "resource"), rq->now);
    }
}

int admin_ask_recollections(struct admin_request *rq, const struct txid *id, struct tx_error *e)
{
    return ask_recollections(rq, rq->answer, id, e);
}

unsigned admin_find_unprepared(const struct admin_request *rq)
{
    uint64_t begun = 0, known = 0;
    const cJSON *item;

    cJSON_ArrayForEach(item, json_member(rq->answer, "witnesses"))
    {
        struct recollection r = recollection_of(rq, item);

        begun |= r.begun;
        known |= r.prepared | r.committed;
    }
    return (unsigned)__builtin_ffsll((long long)(begun & ~known));
}

int admin_ask_scans(struct admin_request *rq, struct tx_error *e)
{
    const struct agent_question question = {.kind = QUESTION_SCAN, .repeats_resource = true};

    return ask_agents(rq, cJSON_AddArrayToObject(rq->answer, "resources"), "scan", &question, e);
}

const char *admin_find_unscanned(const struct admin_request *rq)
{
    const cJSON *r;
    size_t n = 0;

    cJSON_ArrayForEach(r, json_member(rq->answer, "resources"))
    {
        const char *name = json_text(r, "resource");

        if (n++ < RECOLLECTION_LIMIT && json_member(r, "scan") == NULL &&
            ledger_get_resource(leader_ledger(rq->with->leader), name) != NULL)
            return name;
    }
    return NULL;
}

/* look: {} -> resources: [{resource, scan | unanswered}]. Makes the agents scan for prepared branches now. When
 * the answer arrives, the lists of transactions contain what they found. */
int admin_scan(struct admin_request *rq, struct tx_error *e)
{
    rq->before_answer = take_scans;
    return admin_ask_scans(rq, e);
}
