/* transactions: the commands transactions, deadlocks and show. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/advice.h"
#include "coordinator/admin/request.h"
#include "coordinator/leader/deadlock.h"
#include "coordinator/leader/open_branches.h"
#include "coordinator/leader/view_agents.h"

/* Advises an operator on a transaction that only an operator can decide. It asks the agents
 * of every resource what they know about the transaction (participant/agent/inspect.h); advice.h draws the
 * conclusion. The command look is also here.
 */

enum { WITNESS_LIMIT = 200 /* most resources to ask; stays below the leader's PENDING_LIMIT */ };

static cJSON *add_advice(cJSON *transaction, const char *action, const char *reason, const char *risk)
{
    cJSON *advice = cJSON_AddObjectToObject(transaction, "advice");

    cJSON_AddStringToObject(advice, "action", action);
    cJSON_AddStringToObject(advice, "reason", reason);
    admin_add_text(advice, "risk", risk);
    return advice;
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

static struct advice_witness witness_of(const cJSON *item)
{
    const cJSON *trace = json_member(item, "trace");
    const char *received = json_text(trace, "told");

    return (struct advice_witness){.resource = json_text(item, "resource"),
                                   .unanswered = trace == NULL ? json_text(item, "unanswered") : NULL,
                                   .prepared = set_of(json_member(trace, "prepared")),
                                   .committed = set_of(json_member(trace, "committed")),
                                   .begun = set_of(json_member(trace, "begun")),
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

static void conclude(struct admin_task *t)
{
    cJSON *transaction = json_member(t->answer, "transaction");
    struct advice_witness witnesses[WITNESS_LIMIT + 1];
    struct advice_case c = {.witnesses = witnesses};
    struct advice advice;
    const cJSON *item;

    cJSON_ArrayForEach(item, json_member(transaction, "witnesses"))
    {
        witnesses[c.n++] = witness_of(item);
    }
    read_branches(transaction, &c);
    advise(&c, &advice);
    /* Only a staged transaction has a record to forget. Any other has already ended, and is listed only because
     * the last scan is out of date. */
    if (advice.action == ADVICE_FORGET && c.staged == 0)
        cJSON_AddTrueToObject(add_advice(transaction, "none", "no branch of it is prepared any more", NULL),
                              "over");
    else
        add_advice(transaction, advice_action_name(advice.action), advice.reason, advice.risk);
}

/* Asking the agents */

/* Adds a resource to the list of those to ask. Skips one that is unregistered and has no permitted agent,
 * because it can't have any branches. */
static bool add_witness(cJSON *witnesses, const struct leader_resource *r)
{
    cJSON *item;
    char why[TEXT_LIMIT + 1];

    if (!r->listed && r->agent == NULL)
        return true;
    item = cJSON_CreateObject();
    cJSON_AddStringToObject(item, "resource", r->name);
    cJSON_AddItemToArray(witnesses, item);
    if (cJSON_GetArraySize(witnesses) <= WITNESS_LIMIT)
        return true;
    /* Resources beyond the limit are not asked but may have branches, so report the first as unanswered. */
    snprintf(why, sizeof why, "only %d resources can be asked; resolve or forget each transaction by its id",
             WITNESS_LIMIT);
    cJSON_AddStringToObject(item, "unanswered", why);
    return false;
}

/* Only the agent that began a branch or got its decision remembers that. So this adds a witness for each
 * responsive agent besides the first. */
static void add_other_agents(const struct admin_task *t, cJSON *witnesses, const struct leader_resource *r)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(t->with->leader, t->now, r->name, agents);

    for (size_t i = 0; i < n && r->agent != NULL && cJSON_GetArraySize(witnesses) <= WITNESS_LIMIT; i++) {
        if (agents[i].state > AGENT_STOPPING || strcmp(agents[i].name, r->agent) == 0)
            continue;
        (void)add_witness(witnesses, r);
        cJSON_AddStringToObject(cJSON_GetArrayItem(witnesses, cJSON_GetArraySize(witnesses) - 1), "agent",
                                agents[i].name);
    }
}

struct witness_search {
    const struct admin_task *task;
    cJSON *witnesses;
    bool wants_all_agents;
};

static bool add_witnesses(void *arg, const struct leader_resource *r)
{
    const struct witness_search *search = arg;

    if (add_witness(search->witnesses, r) && search->wants_all_agents)
        add_other_agents(search->task, search->witnesses, r);
    return cJSON_GetArraySize(search->witnesses) <= WITNESS_LIMIT;
}

/* Asks all agents about the transaction `about`. If it is NULL, asks one agent about each resource. */
static int ask_witnesses(struct admin_task *t, cJSON *witnesses, const char *question, const char *about,
                         struct tx_error *e)
{
    cJSON *witness;
    int rc = TX_OK;

    leader_each_resource(t->with->leader, t->now, add_witnesses,
                         &(struct witness_search){t, witnesses, about != NULL});
    cJSON_ArrayForEach(witness, witnesses)
    {
        const char *resource = json_text(witness, "resource");
        struct admin_inquiry q = {
            .resource = resource, .agent = json_string(witness, "agent"), .name = question, .into = witness};

        if (json_member(witness, "unanswered") != NULL)
            continue;
        q.question = cJSON_CreateObject();
        cJSON_AddStringToObject(q.question, question, about != NULL ? about : resource);
        cJSON_AddStringToObject(q.question, "resource", resource);
        rc = admin_inquire(t, &q, e);
        if (rc != TX_OK)
            return rc;
    }
    return rc;
}

/* Adds to the transaction: witnesses: [{resource, trace | unanswered}], and advice: {action, reason, risk}.
 * The advice also has over: true if the transaction has ended since a scan saw it. */
int admin_advise(struct admin_task *t, cJSON *transaction, struct tx_error *e)
{
    bool decided = strcmp(json_text(transaction, "verdict"), verdict_name(VERDICT_NONE)) != 0;

    if (!json_is_true(transaction, "left_to_operator")) {
        add_advice(transaction, decided ? "none" : "wait", json_text(transaction, "next"), NULL);
        return TX_OK;
    }
    t->finish = conclude;
    return ask_witnesses(t, cJSON_AddArrayToObject(transaction, "witnesses"), "trace",
                         json_text(transaction, "id"), e);
}

static void take_scans(struct admin_task *t)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, json_member(t->answer, "resources"))
    {
        if (json_member(r, "scan") != NULL)
            leader_scan_ended(t->with->leader, json_text(r, "resource"), t->now);
    }
}

