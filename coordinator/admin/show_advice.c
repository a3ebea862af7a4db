/* show_advice: gathers the facts for the advice of the command show, from the leader, then the history, and
 * then the agents. advice.h draws the conclusions.
 *
 * The answer's "transaction" gets advice: {action, reason, risk, proven | over}. If the agents were asked, it
 * also gets their recollections, as witnesses: [{resource, agent, trace | unanswered}]. */
#include "coordinator/admin/commands.h"
#include "coordinator/admin/recollections.h"
#include "coordinator/leader/recovery/recovery.h"

/* The request's state */
struct advising {
    struct advice_case evidence; /* without the recollections */
    bool has_asked_agents;
};

void admin_add_advice(struct admin_request *rq, const struct advice *a)
{
    cJSON *o = cJSON_AddObjectToObject(json_member(rq->answer, "transaction"), "advice");

    cJSON_AddStringToObject(o, "action", advice_action_name(a->action));
    cJSON_AddStringToObject(o, "reason", a->reason);
    admin_add_text(o, "risk", a->risk);
    if (a->basis == ADVICE_BY_EVIDENCE && a->action == ADVICE_NONE)
        cJSON_AddTrueToObject(o, "over");
    else if (a->basis == ADVICE_BY_EVIDENCE)
        cJSON_AddBoolToObject(o, "proven", a->action == ADVICE_COMMIT || a->action == ADVICE_ABORT);
}

/* Notes which branches a staged record lists, and the age of the most recently prepared branch. */
static struct advice_case describe_branches(const struct leader_transaction *t)
{
    struct advice_case c = {0};

    for (const struct leader_branch *b = t->branches; b < t->branches + t->n_branches; b++) {
        if (t->state == VIEW_TXN_STAGED)
            c.staged |= advice_branch_bit(b->number);
        if (b->prepared_ms > 0 && (c.age_ms == 0 || b->prepared_ms < c.age_ms))
            c.age_ms = b->prepared_ms;
    }
    return c;
}

static void continue_without_history(struct admin_request *rq, const struct txid *id)
{
    const struct ledger *l = leader_ledger(rq->with->leader);
    struct advising *state = rq->state;
    struct advice_obstacles obstacles;
    struct advice advice;

    if (!leader_is_active(rq->with->leader)) {
        err_set(&rq->error, TX_ENOTLEADER, "the leadership has changed meanwhile");
        return;
    }
    obstacles = (struct advice_obstacles){
        .has_unprovable_branch = recovery_find_unprovable(rq->with->leader, id) != NULL,
        .is_foreign = ledger_branch_status(l, id) == STATUS_FOREIGN && !ledger_session_lost(l, id->session),
    };
    if (advise_by_obstacles(&obstacles, &advice))
        admin_add_advice(rq, &advice);
    else
        state->has_asked_agents = recollections_ask(rq, id, &rq->error) == TX_OK;
}

void admin_begin_advice(struct admin_request *rq, const struct leader_transaction *t)
{
    const struct advising state = {.evidence = describe_branches(t)};
    const struct advice_standing standing = {
        .is_left_to_operator = t->left_to_operator,
        .is_decided = t->verdict != VERDICT_NONE,
        .next = t->next != NULL ? t->next : "",
        .has_returned_branch = recovery_find_returned(rq->with->leader, &t->id) != NULL,
    };
    struct advice advice;

    if (advise_by_standing(&standing, &advice)) {
        admin_add_advice(rq, &advice);
        return;
    }
    if (admin_keep_state(rq, &state, sizeof state, &rq->error) != TX_OK)
        return;
    if (!admin_advise_by_history(rq, &t->id, continue_without_history))
        continue_without_history(rq, &t->id);
}

void admin_end_advice(struct admin_request *rq)
{
    const struct advising *state = rq->state;
    struct recollections recollections;
    struct advice_case evidence;
    struct advice advice;

    if (state == NULL || !state->has_asked_agents)
        return;
    recollections_read(rq, &recollections);
    evidence = state->evidence;
    evidence.recollections = recollections.items;
    evidence.n = recollections.n;
    advise(&evidence, &advice);

    survey_add_replies(rq, QUESTION_RECALL, "trace",
                       cJSON_AddArrayToObject(json_member(rq->answer, "transaction"), "witnesses"));
    admin_add_advice(rq, &advice);
}
