/* driver: the operations of rm.h, as calls of a program's callbacks; see service.h. */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/buf.h"
#include "participant/service/service_internal.h"

enum { SERVICE_AGAIN_MS = 1000 /* the pause before a failed callback is retried */ };

#define SERVICE_EVIDENCE_PREFIX "branch="

/* Queueing and retrying jobs */

/* Queues a job that ends with an rm_answer. */
static void job_ask(struct service_rm *rm, enum service_op op, const char *branch, rm_answer_cb cb, void *arg,
                    void (*done)(struct service_job *job))
{
    service_queue(rm, op, branch, arg, done)->answer_cb = cb;
}

/* A program states a cause with its callback's result, or with a database's code at the start of its reason.
 * Otherwise the client reads the reason, because a service written for 0.3.0 may rely on that for retries. */
static struct wire_cause job_cause(const struct service_job *job)
{
    struct wire_cause cause = {0};

    if (job->answer == TX_EUNREACHABLE || job->answer == TX_ETIMEOUT || job->answer == TX_EBUSY)
        cause = WIRE_CAUSE_UNAVAILABLE;
    else if (job->answer == TX_EDEADLOCK || job->answer == TX_ELOCKED)
        cause = WIRE_CAUSE_CONFLICT;
    if (job->answer != TX_OK && wire_cause_read_code(&cause, job->text) && cause.reason == WIRE_REASON_UNSTATED)
        cause.reason = WIRE_REASON_REFUSED;
    return cause;
}

static void job_report(const struct service_job *job, enum rm_outcome outcome, const char *text,
                       const char *evidence)
{
    const struct rm_answer a = {
        .outcome = outcome, .text = text, .evidence = evidence, .cause = job_cause(job)};

    job->answer_cb(job->arg, &a);
}

/* Repeats the same call after a pause. */
static void job_retry(const struct service_job *job)
{
    struct service_job *again = service_queue(job->rm, job->op, job->branch, job->arg, job->done);

    again->answer_cb = job->answer_cb;
    again->not_before_ms = uv_now(job->rm->options.loop) + SERVICE_AGAIN_MS;
}

/* Opening and closing */

/* Handles the program's first list of prepared branches, which the agent needs to recognise duplicates. */
static void first_listed(struct service_job *job)
{
    struct service_rm *rm = job->rm;

    if (job->answer == TX_OK &&
        service_seen_take(&rm->seen, job->branch, job->found, job->n_found, uv_now(rm->options.loop))) {
        rm->options.status(rm->options.arg, true, NULL);
        return;
    }
    if (!rm->has_reported_failure)
        rm->options.status(rm->options.arg, false,
                           "its list_in_doubt has failed, and the service accepts no work until that succeeds");
    rm->has_reported_failure = true;
    job_retry(job);
}

static int rm_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    struct service_rm *rm = calloc(1, sizeof *rm);

    if (rm == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rm->options = *options;
    rm->service = options->context;
    LIST_INIT(&rm->branches);
    rm->async.data = rm;
    if (uv_async_init(options->loop, &rm->async, NULL) != 0) {
        free(rm);
        return err_set(e, TX_EIO, "out of file descriptors");
    }
    rm->service->rm = rm;
    service_queue(rm, SERVICE_LIST, GID_PREFIX, NULL, first_listed);
    *out = (struct rm *)rm;
    return TX_OK;
}

static void rm_closed(uv_handle_t *handle)
{
    struct service_rm *rm = handle->data;

    rm->closed(rm->closed_arg);
    service_seen_release(&rm->seen);
    free(rm);
}

/* Whether the program is already preparing, committing or rolling back this branch. */
static bool service_branch_is_ending(const struct service_branch *b)
{
    const struct service_job *job = service_find(b->rm->service, b->branch);

    return b->prepared || (job != NULL && (job->op == SERVICE_PREPARE || job->op == SERVICE_COMMIT ||
                                           job->op == SERVICE_ROLLBACK));
}

/* On closing, calls the program's rollback for each unprepared branch, because nobody can ask for that later.
 * Branches that the program lists as prepared stay, since the coordinators may have logged COMMIT for them. */
static void service_roll_back_all(struct service_rm *rm)
{
    const struct tx_participant_callbacks *cb = &rm->service->callbacks;
    struct service_job *list = service_job_new(rm, SERVICE_LIST, GID_PREFIX, NULL);
    struct service_branch *b;

    if (list != NULL && service_call(rm->service, list) == TX_OK) {
        LIST_FOREACH(b, &rm->branches, link)
        {
            if (!service_branch_is_ending(b) && !service_lists(list, b->branch))
                (void)cb->rollback(cb->arg, b->branch);
        }
    }
    if (list != NULL)
        service_job_free(list);
}

