/* agent_job: see agent_job.h. */
#include "libtx/txn/agent_job.h"

#include <sys/param.h>

enum {
    JOB_FIRST_PAUSE_MS = 10, /* the pause before the second request; it doubles each time */
    JOB_PAUSE_MS = 200,      /* the longest pause */
    JOB_CANCEL_MS = 3000,
};

static const char *job_text(const char *text)
{
    return text != NULL ? text : "";
}

static struct wire_message job_request(const struct txn_branch *b, enum wire_job_op op,
                                       const struct job_target *target)
{
    const struct wire_job job = {.op = (uint8_t)op,
                                 .id = b->txn->id,
                                 .branch = b->number,
                                 .resource = b->resource,
                                 .identity = job_text(target->identity),
                                 .backend = target->backend,
                                 .stamp = target->stamp,
                                 .age_ms = clock_now_ms() - b->txn->begun_ms,
                                 .xid = job_text(target->xid),
                                 .incarnation = job_text(target->incarnation),
                                 .level = (uint8_t)target->level};

    return (struct wire_message){.type = WIRE_JOB, .job = job};
}

void agent_job_start(struct agent_job *j, struct txn_branch *b, enum job_kind kind,
                     const struct job_target *target, uint64_t deadline_ms)
{
    *j = (struct agent_job){.branch = b,
                            .answer = ANSWER_LOST,
                            .kind = kind,
                            .target = *target,
                            .deadline_ms = deadline_ms,
                            .pause_ms = JOB_FIRST_PAUSE_MS};
}

/* Ends the job. `text` says why the answer is LOST. */
static void job_finish(struct agent_job *j, enum branch_answer answer, const char *text)
{
    if (answer == ANSWER_LOST)
        err_set(&j->error, TX_EINDOUBT, "%s", text);
    else
        j->error = (struct tx_error){0};
    j->answer = answer;
    rpc_end(&j->rpc);
    j->branch = NULL;
}

static void job_send(struct agent_job *j)
{
    struct txn *t = j->branch->txn;
    const struct wire_message m =
        job_request(j->branch, j->kind == JOB_LOOK_UP ? JOB_OP_LOOK_UP : JOB_OP_CONFIRM, &j->target);
    struct tx_error e;

    if (rpc_start(&j->rpc, t->client->rpcs, t->waiter, &m, NULL, WIRE_FINISHED, j->deadline_ms, &e) != TX_OK)
        job_finish(j, ANSWER_LOST, e.msg);
}

/* Schedules the next request, and keeps the reason in case the deadline comes first. */
static void job_pause(struct agent_job *j, const char *text)
{
    err_set(&j->error, TX_EINDOUBT, "%s", text);
    rpc_end(&j->rpc);
    j->again_ms = clock_now_ms() + j->pause_ms;
    j->pause_ms = MIN(2 * j->pause_ms, JOB_PAUSE_MS);
}

static void job_take_result(struct agent_job *j)
{
    const struct wire_message *reply;
    struct tx_error e;
    int rc = rpc_result(&j->rpc, &reply, &e);

    if (rc == TX_EPROTO)
        job_finish(j, ANSWER_LOST,
                   "the coordinator is too old to pass the question to an agent; upgrade the coordinators and "
                   "agents to 0.3.0 or later");
    else if (rpc_is_unanswered(rc) && j->error.code != TX_OK)
        agent_job_end(j); /* the previous answer says more than the timeout */
    else if (rc != TX_OK)
        job_finish(j, ANSWER_LOST, e.msg);
    else if (reply->finished.code == TX_OK)
        job_finish(j, ANSWER_YES, NULL);
    else if (reply->finished.code == TX_EROLLBACK && j->kind == JOB_LOOK_UP)
        job_finish(j, ANSWER_NO, NULL);
    else if (reply->finished.code == TX_EINDOUBT)
        job_pause(j, reply->finished.text);
    else
        job_finish(j, ANSWER_LOST, reply->finished.text);
}

bool agent_job_step(struct agent_job *j, enum branch_answer *answer)
{
    uint64_t now = clock_now_ms();

    if (!rpc_is_open(&j->rpc) && now >= j->deadline_ms)
        agent_job_end(j);
    if (j->branch != NULL && !rpc_is_open(&j->rpc) && now >= j->again_ms)
        job_send(j);
    if (rpc_is_open(&j->rpc) && rpc_step(&j->rpc))
        job_take_result(j);
    if (j->branch != NULL)
        return false;
    *answer = j->answer;
    return true;
}

uint64_t agent_job_due_ms(const struct agent_job *j)
{
    return rpc_is_open(&j->rpc) ? rpc_next_ms(&j->rpc) : MIN(j->again_ms, j->deadline_ms);
}

void agent_job_end(struct agent_job *j)
{
    if (j->branch == NULL)
        return;
    if (j->error.code == TX_OK)
        err_set(&j->error, TX_EINDOUBT, "no agent of %s answered in time; run txadmin doctor",
                j->branch->resource);
    rpc_end(&j->rpc);
    j->branch = NULL;
}

/* One request is enough: if the deadlock remains, the leader chooses a victim again. */
void agent_job_cancel(const struct txn_branch *b, const struct job_target *target, uint64_t statement)
{
    const struct job_target session = {.backend = target->backend, .stamp = target->stamp};
    struct wire_message m = job_request(b, JOB_OP_CANCEL, &session);
    const struct wire_message *reply;
    struct rpc rpc;

    m.job.statement = statement;
    (void)rpc_sync(&rpc, b->txn->client->rpcs, &m, NULL, WIRE_FINISHED, clock_now_ms() + JOB_CANCEL_MS, &reply,
                   NULL);
    rpc_end(&rpc);
}
