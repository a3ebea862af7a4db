/* pending: keeps the proposals and questions whose callbacks have not run yet. */
#include "coordinator/leader/core/pending.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/tasks.h"

enum {
    INSPECTION_MS = 3000, /* how long an agent may take to answer a question */
};

/* An operator's change that waits for the log. */
struct pending_proposal {
    uint64_t proposal_id;
    bool changes_keys;
    bool resolve; /* `done` gets the verdict that the ledger has for `key`; `verdict` is unused */
    struct leader_txn_key key;
    enum verdict verdict;
    leader_done_cb done;
    void *arg;
    struct pending_proposal *prev, *next;
};

struct pending_inspection {
    uint64_t number, since_ms, generation;
    /* An empty `agent` selects the resource's first agent. */
    char resource[NAME_LIMIT + 1], agent[NAME_LIMIT + 1];
    unsigned timeout_ms;
    bool is_bulk, is_scan;
    char *question;
    leader_answer_cb answer;
    void *arg;
    struct task task;
    UT_hash_handle hh;
};

struct pending {
    struct pending_proposal *proposals;
    struct pending_inspection *inspections; /* by number */
    size_t n_bulk;                          /* inspections with is_bulk */
    uint64_t last_number;                   /* of the newest inspection */
};

bool pending_is_full(const struct leader *ld)
{
    const struct pending_proposal *a;
    size_t n_proposals;

    DL_COUNT(ld->pending->proposals, a, n_proposals);
    return n_proposals + HASH_COUNT(ld->pending->inspections) - ld->pending->n_bulk >= PENDING_LIMIT;
}

bool pending_is_bulk_full(const struct leader *ld)
{
    return ld->pending->n_bulk >= BULK_LIMIT;
}

/* Proposals */

static struct pending_proposal *proposal_add(struct leader *ld, uint64_t proposal_id, leader_done_cb done,
                                             void *arg)
{
    struct pending_proposal *a = leader_alloc(1, sizeof *a);

    a->proposal_id = proposal_id;
    a->done = done;
    a->arg = arg;
    DL_APPEND(ld->pending->proposals, a);
    return a;
}

void pending_add_proposal(struct leader *ld, uint64_t proposal_id, leader_done_cb done, void *arg)
{
    (void)proposal_add(ld, proposal_id, done, arg);
}

void pending_add_verdict(struct leader *ld, uint64_t proposal_id, enum verdict verdict, leader_done_cb done,
                         void *arg)
{
    proposal_add(ld, proposal_id, done, arg)->verdict = verdict;
}

void pending_add_decision(struct leader *ld, const struct leader_txn *t, leader_done_cb done, void *arg)
{
    struct pending_proposal *a = proposal_add(ld, t->proposal_id, done, arg);

    a->resolve = true;
    a->key = (struct leader_txn_key){t->id.session, t->id.sequence};
}

void pending_add_key_change(struct leader *ld, uint64_t proposal_id, leader_done_cb done, void *arg)
{
    proposal_add(ld, proposal_id, done, arg)->changes_keys = true;
}

bool pending_has_key_change(const struct leader *ld)
{
    for (const struct pending_proposal *a = ld->pending->proposals; a != NULL; a = a->next) {
        if (a->changes_keys)
            return true;
    }
    return false;
}

/* Returns the verdict for the proposal's callback. If a proposed decision left no record in the ledger, its
 * session had ended, so abort is presumed. */
static enum verdict pending_verdict(const struct leader *ld, const struct pending_proposal *a)
{
    const struct decision *decision = ledger_decision(ld->ledger, a->key.session, a->key.sequence);

    if (!a->resolve)
        return a->verdict;
    return decision != NULL ? decision->verdict : VERDICT_ABORT;
}

static void pending_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    struct pending_proposal *a, *next, *ended = NULL;

    DL_FOREACH_SAFE(ld->pending->proposals, a, next)
    {
        if (a->proposal_id == proposal_id) {
            DL_DELETE(ld->pending->proposals, a);
            DL_APPEND(ended, a);
        }
    }
    DL_FOREACH_SAFE(ended, a, next)
    {
        a->done(a->arg, committed ? TX_OK : TX_EUNKNOWN, committed ? pending_verdict(ld, a) : VERDICT_NONE);
        free(a);
    }
}

/* Questions to agents */

/* Returns a nonce that keeps an answer about an earlier server from counting for the present one. The
 * question's number is not enough: every node counts from 1, and an agent resends its answers to a new
 * leader. */