/* Answers an unfinished job with an unknown result, because the participant is closing. */
static void job_end(const struct service_job *job)
{
    static const char text[] = "the participant is being closed";
    const struct wire_rows rows = {.code = TX_EUNREACHABLE, .text = text, .cause = WIRE_CAUSE_UNAVAILABLE};
    const struct rm_list list = {.n = -1};

    if (job->answer_cb != NULL)
        job->answer_cb(job->arg, &(struct rm_answer){.outcome = RM_UNKNOWN, .text = text, .cause = rows.cause});
    if (job->rows_cb != NULL)
        job->rows_cb(job->arg, &rows, true);
    if (job->list_cb != NULL)
        job->list_cb(job->arg, &list);
    if (job->json_cb != NULL)
        job->json_cb(job->arg, NULL, text);
}

static void jobs_end(struct service_jobs *jobs)
{
    struct service_job *job;

    while ((job = TAILQ_FIRST(jobs)) != NULL) {
        TAILQ_REMOVE(jobs, job, link);
        job_end(job);
        service_job_free(job);
    }
}

static void rm_close(struct rm *handle, void (*closed)(void *arg), void *arg)
{
    struct service_rm *rm = (struct service_rm *)handle;
    struct service_branch *b;

    rm->closed = closed;
    rm->closed_arg = arg;
    if (!LIST_EMPTY(&rm->branches))
        service_roll_back_all(rm);
    jobs_end(&rm->service->running);
    jobs_end(&rm->service->waiting);
    rm->service->rm = NULL;
    while ((b = LIST_FIRST(&rm->branches)) != NULL) {
        LIST_REMOVE(b, link);
        b->rm = NULL;
    }
    uv_close((uv_handle_t *)&rm->async, rm_closed);
}

/* Running branches */

static int rm_admit(struct rm *handle, const char *gid, struct tx_error *e)
{
    struct service_rm *rm = (struct service_rm *)handle;

    if (!rm->seen.complete)
        return err_set(e, TX_EUNREACHABLE, "the service has not reported yet what it has prepared");
    if (service_seen_has(&rm->seen, gid))
        return err_set(e, TX_EREFUSED, "the request is a duplicate: its branch is already prepared");
    return TX_OK;
}

static struct rm_branch *service_branch_begin(struct rm *handle, const char *gid,
                                              void (*lost)(void *arg, const char *why), void *arg)
{
    struct service_rm *rm = (struct service_rm *)handle;
    struct service_branch *b = calloc(1, sizeof *b);

    (void)lost; /* there is no connection that could break */
    (void)arg;
    if (b == NULL)
        return NULL;
    b->rm = rm;
    snprintf(b->branch, sizeof b->branch, "%s", gid);
    LIST_INSERT_HEAD(&rm->branches, b, link);
    return (struct rm_branch *)b;
}

static void service_branch_end(struct rm_branch *handle)
{
    struct service_branch *b = (struct service_branch *)handle;

    if (b->rm != NULL)
        LIST_REMOVE(b, link);
    free(b);
}

/* Returns NULL if the branch is not running here. */
static struct service_branch *find_branch(const struct service_rm *rm, const char *branch)
{
    struct service_branch *b;

    LIST_FOREACH(b, &rm->branches, link)
    {
        if (strcmp(b->branch, branch) == 0)
            break;
    }
    return b;
}

static void exec_done(struct service_job *job)
{
    /* The positive codes are votes, which make no sense for a statement. */
    int code = job->answer > TX_OK ? TX_ESTATEMENT : job->answer;
    struct wire_rows rows = {
        .code = code, .text = job->answer == TX_OK ? NULL : service_text(job), .cause = job_cause(job)};
    struct buf cells;

    buf_init(&cells);
    if (job->answer == TX_OK && *job->text != '\0') {
        buf_put_str(&cells, "result");
        buf_put_str(&cells, job->text);
        rows.n_columns = 1;
        rows.n_rows = 1;
        rows.cells = cells.data;
        rows.cells_len = cells.len;
    }
    job->rows_cb(job->arg, &rows, false);
    buf_release(&cells);
}

