/* jobs: see jobs.h. participant/agent/inspect.h has the form of the question and of its answer. */
#include "coordinator/leader/jobs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/balance.h"
#include "coordinator/leader/deadlock.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/resources.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

/* The limits leave room for other questions, here and at the agent. Cancels have their own limits.
 * Otherwise jobs that wait for a standby could use up all slots, and no deadlock would be ended. */
enum {
    JOB_LIMIT = PENDING_LIMIT / 4,
    JOB_RESOURCE_LIMIT = 16,
    CANCEL_LIMIT = PENDING_LIMIT / 8,
    CANCEL_RESOURCE_LIMIT = 8,
    JOB_AGENT_LIMIT = 16, /* agents that are asked for one job */
};

#define TOO_OLD_TEXT "the agents of %s are too old for this question; upgrade them to 0.3.0 or later"

struct leader_job {
    struct leader *leader;
    struct reply_to to;
    bool is_cancel;
    bool is_answered; /* the client has its answer, but the inspection has not ended yet */
    uint64_t number, deadline_ms;
    char resource[NAME_LIMIT + 1];
    /* The agent echoes it. An inspection's number is not enough: it may be that of a former leader's
     * question, whose answer is still under way. */
    char token[NAME_LIMIT + 1];
    char *question; /* owned */
    size_t n_asked;
    uint64_t asked[JOB_AGENT_LIMIT]; /* known_agent.instance; the last one has the job now */
    char refusal[TEXT_LIMIT + 1];    /* why the last agent refused; "": none did */
    struct leader_job *prev, *next;
};

struct jobs {
    struct leader_job *open; /* each has one pending inspection */
    uint64_t n_begun;
};

struct jobs *jobs_new(void)
{
    return leader_alloc(1, sizeof(struct jobs));
}

static void job_reply(struct leader *ld, const struct reply_to *to, int code, const char *text)
{
    const struct wire_message m = {.type = WIRE_FINISHED, .finished = {code, text, NULL, .cause = {0}}};

    leader_reply(ld, to, &m);
}

static void job_free(struct leader_job *j)
{
    DL_DELETE(j->leader->jobs->open, j);
    cJSON_free(j->question);
    free(j);
}

static void job_end(struct leader_job *j, int code, const char *text)
{
    if (!j->is_answered)
        job_reply(j->leader, &j->to, code, text);
    job_free(j);
}

/* Choosing an agent */

/* Agents announce their availability since version 9, which also brought the jobs. */
static bool agent_knows_jobs(const struct known_agent *a)
{
    return a->availability.renew_ms != 0;
}

static bool job_has_asked(const struct leader_job *j, const struct known_agent *a)
{
    for (size_t i = 0; i < j->n_asked; i++) {
        if (j->asked[i] == a->instance)
            return true;
    }
    return false;
}

/* The resource's live agents that have not had the job yet. */
struct candidates {
    size_t n_ready;
    const struct binding *ready[JOB_AGENT_LIMIT];
    const struct binding *delayed; /* one that is silent, or cannot reach the database */
    bool has_old;
};

static struct candidates job_find_candidates(const struct leader_job *j)
{
    const struct served_resource *s = resources_find(j->leader, j->resource);
    struct candidates c = {0};

    for (const struct binding *b = s != NULL ? s->bindings : NULL; b != NULL; b = b->resource_next) {
        if (balance_state(j->leader, b) == AGENT_GONE || job_has_asked(j, b->agent))
            continue;
        if (!agent_knows_jobs(b->agent))
            c.has_old = true;
        else if (!balance_is_responsive(j->leader, b))
            c.delayed = b;
        else if (c.n_ready + j->n_asked < JOB_AGENT_LIMIT)
            c.ready[c.n_ready++] = b;
    }
    return c;
}

/* Ends a job that no agent can take now. The answer is final unless an agent may soon be able to. */
static void job_end_without_agent(struct leader_job *j, const struct candidates *c)
{
    const struct leader *ld = j->leader;
    bool may_appear = ld->now - ld->leading_since < APPEAR_MS;
    char text[TEXT_LIMIT + 1];

    if (c->delayed != NULL)
        utf8_format(text, sizeof text, "agent %s of %s %s; run txadmin doctor", c->delayed->agent->name,
                    j->resource, c->delayed->up ? "does not respond" : "cannot reach the database");
    else if (j->refusal[0] != '\0')
        utf8_format(text, sizeof text, "%s", j->refusal);
    else if (c->has_old)
        utf8_format(text, sizeof text, TOO_OLD_TEXT, j->resource);
    else
        utf8_format(text, sizeof text, "no agent serves %s; start txagentd for it", j->resource);
    job_end(j, c->delayed != NULL || may_appear ? TX_EINDOUBT : TX_EHAZARD, text);
}

