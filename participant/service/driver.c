/* driver: implements struct rm_ops by queueing operations for a program's callbacks; see service.h. */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/memory.h"
#include "participant/service/service_internal.h"

enum {
    SERVICE_AGAIN_MS = 1000, /* the pause before a failed callback is retried */
    SERVICE_TICK_MS = 500,
    SERVICE_REFUSED_LIMIT = 4096, /* no branch begins while so many no votes wait for their rollback */
};

#define SERVICE_EVIDENCE_PREFIX "branch="

/* Queueing and retrying operations */

/* Queues an operation that ends with an rm_answer. */
static void operation_ask(struct service_rm *rm, enum service_action action, const char *branch,
                          rm_answer_cb cb, void *arg, void (*done)(struct service_operation *op))
{
    service_queue(rm, action, branch, arg, done)->answer_cb = cb;
}

/* A program states a cause with its callback's result, or with a database's code at the start of its reason. */
static struct wire_cause operation_cause(const struct service_operation *op)
{
    struct wire_cause cause = WIRE_CAUSE_REFUSED;

    if (op->answer == TX_OK)
        return WIRE_CAUSE_UNSTATED;
    if (op->answer == TX_EUNREACHABLE || op->answer == TX_ETIMEOUT || op->answer == TX_EBUSY)
        cause = WIRE_CAUSE_UNAVAILABLE;
    else if (op->answer == TX_EDEADLOCK || op->answer == TX_ELOCKED)
        cause = WIRE_CAUSE_CONFLICT;
    wire_cause_read_code(&cause, op->text);
    return cause;
}

static void operation_report(const struct service_operation *op, enum rm_outcome outcome, const char *text,
                             const char *evidence)
{
    const struct rm_answer a = {
        .outcome = outcome, .text = text, .evidence = evidence, .cause = operation_cause(op)};

    op->answer_cb(op->arg, &a);
}

/* Repeats the same call after a pause. */
static void operation_retry(const struct service_operation *op)
{
    struct service_operation *again = service_queue(op->rm, op->action, op->branch, op->arg, op->done);

    again->answer_cb = op->answer_cb;
    again->not_before_ms = uv_now(op->rm->options.loop) + SERVICE_AGAIN_MS;
}

/* Opening and closing */

/* Handles the program's first list of prepared branches, which the agent needs to recognise duplicates. */
static void first_listed(struct service_operation *op)
{
    struct service_rm *rm = op->rm;

    if (op->answer == TX_OK &&
        service_seen_take(&rm->at_start, op->branch, op->found, op->n_found, uv_now(rm->options.loop)) &&
        service_seen_take(&rm->seen, op->branch, op->found, op->n_found, uv_now(rm->options.loop))) {
        rm->options.status(rm->options.arg, true, NULL);
        return;
    }
    if (!rm->has_reported_failure)
        rm->options.status(rm->options.arg, false,
                           "its list_in_doubt has failed, and the service accepts no work until that succeeds");
    rm->has_reported_failure = true;
    operation_retry(op);
}

static void service_tick(uv_timer_t *timer)
{
    service_check_gate(timer->data);
    mistakes_check_answers(timer->data, uv_now(timer->loop));
}

static void service_resume(struct rm *handle)
{
    struct service_rm *rm = (struct service_rm *)handle;

    rm->gated_ms = 0;
    service_check_gate(rm);
}

static int rm_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    struct service_rm *rm = calloc(1, sizeof *rm);

    if (rm == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rm->options = *options;
    rm->service = options->context;
    randombytes_buf(&rm->run, sizeof rm->run);
    rm->run |= 1;
    LIST_INIT(&rm->branches);
    (void)rm_gate_note_server(options->gate, (struct server_id){.run = rm->run});
    uv_timer_init(options->loop, &rm->tick);
    rm->tick.data = rm;
    uv_timer_start(&rm->tick, service_tick, SERVICE_TICK_MS, SERVICE_TICK_MS);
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
    service_seen_release(&rm->at_start);
    mistakes_release(&rm->mistakes);
    free(rm);
}

/* Whether the program is already preparing, committing or rolling back this branch. */
static bool service_branch_is_ending(const struct service_branch *b)
{
    const struct service_operation *op = service_find(b->rm->service, b->branch);

    return b->prepared ||
           (op != NULL && !op->is_held &&
            (op->action == SERVICE_PREPARE || op->action == SERVICE_COMMIT || op->action == SERVICE_ROLLBACK));
}