int admin_ask_witnesses(struct admin_task *t, const char *id, struct tx_error *e)
{
    return ask_witnesses(t, cJSON_AddArrayToObject(t->answer, "witnesses"), "trace", id, e);
}

unsigned admin_find_unprepared(const struct admin_task *t)
{
    uint64_t begun = 0, known = 0;
    const cJSON *item;

    cJSON_ArrayForEach(item, json_member(t->answer, "witnesses"))
    {
        struct advice_witness w = witness_of(item);

        begun |= w.begun;
        known |= w.prepared | w.committed;
    }
    return (unsigned)__builtin_ffsll((long long)(begun & ~known));
}

/* look: {} -> resources: [{resource, scan | unanswered}]. Makes the agents scan for prepared branches now. When
 * the answer arrives, the lists of transactions contain what they found. */
int admin_look(struct admin_task *t, struct tx_error *e)
{
    t->finish = take_scans;
    return ask_witnesses(t, cJSON_AddArrayToObject(t->answer, "resources"), "scan", NULL, e);
}

/* @MAIN PART */

static cJSON *branch_json(const struct leader_branch *b)
{
    cJSON *o = cJSON_CreateObject();

    json_add_number(o, "branch", b->number);
    cJSON_AddStringToObject(o, "kind", branch_kind_name((enum branch_kind)b->kind));
    cJSON_AddStringToObject(o, "resource", b->resource);
    cJSON_AddStringToObject(o, "state", b->state);
    cJSON_AddStringToObject(o, "heuristic", heuristic_name((enum heuristic)b->heuristic));
    json_add_number(o, "prepared_ms", b->prepared_ms);
    admin_add_text(o, "problem", b->problem);
    if (b->holder != NULL)
        cJSON_AddStringToObject(o, "holder", b->holder);
    return o;
}

