/* service: queues operations, and runs each as a call of one of the program's callbacks. */
#include "participant/service/service.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/service/service_internal.h"

struct service_operation *service_operation_new(struct service_rm *rm, enum service_action action,
                                                const char *branch, void *arg)
{
    struct service_operation *op = calloc(1, sizeof *op);

    if (op == NULL)
        return NULL;
    op->action = action;
    op->rm = rm;
    op->arg = arg;
    snprintf(op->branch, sizeof op->branch, "%s", branch);
    return op;
}

void service_operation_put(struct service_operation *op)
{
    struct service *s = op->rm->service;

    TAILQ_INSERT_TAIL(&s->waiting, op, link);
    s->wake(s->wake_arg);
}

struct service_operation *service_queue(struct service_rm *rm, enum service_action action, const char *branch,
                                        void *arg, void (*done)(struct service_operation *op))
{
    struct service_operation *op = service_operation_new(rm, action, branch, arg);

    if (op == NULL)
        memory_exhausted("a job for the service");
    op->done = done;
    service_operation_put(op);
    return op;
}

const char *service_text(const struct service_operation *op)
{
    return *op->text != '\0' ? op->text : tx_strerror(op->answer);
}

bool service_lists(const struct service_operation *op, const char *branch)
{
    for (size_t i = 0; i < op->n_found; i++) {
        if (strcmp(op->found[i].gid, branch) == 0)
            return true;
    }
    return false;
}

bool service_is_whole_list(const struct service_operation *op)
{
    return op->action == SERVICE_LIST && strlen(op->branch) <= GID_GROUP_PREFIX_LEN;
}

void service_operation_free(struct service_operation *op)
{
    for (int i = 0; i < op->n_values; i++)
        free(op->values[i]);
    free(op->values);
    free(op->statement);
    for (size_t i = 0; i < op->n_found; i++)
        free((char *)(uintptr_t)op->found[i].gid);
    free(op->found);
    free(op);
}

void service_init(struct service *s)
{
    memset(s, 0, sizeof *s);
    TAILQ_INIT(&s->waiting);
    TAILQ_INIT(&s->running);
}

struct service_operation *service_find(const struct service *s, const char *branch)
{
    struct service_operation *op;

    TAILQ_FOREACH(op, &s->running, link)
    {
        if (strcmp(op->branch, branch) == 0)
            return op;
    }
    return NULL;
}

static bool service_may_run(const struct service *s, const struct service_operation *op, uint64_t now_ms)
{
    return op->not_before_ms <= now_ms && service_find(s, op->branch) == NULL;
}

static bool service_is_next_of_branch(const struct service *s, const struct service_operation *op)
{
    const struct service_operation *first = TAILQ_FIRST(&s->waiting);

    while (strcmp(first->branch, op->branch) != 0)
        first = TAILQ_NEXT(first, link);
    return first == op;
}

/* Returns the oldest vote or commit that may run, or NULL. */
static struct service_operation *service_find_urgent(const struct service *s, uint64_t now_ms)
{
    struct service_operation *op;

    TAILQ_FOREACH(op, &s->waiting, link)
    {
        if ((op->action == SERVICE_PREPARE || op->action == SERVICE_COMMIT) && service_may_run(s, op, now_ms) &&
            service_is_next_of_branch(s, op))
            break;
    }
    return op;
}

/* Lets votes and commits skip the queue, because their transactions hold locks and have a deadline.
 * They get only every second turn, so that the queue moves on too. A whole list at its head stays there,
 * because it may have to see a vote before the commit. */
static struct service_operation *service_choose(struct service *s, uint64_t now_ms)
{
    struct service_operation *oldest = TAILQ_FIRST(&s->waiting), *urgent = NULL;

    while (oldest != NULL && !service_may_run(s, oldest, now_ms))
        oldest = TAILQ_NEXT(oldest, link);
    if (oldest != NULL && !service_is_whole_list(oldest) && !s->has_skipped_queue)
        urgent = service_find_urgent(s, now_ms);
    s->has_skipped_queue = urgent != NULL && urgent != oldest;
    return urgent != NULL ? urgent : oldest;
}

struct service_operation *service_take(struct service *s, uint64_t now_ms)
{
    struct service_operation *op;

    while ((op = service_choose(s, now_ms)) != NULL) {
        TAILQ_REMOVE(&s->waiting, op, link);
        TAILQ_INSERT_TAIL(&s->running, op, link);
        op->taken_ms = now_ms;
        op->is_held = (op->action == SERVICE_EXEC || op->action == SERVICE_PREPARE) &&
                      !rm_gate_is_open(op->rm->options.gate);
        if (!op->is_held) {
            mistakes_note_call(op);
            return op;
        }
    }
    return NULL;
}

/* Goes backwards, so that the operations return to the head of the queue in their old order. */
void service_check_gate(struct service_rm *rm)
{
    struct service *s = rm->service;
    struct service_operation *op, *previous;

    for (op = TAILQ_LAST(&s->running, service_operations); op != NULL; op = previous) {
        const char *refusal = rm_gate_refusal(rm->options.gate, uv_now(rm->options.loop) - op->taken_ms);

        previous = TAILQ_PREV(op, service_operations, link);
        if (op->is_held && rm_gate_is_open(rm->options.gate)) {
            TAILQ_REMOVE(&s->running, op, link);
            TAILQ_INSERT_HEAD(&s->waiting, op, link);
        } else if (op->is_held && refusal != NULL) {
            op->answer = TX_EUNREACHABLE;
            snprintf(op->text, sizeof op->text, "%s", refusal);
            service_done(s, op);
        }
    }
}