static uint64_t inspection_nonce(const struct pending_inspection *i)
{
    return i->generation != 0 ? i->generation ^ (i->since_ms << 24) : 0;
}

static struct wire_task inspection_item(const struct leader *ld, const struct task *task)
{
    const struct pending_inspection *i =
        (const struct pending_inspection *)((const char *)task - offsetof(struct pending_inspection, task));

    return (struct wire_task){.kind = TASK_INSPECT,
                              .id = {.group = ld->group, .sequence = i->number, .nonce = inspection_nonce(i)},
                              .resource = i->resource,
                              .text = i->question,
                              .generation = i->generation};
}

static void queue_inspection(struct leader *ld, struct pending_inspection *i)
{
    i->task.for_whom = i->agent[0] != '\0' ? FOR_NAMED : FOR_FIRST;
    i->task.who = i->agent;
    i->task.resource = i->resource;
    i->task.item = inspection_item;
    tasks_add(ld, &i->task);
}

void pending_add_inspection(struct leader *ld, const struct leader_inspection *q, leader_answer_cb answer,
                            void *arg)
{
    struct pending_inspection *i = leader_alloc(1, sizeof *i);

    i->number = ++ld->pending->last_number;
    i->since_ms = ld->now;
    i->generation = q->generation;
    i->timeout_ms = q->timeout_ms != 0 ? q->timeout_ms : INSPECTION_MS;
    snprintf(i->resource, sizeof i->resource, "%s", q->question.resource);
    snprintf(i->agent, sizeof i->agent, "%s", q->agent != NULL ? q->agent : "");
    i->question = question_write(&q->question);
    i->answer = answer;
    i->arg = arg;
    i->is_bulk = q->is_bulk;
    i->is_scan = q->question.kind == QUESTION_SCAN;
    ld->pending->n_bulk += i->is_bulk;
    HASH_ADD(hh, ld->pending->inspections, number, sizeof i->number, i);
    queue_inspection(ld, i);
}

bool pending_has_scan(const struct leader *ld, const char *resource)
{
    for (const struct pending_inspection *i = ld->pending->inspections; i != NULL; i = i->hh.next) {
        if (i->is_scan && strcmp(i->resource, resource) == 0)
            return true;
    }
    return false;
}

static void inspection_end(struct leader *ld, struct pending_inspection *i, bool notify, const char *json)
{
    tasks_cancel(&i->task);
    HASH_DEL(ld->pending->inspections, i);
    ld->pending->n_bulk -= i->is_bulk;
    if (notify)
        i->answer(i->arg, json);
    free(i->question);
    free(i);
}

static bool was_asked(const struct pending_inspection *i, const struct known_agent *a,
                      const struct wire_report *r)
{
    return strcmp(i->resource, r->resource) == 0 && (i->agent[0] == '\0' || strcmp(i->agent, a->name) == 0) &&
           resources_find_at_agent(a, i->resource) != NULL;
}

void pending_answered(struct leader *ld, const struct known_agent *a, const struct wire_report *r)
{
    struct pending_inspection *i;

    HASH_FIND(hh, ld->pending->inspections, &r->id.sequence, sizeof r->id.sequence, i);
    if (i != NULL && (i->generation == 0 || r->id.nonce == inspection_nonce(i)) && was_asked(i, a, r))
        inspection_end(ld, i, true, r->text);
}

/* Repeats unanswered questions, and gives up on those that have timed out. */
static void pending_tick(struct leader *ld)
{
    struct pending_inspection *i, *next;

    HASH_ITER(hh, ld->pending->inspections, i, next)
    {
        if (ld->now - i->since_ms >= i->timeout_ms)
            inspection_end(ld, i, true, NULL);
        else if (tasks_due(ld, &i->task))
            queue_inspection(ld, i);
    }
}

/* Drops all pending proposals and inspections. Calls their callbacks if `notify` is set. */
static void pending_clear(struct leader *ld, bool notify)
{
    struct pending_proposal *proposals = ld->pending->proposals, *a, *next;

    ld->pending->proposals = NULL;
    DL_FOREACH_SAFE(proposals, a, next)
    {
        if (notify)
            a->done(a->arg, TX_EUNKNOWN, VERDICT_NONE);
        free(a);
    }
    while (ld->pending->inspections != NULL)
        inspection_end(ld, ld->pending->inspections, notify, NULL);
}

const struct leader_part pending_part = {
    PART_STATE(pending),
    .tick = pending_tick,
    .proposed = pending_proposed,
    .clear = pending_clear,
};