static void job_answered(void *arg, const char *json);

/* The agents take turns, so a client that asks again gets past one whose connection hangs. */
static void job_ask_next(struct leader_job *j)
{
    struct leader *ld = j->leader;
    const struct candidates c = job_find_candidates(j);
    const struct known_agent *a = c.n_ready > 0 ? c.ready[j->number % c.n_ready]->agent : NULL;

    if (a == NULL) {
        job_end_without_agent(j, &c);
    } else if (ld->now >= j->deadline_ms || pending_is_full(ld)) {
        job_end(j, TX_EINDOUBT, "the leader is busy with other questions to agents");
    } else {
        const struct leader_inspection q = {j->resource, j->question, a->name,
                                            (unsigned)(j->deadline_ms - ld->now), 0};

        j->asked[j->n_asked++] = a->instance;
        pending_add_inspection(ld, &q, job_answered, j);
    }
}

/* Answers */

static void job_end_unanswered(struct leader_job *j, const char *error)
{
    char text[TEXT_LIMIT + 1];

    utf8_format(text, sizeof text, "the agent of %s did not answer%s%s; run txadmin doctor", j->resource,
                *error != '\0' ? ": " : "", error);
    job_end(j, TX_EINDOUBT, text);
}

static void job_take_answer(struct leader_job *j, const cJSON *answer)
{
    const char *result = strcmp(json_text(answer, "target"), j->token) == 0 ? json_text(answer, "result") : "";
    const char *text = json_text(answer, "text");

    if (strcmp(result, "done") == 0) {
        job_end(j, TX_OK, NULL);
    } else if (strcmp(result, "rolled back") == 0) {
        job_end(j, TX_EROLLBACK, text);
    } else if (strcmp(result, "unknowable") == 0) {
        job_end(j, TX_EHAZARD, text);
    } else if (strcmp(result, "later") == 0) {
        job_end(j, TX_EINDOUBT, text);
    } else if (strcmp(result, "refused") == 0 && !j->is_answered) {
        utf8_format(j->refusal, sizeof j->refusal, "%s", text);
        job_ask_next(j);
    } else {
        job_end_unanswered(j, json_text(answer, "error"));
    }
}

static void job_answered(void *arg, const char *json)
{
    cJSON *answer = json != NULL ? json_parse(json) : NULL;

    job_take_answer(arg, answer);
    cJSON_Delete(answer);
}

static bool job_agent_responds(const struct leader_job *j)
{
    const struct served_resource *s = resources_find(j->leader, j->resource);

    for (const struct binding *b = s != NULL ? s->bindings : NULL; b != NULL; b = b->resource_next) {
        if (b->agent->instance == j->asked[j->n_asked - 1])
            return balance_is_responsive(j->leader, b);
    }
    return false;
}

void jobs_tick(struct leader *ld)
{
    for (struct leader_job *j = ld->jobs->open; j != NULL; j = j->next) {
        if (j->is_answered || job_agent_responds(j))
            continue;
        job_reply(ld, &j->to, TX_EINDOUBT, "the agent has stopped responding; run txadmin doctor");
        j->is_answered = true;
    }
}

void jobs_clear(struct leader *ld)
{
    struct leader_job *j, *next;

    DL_FOREACH_SAFE(ld->jobs->open, j, next)
    {
        job_free(j);
    }
}

/* Requests */

/* Returns whether the leader has chosen the statement to cancel as a victim, and the sender's own client has
 * reported its transaction. Then it sets *stamp to the one that the branch had at the choice. */
static bool job_find_victim(const struct leader *ld, const struct sender *sender, const struct wire_job *m,
                            uint64_t *stamp)
{
    struct deadlock_victim v;
    const struct session *reporter =
        deadlock_find_victim(ld, &m->id, &v) ? ledger_session(ld->ledger, v.session) : NULL;

    if (reporter == NULL || !authorize_owns(ld->ledger, sender, reporter))
        return false;
    if (v.branch.number != m->branch || v.branch.backend != m->backend || v.statement != m->statement ||
        strcmp(v.branch.resource, m->resource) != 0)
        return false;
    *stamp = v.branch.stamp;
    return true;
}