uint64_t service_due_ms(const struct service *s)
{
    const struct service_operation *op;
    uint64_t due = UINT64_MAX;

    TAILQ_FOREACH(op, &s->waiting, link)
    {
        if (op->not_before_ms < due && service_find(s, op->branch) == NULL)
            due = op->not_before_ms;
    }
    return due;
}

/* The program cannot answer SERVICE_LIST and SERVICE_NOTHING operations later, so an answer to one of them is a
 * mistake and is ignored. */
void service_answer(struct service *s, const char *branch, int answer, const char *text)
{
    struct service_operation *op = service_find(s, branch);

    if (op == NULL || op->answered || op->is_held || op->action == SERVICE_LIST ||
        op->action == SERVICE_NOTHING)
        return;
    /* Take 1 with a reason for a store's error code, because only a failure has a reason. */
    if (op->action == SERVICE_PREPARE && answer == TX_PARTICIPANT_READ_ONLY && text != NULL && *text != '\0')
        answer = TX_EIO;
    op->answer = answer;
    op->answered = true;
    op->later = true;
    snprintf(op->later_text, sizeof op->later_text, "%s", text != NULL ? text : "");
}

const char *service_callback_name(const struct service_operation *op)
{
    static const char *const names[] = {
        [SERVICE_NOTHING] = "callback", [SERVICE_EXEC] = "exec",         [SERVICE_PREPARE] = "prepare",
        [SERVICE_COMMIT] = "commit",    [SERVICE_ROLLBACK] = "rollback", [SERVICE_LIST] = "list_in_doubt"};

    return names[op->action];
}

/* Names the callback and its result. Use this if tx_strerror() would mislead. */
static void service_explain(struct service_operation *op, int answer)
{
    snprintf(op->text, sizeof op->text,
             "the participant's %s returned %d; to report an error, return tx_participant_fail() with a "
             "negative TX_E code and a reason",
             service_callback_name(op), answer);
}

/* -1 is TX_EINVAL, but a C program usually means any failure by it. */
static bool is_vague_failure(const struct service_operation *op)
{
    if (op->answer == TX_OK || (op->action == SERVICE_PREPARE && op->answer == TX_PARTICIPANT_READ_ONLY))
        return false;
    return op->answer >= -1 || strcmp(tx_strerror(op->answer), tx_strerror(INT_MIN)) == 0;
}

void service_done(struct service *s, struct service_operation *op)
{
    TAILQ_REMOVE(&s->running, op, link);
    if (op->later)
        memcpy(op->text, op->later_text, sizeof op->text);
    op->text[sizeof op->text - 1] = '\0'; /* the program may have left out the final zero */
    if (*op->text == '\0' && is_vague_failure(op))
        service_explain(op, op->answer);
    else if (*op->text == '\0' && op->answer < TX_OK && op->answer != TX_EROLLBACK &&
             op->answer != TX_ESTATEMENT)
        snprintf(op->text, sizeof op->text, "%s (the participant's %s returned %d, and gave no reason)",
                 tx_strerror(op->answer), service_callback_name(op), op->answer);
    if (s->rm != NULL) {
        mistakes_note_answer(op);
        op->done(op);
    }
    service_operation_free(op);
}

/* Calls into the program */

static void service_found(void *list, const char *branch, uint64_t age_ms)
{
    struct service_operation *op = list;
    size_t cap = op->found_cap == 0 ? 64 : op->found_cap * 2;
    struct rm_found *grown;
    char *gid;
    struct txid id;
    unsigned number;

    if (op->strange_name[0] == '\0' && service_is_whole_list(op) && !gid_parse(branch, &id, &number))
        snprintf(op->strange_name, sizeof op->strange_name, "\"%.*s\"", GID_SIZE - 3, branch);
    if (strncmp(branch, op->branch, strlen(op->branch)) != 0)
        return;
    if (op->n_found == op->found_cap) {
        grown = realloc(op->found, cap * sizeof *grown);
        if (grown == NULL) {
            op->answer = TX_ENOMEM;
            return;
        }
        op->found = grown;
        op->found_cap = cap;
    }
    gid = strdup(branch);
    if (gid == NULL)
        op->answer = TX_ENOMEM;
    else
        op->found[op->n_found++] = (struct rm_found){.gid = gid, .age_ms = age_ms};
}

static int service_list(const struct tx_participant_callbacks *cb, struct service_operation *op)
{
    int rc;

    op->answer = TX_OK;
    rc = cb->list_in_doubt(cb->arg, service_found, op);
    if (rc == TX_PARTICIPANT_LATER) { /* the program has no way to send a list later */
        service_explain(op, rc);
        return TX_EINVAL;
    }
    return rc != TX_OK ? rc : op->answer;
}

int service_call(struct service *s, struct service_operation *op)
{
    const struct tx_participant_callbacks *cb = &s->callbacks;

    switch (op->action) {
    case SERVICE_EXEC:
        return cb->exec(cb->arg, op->branch, op->statement, op->n_values, (const char *const *)op->values,
                        op->text, sizeof op->text);
    case SERVICE_PREPARE:
        return cb->prepare(cb->arg, op->branch);
    case SERVICE_COMMIT:
        return cb->commit(cb->arg, op->branch);
    case SERVICE_ROLLBACK:
        return cb->rollback(cb->arg, op->branch);
    case SERVICE_LIST:
        return service_list(cb, op);
    default:
        return TX_OK;
    }
}

void service_close(struct service *s)
{
    struct service_operation *op;

    while ((op = TAILQ_FIRST(&s->waiting)) != NULL) {
        TAILQ_REMOVE(&s->waiting, op, link);
        service_operation_free(op);
    }
    while ((op = TAILQ_FIRST(&s->running)) != NULL) {
        TAILQ_REMOVE(&s->running, op, link);
        service_operation_free(op);
    }
}