/* On closing, calls the program's rollback for each unprepared branch, because nobody can ask for that later.
 * Branches that the program lists as prepared stay, since the coordinators may have logged COMMIT for them. */
static void service_roll_back_all(struct service_rm *rm)
{
    const struct tx_participant_callbacks *cb = &rm->service->callbacks;
    struct service_operation *list = service_operation_new(rm, SERVICE_LIST, GID_PREFIX, NULL);
    struct service_branch *b;

    if (list != NULL && service_call(rm->service, list) == TX_OK) {
        LIST_FOREACH(b, &rm->branches, link)
        {
            if (!service_branch_is_ending(b) && !service_lists(list, b->branch))
                (void)cb->rollback(cb->arg, b->branch);
        }
    }
    if (list != NULL)
        service_operation_free(list);
}

/* Answers an unfinished operation with an unknown result, because the participant is closing. */
static void operation_end(const struct service_operation *op)
{
    static const char text[] = "the participant is being closed";
    const struct wire_rows rows = {.code = TX_EUNREACHABLE, .text = text, .cause = WIRE_CAUSE_UNAVAILABLE};
    const struct rm_list list = {.n = -1};

    if (op->answer_cb != NULL)
        op->answer_cb(op->arg, &(struct rm_answer){.outcome = RM_UNKNOWN, .text = text, .cause = rows.cause});
    if (op->rows_cb != NULL)
        op->rows_cb(op->arg, &rows, true);
    if (op->list_cb != NULL)
        op->list_cb(op->arg, &list);
    if (op->json_cb != NULL)
        op->json_cb(op->arg, NULL, text);
}

