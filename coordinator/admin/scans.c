/* scans: makes an agent of each resource scan for prepared branches now. */
#include "coordinator/admin/commands.h"
#include "coordinator/admin/survey.h"
#include "coordinator/leader/recovery/recovery.h"

int admin_ask_scans(struct admin_request *rq, struct tx_error *e)
{
    const struct agent_question question = {.kind = QUESTION_SCAN, .repeats_resource = true};

    return survey_begin(rq, &question, SURVEY_FIRST_AGENTS, e);
}

const char *admin_find_unscanned(const struct admin_request *rq)
{
    const struct agent_reply *r = rq->replies;

    for (size_t i = 0; r != NULL && i < SURVEY_LIMIT; i++, r = r->next) {
        if (r->answer == NULL && ledger_get_resource(leader_ledger(rq->with->leader), r->resource) != NULL)
            return r->resource;
    }
    return NULL;
}

static void take_scans(struct admin_request *rq)
{
    for (const struct agent_reply *r = rq->replies; r != NULL; r = r->next) {
        if (r->answer != NULL)
            leader_scan_ended(rq->with->leader, r->resource, rq->now);
    }
    survey_add_replies(rq, QUESTION_SCAN, "scan", cJSON_AddArrayToObject(rq->answer, "resources"));
}

/* look: {} -> resources: [{resource, scan | unanswered}]. When the answer arrives, the lists of transactions
 * contain what the scans found. */
int admin_scan(struct admin_request *rq, struct tx_error *e)
{
    rq->before_answer = take_scans;
    return admin_ask_scans(rq, e);
}