static bool exec_copy(struct service_job *job, const struct rm_statement *s)
{
    job->statement = strdup(s->text);
    job->values = calloc((size_t)s->n_values + 1, sizeof *job->values);
    if (job->statement == NULL || job->values == NULL)
        return false;
    for (int i = 0; i < s->n_values; i++) {
        job->n_values = i + 1;
        job->values[i] = s->values[i] == NULL ? NULL : strdup(s->values[i]);
        if (s->values[i] != NULL && job->values[i] == NULL)
            return false;
    }
    return true;
}

static int service_branch_exec(struct rm_branch *handle, const struct rm_statement *s, rm_rows_cb done,
                               void *arg, struct tx_error *e)
{
    struct service_branch *b = (struct service_branch *)handle;
    struct service_job *job;

    if (b->rm->service->callbacks.exec == NULL)
        return err_set(e, TX_EREFUSED, "this service takes no statements; call it with an exported context");
    job = service_job_new(b->rm, SERVICE_EXEC, b->branch, arg);
    if (job == NULL || !exec_copy(job, s)) {
        if (job != NULL)
            service_job_free(job);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    job->rows_cb = done;
    job->done = exec_done;
    service_job_put(job);
    return TX_OK;
}

static void prepare_done(struct service_job *job)
{
    if (job->answer == TX_OK)
        job_report(job, RM_DONE, NULL, NULL);
    else if (job->answer == TX_PARTICIPANT_READ_ONLY)
        job_report(job, RM_READ_ONLY, NULL, NULL);
    else
        job_report(job, RM_REFUSED, service_text(job), NULL);
}

static void service_branch_prepare(struct rm_branch *b, const char *gid, rm_answer_cb done, void *arg)
{
    job_ask(((struct service_branch *)b)->rm, SERVICE_PREPARE, gid, done, arg, prepare_done);
}

static void evidence_done(struct service_job *job)
{
    char evidence[EVIDENCE_LIMIT + 1];

    snprintf(evidence, sizeof evidence, SERVICE_EVIDENCE_PREFIX "%s", job->branch);
    job_report(job, RM_DONE, NULL, evidence);
}

static void service_branch_get_evidence(struct rm_branch *handle, rm_answer_cb done, void *arg)
{
    struct service_branch *b = (struct service_branch *)handle;

    job_ask(b->rm, SERVICE_NOTHING, b->branch, done, arg, evidence_done);
}

/* Reports the result of committing a branch that is prepared, or may be. */
static void commit_done(struct service_job *job)
{
    if (job->answer == TX_OK)
        job_report(job, RM_DONE, NULL, NULL);
    else if (job->answer == TX_ENOTFOUND)
        job_report(job, RM_HAZARD, "the service knows nothing of this branch", NULL);
    else if (job->answer == TX_EHEURISTIC)
        job_report(job, RM_HEURISTIC_ROLLBACK, "the service has rolled it back by itself", NULL);
    else
        job_report(job, RM_FAILED, service_text(job), NULL);
}

/* Repeats the commit until the program has done it. The coordinator doesn't know of this branch, so otherwise
 * it would stay prepared for a long time. */
static void one_phase_committed(struct service_job *job)
{
    if (job->answer == TX_OK)
        job_report(job, RM_DONE, NULL, NULL);
    else if (job->answer == TX_ENOTFOUND || job->answer == TX_EHEURISTIC)
        job_report(job, RM_UNKNOWN, service_text(job), NULL);
    else
        job_retry(job);
}

/* Continues a one-phase commit after the prepare callback; a service must prepare even then. If the program
 * dies before the commit, a scan discovers the branch, and it is rolled back because no decision was logged. */
static void one_phase_prepared(struct service_job *job)
{
    struct service_branch *b = find_branch(job->rm, job->branch);

    if (job->answer == TX_OK) {
        if (b != NULL)
            b->prepared = true;
        job_ask(job->rm, SERVICE_COMMIT, job->branch, job->answer_cb, job->arg, one_phase_committed);
    } else if (job->answer == TX_PARTICIPANT_READ_ONLY) {
        job_report(job, RM_DONE, NULL, NULL);
    } else {
        job_report(job, RM_REFUSED, service_text(job), NULL);
    }
}

static void service_branch_one_phase(struct rm_branch *handle, rm_answer_cb done, void *arg)
{
    struct service_branch *b = (struct service_branch *)handle;

    job_ask(b->rm, SERVICE_PREPARE, b->branch, done, arg, one_phase_prepared);
}

/* Repeats the rollback until the program has done it, or says that the branch is committed. */
static void abandoned(struct service_job *job)
{
    if (job->answer == TX_OK)
        job_report(job, RM_DONE, NULL, NULL);
    else if (job->answer == TX_EHEURISTIC)
        job_report(job, RM_HEURISTIC_COMMIT,
                   "the service says that it is committed: a request was duplicated, or somebody "
                   "committed it by hand",
                   NULL);
    else
        job_retry(job);
}

/* Rolls back an abandoned branch, unless the program lists a prepared branch of the same name. In that case the
 * branch came from a duplicate request, and a rollback by name would undo the prepared branch. */
static void abandon_listed(struct service_job *job)
{
    if (job->answer != TX_OK)
        job_retry(job);
    else if (service_lists(job, job->branch))
        job_report(job, RM_UNKNOWN, "the branch is prepared; this request is a duplicate", NULL);
    else
        job_ask(job->rm, SERVICE_ROLLBACK, job->branch, job->answer_cb, job->arg, abandoned);
}

static void service_branch_abandon(struct rm_branch *handle, rm_answer_cb done, void *arg)
{
    struct service_branch *b = (struct service_branch *)handle;

    job_ask(b->rm, SERVICE_LIST, b->branch, done, arg, abandon_listed);
}

/* Operations on prepared branches */

static void found_prepared(struct service_job *job)
{
    if (job->answer != TX_OK)
        job_report(job, RM_UNKNOWN, service_text(job), NULL);
    else
        job_report(job, service_lists(job, job->branch) ? RM_DONE : RM_NOT_FOUND, NULL, NULL);
}

static void found_staged(struct service_job *job)
{
    if (job->answer == TX_OK && !service_lists(job, job->branch))
        job_report(job, RM_FAILED, "not prepared, and a service cannot rule out that it will be", NULL);
    else
        found_prepared(job);
}

static void service_rm_find_prepared(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done,
                                     void *arg)
{
    job_ask((struct service_rm *)rm, SERVICE_LIST, request->gid, done, arg,
            request->backend == NULL ? found_prepared : found_staged);
}

static void rm_commit(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    job_ask((struct service_rm *)rm, SERVICE_COMMIT, what->gid, done, arg, commit_done);
}

static void rolled_back(struct service_job *job)
{
    if (job->answer == TX_OK)
        job_report(job, RM_DONE, NULL, NULL);
    else if (job->answer == TX_EHEURISTIC)
        job_report(job, RM_HEURISTIC_COMMIT, "the service has committed it by itself", NULL);
    else
        job_report(job, RM_FAILED, service_text(job), NULL);
}

static void rm_rollback(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    job_ask((struct service_rm *)rm, SERVICE_ROLLBACK, what->gid, done, arg, rolled_back);
}

/* Derives a one-phase outcome from the commit callback's answer. Programs remember the branches that they have
 * committed (libtx_participant.h), so an unknown branch in which nobody works was rolled back. */
static void service_status_done(struct service_job *job)
{
    if (job->answer == TX_OK)
        job_report(job, RM_DONE, NULL, NULL);
    else if (job->answer == TX_ENOTFOUND || job->answer == TX_EHEURISTIC)
        job_report(job, RM_REFUSED, "the service has rolled the branch back", NULL);
    else
        job_report(job, RM_UNKNOWN, service_text(job), NULL);
}

static void status_listed(struct service_job *job)
{
    if (job->answer != TX_OK || service_lists(job, job->branch) || find_branch(job->rm, job->branch) != NULL)
        job_report(job, RM_UNKNOWN, "not over yet", NULL);
    else
        job_ask(job->rm, SERVICE_COMMIT, job->branch, job->answer_cb, job->arg, service_status_done);
}

static void status_without_evidence(struct service_job *job)
{
    job_report(job, RM_HAZARD, "the proof names no branch of this service", NULL);
}

static void rm_status(struct rm *handle, const char *evidence, rm_answer_cb done, void *arg)
{
    struct service_rm *rm = (struct service_rm *)handle;
    size_t n = strlen(SERVICE_EVIDENCE_PREFIX);
    struct txid id;
    unsigned number;

    if (strncmp(evidence, SERVICE_EVIDENCE_PREFIX, n) == 0 && gid_parse(evidence + n, &id, &number))
        job_ask(rm, SERVICE_LIST, evidence + n, done, arg, status_listed);
    else
        job_ask(rm, SERVICE_NOTHING, "", done, arg, status_without_evidence);
}

/* Listing prepared branches */

static int compare_found(const void *a, const void *b)
{
    return strcmp(((const struct rm_found *)a)->gid, ((const struct rm_found *)b)->gid);
}

static void service_listed(struct service_job *job)
{
    struct rm_list list = {.n = -1};
    struct service_rm *rm = job->rm;
    size_t from = 0;

    if (job->answer == TX_OK &&
        !service_seen_take(&rm->seen, job->branch, job->found, job->n_found, uv_now(rm->options.loop)))
        job->answer = TX_ENOMEM;
    if (job->answer == TX_OK) {
        if (job->n_found > 0)
            qsort(job->found, job->n_found, sizeof *job->found, compare_found);
        while (from < job->n_found && strcmp(job->found[from].gid, job->after) <= 0)
            from++;
        list.found = job->found + from;
        list.total = (uint32_t)(job->n_found - from);
        list.n = (int)(list.total < job->limit ? list.total : job->limit);
    }
    for (size_t i = from; i < job->n_found && job->answer == TX_OK; i++) {
        list.in_doubt += job->found[i].age_ms >= RM_YOUNG_MS;
        list.oldest_ms = job->found[i].age_ms > list.oldest_ms ? job->found[i].age_ms : list.oldest_ms;
    }
    job->list_cb(job->arg, &list);
}

static void service_rm_list(struct rm *rm, const char *prefix, const char *after, unsigned limit,
                            rm_list_cb done, void *arg)
{
    struct service_job *job = service_queue((struct service_rm *)rm, SERVICE_LIST, prefix, arg, service_listed);

    job->list_cb = done;
    job->limit = limit;
    snprintf(job->after, sizeof job->after, "%s", after);
}

/* Answering the operator's questions */

/* Sends `o` as the job's JSON answer, and frees `o`. */
static void service_answer_json(const struct service_job *job, cJSON *o)
{
    char *json = cJSON_PrintUnformatted(o);

    job->json_cb(job->arg, json, json == NULL ? "out of memory" : NULL);
    cJSON_Delete(o);
    free(json);
}

static void inspected(struct service_job *job)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddStringToObject(o, "gid", job->branch);
    cJSON_AddBoolToObject(o, "prepared", job->answer == TX_OK && service_lists(job, job->branch));
    service_answer_json(job, o);
}