static void operations_end(struct service_operations *operations)
{
    struct service_operation *op;

    while ((op = TAILQ_FIRST(operations)) != NULL) {
        TAILQ_REMOVE(operations, op, link);
        operation_end(op);
        service_operation_free(op);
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
    operations_end(&rm->service->running);
    operations_end(&rm->service->waiting);
    rm->service->rm = NULL;
    while ((b = LIST_FIRST(&rm->branches)) != NULL) {
        LIST_REMOVE(b, link);
        b->rm = NULL;
    }
    uv_close((uv_handle_t *)&rm->tick, rm_closed);
}

/* Running branches */

/* Lets a branch begin shortly before the leader's verdict, because a join cannot wait. Its vote waits instead.
 */
static const char *service_gate_refusal(struct service_rm *rm)
{
    if (rm_gate_is_open(rm->options.gate))
        return NULL;
    if (rm->gated_ms == 0)
        rm->gated_ms = uv_now(rm->options.loop);
    return rm_gate_refusal(rm->options.gate, uv_now(rm->options.loop) - rm->gated_ms);
}

static int rm_admit(struct rm *handle, const char *gid, struct tx_error *e)
{
    struct service_rm *rm = (struct service_rm *)handle;
    const char *refusal;

    if (!rm->seen.complete)
        return err_set(e, TX_EUNREACHABLE, "the service has not reported yet what it has prepared");
    if (service_seen_has(&rm->seen, gid))
        return err_set(e, TX_EREFUSED, "the request is a duplicate: its branch is already prepared");
    if (rm->n_refused >= SERVICE_REFUSED_LIMIT)
        return err_set(e, TX_EBUSY, "%u branches wait for the service's rollback; see txadmin doctor",
                       rm->n_refused);
    refusal = service_gate_refusal(rm);
    return refusal == NULL ? TX_OK : err_set(e, TX_EUNREACHABLE, "%s", refusal);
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

static void exec_done(struct service_operation *op)
{
    /* The positive codes are votes, which make no sense for a statement. */
    int code = op->answer > TX_OK ? TX_ESTATEMENT : op->answer;
    struct wire_rows rows = {
        .code = code, .text = op->answer == TX_OK ? NULL : service_text(op), .cause = operation_cause(op)};
    struct buf cells;

    buf_init(&cells);
    if (op->answer == TX_OK && *op->text != '\0') {
        buf_put_str(&cells, "result");
        buf_put_str(&cells, op->text);
        rows.n_columns = 1;
        rows.n_rows = 1;
        rows.cells = cells.data;
        rows.cells_len = cells.len;
    }
    op->rows_cb(op->arg, &rows, false);
    buf_release(&cells);
}

static bool exec_copy(struct service_operation *op, const struct rm_statement *s)
{
    op->statement = strdup(s->text);
    op->values = calloc((size_t)s->n_values + 1, sizeof *op->values);
    if (op->statement == NULL || op->values == NULL)
        return false;
    for (int i = 0; i < s->n_values; i++) {
        op->n_values = i + 1;
        op->values[i] = s->values[i] == NULL ? NULL : strdup(s->values[i]);
        if (s->values[i] != NULL && op->values[i] == NULL)
            return false;
    }
    return true;
}

static int service_branch_exec(struct rm_branch *handle, const struct rm_statement *s, rm_rows_cb done,
                               void *arg, struct tx_error *e)
{
    struct service_branch *b = (struct service_branch *)handle;
    struct service_operation *op;

    if (b->rm->service->callbacks.exec == NULL)
        return err_set(e, TX_EREFUSED, "this service takes no statements; call it with an exported context");
    op = service_operation_new(b->rm, SERVICE_EXEC, b->branch, arg);
    if (op == NULL || !exec_copy(op, s)) {
        if (op != NULL)
            service_operation_free(op);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    op->rows_cb = done;
    op->done = exec_done;
    service_operation_put(op);
    return TX_OK;
}

/* Repeats the rollback until the program has done it, or says that the branch is committed. */
static void abandoned(struct service_operation *op)
{
    bool is_gone = op->answer == TX_OK || op->answer == TX_ENOTFOUND;

    mistakes_note_failure(op, MISTAKE_ROLLBACK, !is_gone && op->answer != TX_EHEURISTIC);
    if (is_gone)
        operation_report(op, RM_DONE, NULL, NULL);
    else if (op->answer == TX_EHEURISTIC)
        operation_report(op, RM_HEURISTIC_COMMIT,
                         "the service says that it is committed: a request was duplicated, or somebody "
                         "committed it by hand",
                         NULL);
    else
        operation_retry(op);
}

/* Rolls back an abandoned branch, unless the program lists a prepared branch of the same name. In that case the
 * branch came from a duplicate request, and a rollback by name would undo the prepared branch. */
static void abandon_listed(struct service_operation *op)
{
    if (op->answer != TX_OK)
        operation_retry(op);
    else if (service_lists(op, op->branch))
        operation_report(op, RM_UNKNOWN, "the branch is prepared; this request is a duplicate", NULL);
    else
        operation_ask(op->rm, SERVICE_ROLLBACK, op->branch, op->answer_cb, op->arg, abandoned);
}

static void service_branch_abandon(struct rm_branch *handle, rm_answer_cb done, void *arg)
{
    struct service_branch *b = (struct service_branch *)handle;

    operation_ask(b->rm, SERVICE_LIST, b->branch, done, arg, abandon_listed);
}

static void refused_branch_ended(void *arg, const struct rm_answer *answer)
{
    struct service_branch *b = arg;

    (void)answer;
    b->rm->n_refused--;
    service_branch_end(arg);
}

/* Reports a no vote at once, and abandons the branch, which may still hold locks. If the program lists it as
 * prepared, an earlier yes may count. A scan then gets the leader's decision. */
static void prepare_refused(const struct service_operation *op)
{
    struct rm_branch *b = service_branch_begin((struct rm *)op->rm, op->branch, NULL, NULL);

    if (b == NULL)
        memory_exhausted("a branch to roll back");
    op->rm->n_refused++;
    service_branch_abandon(b, refused_branch_ended, b);
    operation_report(op, RM_REFUSED, service_text(op), NULL);
}

static void first_vote_listed(struct service_operation *op)
{
    (void)op; /* service_done() has compared the list with the votes */
}

static void prepare_done(struct service_operation *op)
{
    bool *has_voted = op->answer == TX_OK ? &op->rm->has_voted_yes : &op->rm->has_voted_read_only;

    if (op->answer != TX_OK && op->answer != TX_PARTICIPANT_READ_ONLY) {
        prepare_refused(op);
        return;
    }
    /* List right after the first vote of each kind, because a scan rarely falls between a vote and its commit.
     */
    if (!*has_voted)
        service_queue(op->rm, SERVICE_LIST, GID_PREFIX, NULL, first_vote_listed);
    *has_voted = true;
    operation_report(op, op->answer == TX_OK ? RM_DONE : RM_READ_ONLY, NULL, NULL);
}

static void service_branch_prepare(struct rm_branch *b, const char *gid, rm_answer_cb done, void *arg)
{
    operation_ask(((struct service_branch *)b)->rm, SERVICE_PREPARE, gid, done, arg, prepare_done);
}

static void evidence_done(struct service_operation *op)
{
    char evidence[EVIDENCE_LIMIT + 1];

    snprintf(evidence, sizeof evidence, SERVICE_EVIDENCE_PREFIX "%s", op->branch);
    operation_report(op, RM_DONE, NULL, evidence);
}

static void service_branch_get_evidence(struct rm_branch *handle, rm_answer_cb done, void *arg)
{
    struct service_branch *b = (struct service_branch *)handle;

    operation_ask(b->rm, SERVICE_NOTHING, b->branch, done, arg, evidence_done);
}

/* Reports the result of committing a branch that is prepared, or may be. */
static void commit_done(struct service_operation *op)
{
    if (op->answer == TX_OK)
        service_lineage_note_commit(op->rm, op->branch);
    if (op->answer == TX_OK)
        operation_report(op, RM_DONE, NULL, NULL);
    else if (op->answer == TX_ENOTFOUND)
        operation_report(op, RM_HAZARD, "the service knows nothing of this branch", NULL);
    else if (op->answer == TX_EHEURISTIC)
        operation_report(op, RM_HEURISTIC_ROLLBACK,
                         *op->text != '\0' ? op->text : "the service has rolled it back by itself", NULL);
    else
        operation_report(op, RM_FAILED, service_text(op), NULL);
}

/* Repeats the commit until the program has done it. The coordinator doesn't know of this branch, so otherwise
 * it would stay prepared for a long time. */
static void one_phase_committed(struct service_operation *op)
{
    if (op->answer == TX_OK)
        operation_report(op, RM_DONE, NULL, NULL);
    else if (op->answer == TX_ENOTFOUND || op->answer == TX_EHEURISTIC)
        operation_report(op, RM_UNKNOWN, service_text(op), NULL);
    else
        operation_retry(op);
}

/* Continues a one-phase commit after the prepare callback; a service must prepare even then. If the program
 * dies before the commit, a scan discovers the branch, and it is rolled back because no decision was logged. */
static void one_phase_prepared(struct service_operation *op)
{
    struct service_branch *b = find_branch(op->rm, op->branch);

    if (op->answer == TX_OK) {
        if (b != NULL)
            b->prepared = true;
        operation_ask(op->rm, SERVICE_COMMIT, op->branch, op->answer_cb, op->arg, one_phase_committed);
    } else if (op->answer == TX_PARTICIPANT_READ_ONLY) {
        operation_report(op, RM_DONE, NULL, NULL);
    } else {
        prepare_refused(op);
    }
}

/* Only a client that does not know the resource's kind asks for this. */
static void service_branch_one_phase(struct rm_branch *handle, rm_answer_cb done, void *arg)
{
    struct service_branch *b = (struct service_branch *)handle;

    operation_ask(b->rm, SERVICE_PREPARE, b->branch, done, arg, one_phase_prepared);
}

/* Operations on prepared branches */

static void found_prepared(struct service_operation *op)
{
    if (op->answer != TX_OK)
        operation_report(op, RM_UNKNOWN, service_text(op), NULL);
    else
        operation_report(op, service_lists(op, op->branch) ? RM_DONE : RM_NOT_FOUND, NULL, NULL);
}

static void found_staged(struct service_operation *op)
{
    if (op->answer == TX_OK && !service_lists(op, op->branch))
        operation_report(op, RM_FAILED, "not prepared, and a service cannot rule out that it will be", NULL);
    else
        found_prepared(op);
}

static void service_rm_find_prepared(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done,
                                     void *arg)
{
    operation_ask((struct service_rm *)rm, SERVICE_LIST, request->gid, done, arg,
                  request->backend == NULL ? found_prepared : found_staged);
}

static void rm_commit(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    operation_ask((struct service_rm *)rm, SERVICE_COMMIT, what->gid, done, arg, commit_done);
}

static void rolled_back(struct service_operation *op)
{
    if (op->answer == TX_OK)
        operation_report(op, RM_DONE, NULL, NULL);
    else if (op->answer == TX_EHEURISTIC)
        operation_report(op, RM_HEURISTIC_COMMIT, "the service has committed it by itself", NULL);
    else
        operation_report(op, RM_FAILED, service_text(op), NULL);
}

static void rm_rollback(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    operation_ask((struct service_rm *)rm, SERVICE_ROLLBACK, what->gid, done, arg, rolled_back);
}

/* Derives a one-phase outcome from the commit callback's answer. Programs remember the branches that they have
 * committed (libtx_participant.h), so an unknown branch in which nobody works was rolled back. */
static void service_status_done(struct service_operation *op)
{
    if (op->answer == TX_OK)
        operation_report(op, RM_DONE, NULL, NULL);
    else if (op->answer == TX_ENOTFOUND || op->answer == TX_EHEURISTIC)
        operation_report(op, RM_REFUSED, "the service has rolled the branch back", NULL);
    else
        operation_report(op, RM_UNKNOWN, service_text(op), NULL);
}

static void status_listed(struct service_operation *op)
{
    if (op->answer != TX_OK || service_lists(op, op->branch) || find_branch(op->rm, op->branch) != NULL)
        operation_report(op, RM_UNKNOWN, "not over yet", NULL);
    else
        operation_ask(op->rm, SERVICE_COMMIT, op->branch, op->answer_cb, op->arg, service_status_done);
}

static void status_without_evidence(struct service_operation *op)
{
    operation_report(op, RM_HAZARD, "the proof names no branch of this service", NULL);
}

static void rm_status(struct rm *handle, const char *evidence, rm_answer_cb done, void *arg)
{
    struct service_rm *rm = (struct service_rm *)handle;
    size_t n = strlen(SERVICE_EVIDENCE_PREFIX);
    struct txid id;
    unsigned number;

    if (strncmp(evidence, SERVICE_EVIDENCE_PREFIX, n) == 0 && gid_parse(evidence + n, &id, &number))
        operation_ask(rm, SERVICE_LIST, evidence + n, done, arg, status_listed);
    else
        operation_ask(rm, SERVICE_NOTHING, "", done, arg, status_without_evidence);
}

/* Listing prepared branches */

static int compare_found(const void *a, const void *b)
{
    return strcmp(((const struct rm_found *)a)->gid, ((const struct rm_found *)b)->gid);
}

static void service_listed(struct service_operation *op)
{
    struct rm_list list = {.n = -1};
    struct service_rm *rm = op->rm;
    size_t from = 0;

    if (op->answer == TX_OK &&
        !service_seen_take(&rm->seen, op->branch, op->found, op->n_found, uv_now(rm->options.loop)))
        op->answer = TX_ENOMEM;
    if (op->answer == TX_OK) {
        if (op->n_found > 0)
            qsort(op->found, op->n_found, sizeof *op->found, compare_found);
        while (from < op->n_found && strcmp(op->found[from].gid, op->after) <= 0)
            from++;
        list.found = op->found + from;
        list.total = (uint32_t)(op->n_found - from);
        list.n = (int)(list.total < op->limit ? list.total : op->limit);
    }
    for (size_t i = from; i < op->n_found && op->answer == TX_OK; i++) {
        list.in_doubt += op->found[i].age_ms >= RM_YOUNG_MS;
        list.oldest_ms = op->found[i].age_ms > list.oldest_ms ? op->found[i].age_ms : list.oldest_ms;
    }
    op->list_cb(op->arg, &list);
}

static void service_rm_list(struct rm *rm, const char *prefix, const char *after, unsigned limit,
                            rm_list_cb done, void *arg)
{
    struct service_operation *op =
        service_queue((struct service_rm *)rm, SERVICE_LIST, prefix, arg, service_listed);

    op->list_cb = done;
    op->limit = limit;
    snprintf(op->after, sizeof op->after, "%s", after);
}

const struct rm_ops service_ops = {
    .kind = "service",
    .by_hand = "the service's own manual",
    .open = rm_open,
    .close = rm_close,
    .resume = service_resume,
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
    .lineage = service_check_lineage,
    .check_setup = service_rm_check_setup,
};
