/* recollections: turns the agents' answers to QUESTION_RECALL into structs. */
#include "coordinator/admin/recollections.h"

#include <string.h>

int recollections_ask(struct admin_request *rq, const struct txid *id, struct tx_error *e)
{
    const struct agent_question question = {.kind = QUESTION_RECALL, .id = *id};

    /* Ask all agents, because only the one that began a branch or got its decision remembers that. */
    return survey_begin(rq, &question, SURVEY_ALL_AGENTS, e);
}

static uint64_t read_branch_set(const cJSON *numbers)
{
    const cJSON *number;
    uint64_t set = 0;

    cJSON_ArrayForEach(number, numbers)
    {
        set |= advice_branch_bit(json_number(number, 0));
    }
    return set;
}

static bool has_joined_branch(const cJSON *numbers)
{
    const cJSON *number;

    cJSON_ArrayForEach(number, numbers)
    {
        if (branch_is_joined((uint16_t)json_number(number, 0)))
            return true;
    }
    return false;
}

static enum verdict read_verdict(const char *text)
{
    if (strcmp(text, verdict_name(VERDICT_COMMIT)) == 0)
        return VERDICT_COMMIT;
    return strcmp(text, verdict_name(VERDICT_ABORT)) == 0 ? VERDICT_ABORT : VERDICT_NONE;
}

static struct recollection read_reply(const struct leader *ld, const struct agent_reply *r)
{
    const cJSON *prepared = json_member(r->answer, ANSWER_PREPARED);
    const cJSON *committed = json_member(r->answer, ANSWER_COMMITTED);

    return (struct recollection){.resource = r->resource,
                                 .unanswered = r->answer == NULL ? r->problem : NULL,
                                 .is_broker = leader_has_broker(ld, r->resource),
                                 .prepared = read_branch_set(prepared),
                                 .committed = read_branch_set(committed),
                                 .has_joined_prepared = has_joined_branch(prepared),
                                 .has_joined_committed = has_joined_branch(committed),
                                 .begun = read_branch_set(json_member(r->answer, ANSWER_BEGUN)),
                                 .received = read_verdict(json_text(r->answer, ANSWER_VERDICT))};
}

void recollections_read(const struct admin_request *rq, struct recollections *out)
{
    out->n = 0;
    for (const struct agent_reply *r = rq->replies; r != NULL && out->n <= SURVEY_LIMIT; r = r->next) {
        if (r->kind == QUESTION_RECALL)
            out->items[out->n++] = read_reply(rq->with->leader, r);
    }
}

unsigned recollections_find_unprepared(const struct recollections *all)
{
    uint64_t begun = 0, known = 0;

    for (size_t i = 0; i < all->n; i++) {
        begun |= all->items[i].begun;
        known |= all->items[i].prepared | all->items[i].committed;
    }
    return (unsigned)__builtin_ffsll((long long)(begun & ~known));
}