static void service_rm_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    service_queue((struct service_rm *)rm, SERVICE_LIST, gid, arg, inspected)->json_cb = done;
}

static void diagnosed(struct service_job *job)
{
    job->json_cb(job->arg, "{\"findings\":[]}", NULL);
}

static void service_rm_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg)
{
    service_queue((struct service_rm *)rm, SERVICE_NOTHING, prefix, arg, diagnosed)->json_cb = done;
}

/* Reports the result of a service's self-test. The test calls only list_in_doubt, because the other callbacks
 * need a branch. */
static void tested(struct service_job *job)
{
    cJSON *o = cJSON_CreateObject(), *check = cJSON_CreateObject();
    bool ok = job->answer == TX_OK;
    char text[64];

    snprintf(text, sizeof text, "%zu branches in doubt", job->n_found);
    cJSON_AddItemToArray(cJSON_AddArrayToObject(o, "checks"), check);
    cJSON_AddStringToObject(check, "check", "list_in_doubt");
    cJSON_AddBoolToObject(check, "ok", ok);
    cJSON_AddStringToObject(check, "text", ok ? text : service_text(job));
    cJSON_AddStringToObject(check, "remedy",
                            ok ? "" : "see the service's own log: it cannot list its branches in doubt");
    service_answer_json(job, o);
}

static void service_rm_check_setup(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    char group[GID_SIZE];

    snprintf(group, sizeof group, "%.*s", GID_GROUP_PREFIX_LEN, gid);
    service_queue((struct service_rm *)rm, SERVICE_LIST, group, arg, tested)->json_cb = done;
}

const struct rm_ops service_ops = {
    .kind = KIND_SERVICE,
    .by_hand = "the service's own manual",
    .open = rm_open,
    .close = rm_close,
    .admit = rm_admit,
    .begin = service_branch_begin,
    .exec = service_branch_exec,
    .prepare = service_branch_prepare,
    .get_evidence = service_branch_get_evidence,
    .one_phase = service_branch_one_phase,
    .abandon = service_branch_abandon,
    .end = service_branch_end,
    .find_prepared = service_rm_find_prepared,
    .commit = rm_commit,
    .rollback = rm_rollback,
    .status = rm_status,
    .list = service_rm_list,
    .inspect = service_rm_inspect,
    .diagnose = service_rm_diagnose,
    .check_setup = service_rm_check_setup,
};