static cJSON *transaction_json(const struct leader_transaction *t)
{
    cJSON *o = cJSON_CreateObject(), *branches;
    char id[TXID_TEXT_SIZE];

    txid_format(&t->id, id);
    cJSON_AddStringToObject(o, "id", id);
    admin_add_text(o, "name", t->label);
    cJSON_AddStringToObject(o, "state", t->state);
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
static void add_unseen(const struct admin_task *t, cJSON *to)
{
    char why[TEXT_LIMIT + 1];

    if (unprepared_find_unseen(t->with->leader, why))
        cJSON_AddStringToObject(to, "unseen", why);
}

/* transactions: {all, in_doubt, left_to_operator, older_ms, resource, limit, after} -> one page of transactions
 */

struct walk {
    struct admin_list list;
    bool all; /* include finished transactions that their client has not acknowledged */
    bool in_doubt;
    bool left_to_operator;
    uint64_t older_ms;
    const char *resource; /* list only transactions in this resource; NULL lists all */
};

/* In X/Open's terms a branch is in doubt from its prepare until it is finished. If its agent or resource is
 * down, nobody can see whether it is prepared; then every unfinished branch counts. */
static bool is_in_doubt(const struct leader_transaction *t)
{
    if (strcmp(t->state, "in doubt") == 0 || strcmp(t->state, "inspecting") == 0)
        return true;
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct leader_branch *b = &t->branches[i];

        if (b->prepared_ms > 0 || strcmp(b->state, "prepared") == 0 || strcmp(b->state, "voted yes") == 0 ||
            strcmp(b->state, "committing") == 0 || strcmp(b->state, "rolling back") == 0)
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

    if ((!w->all && strcmp(t->state, "finished") == 0) || (w->in_doubt && !is_in_doubt(t)) ||
        (w->left_to_operator && !t->left_to_operator) || t->age_ms < w->older_ms ||
        (w->resource != NULL && !has_resource(t, w->resource)))
        return true;
    txid_format(&t->id, id);
    return admin_list_add(&w->list, admin_list_full(&w->list) ? NULL : transaction_json(t), id);
}

int admin_transactions(struct admin_task *t, struct tx_error *e)
{
    struct walk w = {
        .all = json_is_true(t->question, "all"),
        .in_doubt = json_is_true(t->question, "in_doubt"),
        .left_to_operator = json_is_true(t->question, "left_to_operator"),
        .older_ms = admin_task_number(t, "older_ms", 0),
        .resource = json_string(t->question, "resource"),
    };

    const char *text = json_string(t->question, "after");
    struct txid after;

    if (text != NULL && !txid_parse(text, &after))
        return err_set(e, TX_EINVAL, "\"%s\" is not a transaction's id", text);
    admin_list_init(&w.list, t);
    leader_each_transaction(t->with->leader, t->now, t->wall, text == NULL ? NULL : &after, add_transaction,
                            &w);
    add_unseen(t, t->answer);
    return admin_list_end(&w.list, t->answer, "transactions", e);
}

/* deadlocks: {limit, after} -> one page of the latest deadlocks, the newest first */

static void add_unless_empty(cJSON *o, const char *name, const char *text)
{
    admin_add_text(o, name, *text != '\0' ? text : NULL);
}

/* Statements can contain business data, so only operators see them. */
static cJSON *deadlock_wait_json(const struct admin_task *t, const struct deadlock_wait *w)
{
    cJSON *o = cJSON_CreateObject();

    add_unless_empty(o, "transaction", w->transaction);
    add_unless_empty(o, "application", w->application);
    add_unless_empty(o, "name", w->name);
    add_unless_empty(o, "resource", w->resource);
    add_unless_empty(o, "lock", w->lock);
    json_add_number(o, "backend", w->backend);
    add_unless_empty(o, "statement", t->asker.is_operator ? w->query : "");
    return o;
}

static cJSON *deadlock_json(const struct admin_task *t, const struct deadlock *k)
{
    cJSON *o = cJSON_CreateObject(), *waits;

    json_add_number(o, "number", k->number);
    json_add_number(o, "age_ms", t->wall > k->at_ms ? t->wall - k->at_ms : 0);
    admin_add_text(o, "victim", k->waits[0].transaction);
    json_add_number(o, "length", k->length);
    waits = cJSON_AddArrayToObject(o, "waits");
    for (size_t i = 0; waits != NULL && i < k->n_waits; i++)
        cJSON_AddItemToArray(waits, deadlock_wait_json(t, &k->waits[i]));
    return o;
}

int admin_deadlocks(struct admin_task *t, struct tx_error *e)
{
    const char *text = json_string(t->question, "after");
    uint64_t after = text != NULL ? strtoull(text, NULL, 10) : UINT64_MAX;
    struct admin_list list;
    char key[24];

    admin_list_init(&list, t);
    for (const struct deadlock *k = victims_history(t->with->leader); k != NULL; k = k->next) {
        snprintf(key, sizeof key, "%" PRIu64, k->number);
        if (k->number < after && !admin_list_add(&list, deadlock_json(t, k), key))
            break;
    }
    return admin_list_end(&list, t->answer, "deadlocks", e);
}

/* show: {id, brief} -> transaction, with advice (transactions.c). Unless `brief` is true, each branch also has
 * "inspection" (its agent's answer) or "unanswered". */

static void take_transaction(void *arg, const struct leader_transaction *t)
{
    cJSON **out = arg;

    *out = transaction_json(t);
}

/* Sets an error that explains, from the ledger's status, why the leader cannot show the transaction. */
static int nothing_known(const struct ledger *l, const struct txid *id, struct tx_error *e)
{
    enum ledger_status status = ledger_outcome(l, id);

    if (status == STATUS_FORGOTTEN && ledger_session_lost(l, id->session))
        status = STATUS_LOST;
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

static int inspect(struct admin_task *t, const struct txid *id, cJSON *branch, struct tx_error *e)
{
    char text[TXID_TEXT_SIZE];
    struct admin_inquiry q = {
        .resource = json_string(branch, "resource"),
        .name = "inspection",
        .question = cJSON_CreateObject(),
        .into = branch,
    };

    txid_format(id, text);
    cJSON_AddStringToObject(q.question, "inspect", text);
    json_add_number(q.question, "branch", json_number(json_member(branch, "branch"), 0));
    admin_add_text(q.question, "resource", q.resource);
    return admin_inquire(t, &q, e);
}

int admin_show(struct admin_task *t, struct tx_error *e)
{
    struct leader *leader = t->with->leader;
    cJSON *transaction = NULL, *branch;
    struct txid id;
    int rc = admin_task_id(t, &id, e);

    if (rc != TX_OK)
        return rc;
    if (!leader_show(leader, t->now, t->wall, &id, take_transaction, &transaction))
        return nothing_known(leader_ledger(leader), &id, e);
    cJSON_AddItemToObject(t->answer, "transaction", transaction);
    if (json_is_true(transaction, "incomplete"))
        add_unseen(t, transaction);
    rc = admin_advise(t, transaction, e);
    if (json_is_true(t->question, "brief"))
        return rc;
    cJSON_ArrayForEach(branch, json_member(transaction, "branches"))
    {
        if (rc == TX_OK)
            rc = inspect(t, &id, branch, e);
    }
    return rc;
}