/* The session may have ended, because a one-phase commit does not need it. But only while the ledger has it can
 * authorize_request() check its owner. */
static bool job_has_known_session(const struct leader *ld, const struct txid *id)
{
    const struct session *s = ledger_session(ld->ledger, id->session);

    return s != NULL && s->nonce == id->nonce;
}

static bool jobs_have_room(const struct leader *ld, const struct wire_job *m)
{
    bool is_cancel = m->op == JOB_OP_CANCEL;
    size_t n = 0, n_of_resource = 0;

    for (const struct leader_job *j = ld->jobs->open; j != NULL; j = j->next) {
        n += j->is_cancel == is_cancel;
        n_of_resource += j->is_cancel == is_cancel && strcmp(j->resource, m->resource) == 0;
    }
    return is_cancel ? n < CANCEL_LIMIT && n_of_resource < CANCEL_RESOURCE_LIMIT
                     : n < JOB_LIMIT && n_of_resource < JOB_RESOURCE_LIMIT;
}

/* A member that is missing for lack of memory would change the question, so the program ends instead. */
static char *job_format_question(const struct wire_job *m, uint64_t stamp, const char *token)
{
    enum { MEMBERS = 13 };
    cJSON *o = cJSON_CreateObject();
    char id[TXID_TEXT_SIZE], *question;

    txid_format(&m->id, id);
    cJSON_AddStringToObject(o, "job", m->resource);
    cJSON_AddStringToObject(o, "target", token);
    json_add_number(o, "op", m->op);
    cJSON_AddStringToObject(o, "transaction", id);
    json_add_number(o, "branch", m->branch);
    cJSON_AddStringToObject(o, "identity", m->identity);
    json_add_number(o, "backend", m->backend);
    json_add_number(o, "stamp", stamp);
    json_add_number(o, "statement", m->statement);
    json_add_number(o, "age_ms", m->age_ms);
    cJSON_AddStringToObject(o, "xid", m->xid);
    cJSON_AddStringToObject(o, "incarnation", m->incarnation);
    json_add_number(o, "level", m->level);
    question = cJSON_GetArraySize(o) == MEMBERS ? cJSON_PrintUnformatted(o) : NULL;
    cJSON_Delete(o);
    if (question == NULL)
        memory_exhausted("a question to an agent");
    return question;
}

static void job_begin(struct leader *ld, const struct reply_to *from, const struct wire_job *m, uint64_t stamp)
{
    struct leader_job *j = leader_alloc(1, sizeof *j);

    j->leader = ld;
    j->to = *from;
    j->is_cancel = m->op == JOB_OP_CANCEL;
    j->number = ld->jobs->n_begun++;
    j->deadline_ms = ld->now + JOB_ANSWER_MS;
    snprintf(j->resource, sizeof j->resource, "%s", m->resource);
    snprintf(j->token, sizeof j->token, "%" PRIx64 "-%" PRIx64 "-%" PRIx64, ld->options.node_id,
             leader_wall(ld), j->number);
    j->question = job_format_question(m, stamp, j->token);
    DL_APPEND(ld->jobs->open, j);
    job_ask_next(j);
}

void jobs_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                  const struct wire_job *m)
{
    uint64_t stamp = m->stamp;

    if (!leader_check_group(ld, &m->id))
        leader_reply_error(ld, from, TX_ENOTLEADER, "this coordinator belongs to another group");
    else if (m->op == JOB_OP_CANCEL && !job_find_victim(ld, sender, m, &stamp))
        job_reply(ld, from, TX_EHAZARD, "the leader has not chosen this statement as a deadlock's victim");
    else if (m->op != JOB_OP_CANCEL && !job_has_known_session(ld, &m->id))
        job_reply(ld, from, TX_EHAZARD,
                  "the group no longer knows the transaction's session; check the data yourself");
    else if (!jobs_have_room(ld, m))
        job_reply(ld, from, TX_EINDOUBT, "too many such questions wait for agents; run txadmin doctor");
    else
        job_begin(ld, from, m, stamp);
}
