/* detector: see detector.h. */
#include "coordinator/leader/detector.h"

#include <stdio.h>
#include <string.h>

#include "coordinator/leader/balance.h"
#include "coordinator/leader/bindings.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/victims.h"
#include "libtx/shared/util/json.h"

/* How long a round waits for an agent's answer. */
enum { ROUND_ANSWER_MS = 5000 };

static void detector_evaluate(struct leader *ld)
{
    lock_round_join(ld, ld->deadlocks.current, ld->deadlocks.previous);
    victims_choose(ld, ld->deadlocks.current);
    lock_round_free(ld->deadlocks.previous);
    ld->deadlocks.previous = ld->deadlocks.current;
    ld->deadlocks.current = NULL;
}

static void detector_answered(void *arg, const char *json)
{
    struct waits_question *q = arg;
    struct leader *ld = q->leader;

    q->answer = json != NULL ? json_parse(json) : NULL;
    if (json != NULL)
        ld->deadlocks.current->slowest_ms = ld->now - ld->deadlocks.current->begun_ms;
    if (--ld->deadlocks.current->n_unanswered == 0 && ld->leading)
        detector_evaluate(ld);
}

static void detector_ask_agent(struct leader *ld, const struct binding *binding)
{
    struct waits_question *q = &ld->deadlocks.current->questions[ld->deadlocks.current->n_questions++];
    char text[NAME_LIMIT + 32];
    const struct leader_inquiry inquiry = {.resource = q->resource,
                                           .question = text,
                                           .agent = binding->agent->name,
                                           .timeout_ms = ROUND_ANSWER_MS};

    q->leader = ld;
    memcpy(q->resource, binding->served->name, sizeof q->resource);
    snprintf(text, sizeof text, "{\"waits\":\"%s\"}", q->resource);
    ld->deadlocks.current->n_unanswered++;
    pending_add_inquiry(ld, &inquiry, detector_answered, q);
}

/* Asks every agent of the resource, because each knows only its own remote branches. */
static void detector_ask_resource(struct leader *ld, const char *resource)
{
    struct served_resource *s = bindings_find_resource(ld, resource);

    if (s == NULL || s->waits_asked_ms == ld->now)
        return;
    s->waits_asked_ms = ld->now;
    for (const struct binding *binding = s->bindings; binding != NULL; binding = binding->sibling_next) {
        bool can_answer = balance_is_responsive(ld, binding) && !bindings_is_service(binding);

        if (can_answer && ld->deadlocks.current->n_questions < ROUND_QUESTIONS && !pending_is_full(ld))
            detector_ask_agent(ld, binding);
    }
}

static bool detector_sees_named_wait(const struct leader *ld)
{
    for (const struct open_txn *t = ld->deadlocks.open; t != NULL; t = t->hh.next) {
        if (t->lock_request != 0)
            return true;
    }
    return false;
}

/* Without a wait for a named lock, a cycle that no database sees needs a transaction with several branches. */
static void detector_begin_round(struct leader *ld)
{
    size_t least_branches = detector_sees_named_wait(ld) ? 1 : 2;

    ld->deadlocks.current = leader_alloc(1, sizeof *ld->deadlocks.current);
    ld->deadlocks.current->begun_ms = ld->now;
    for (const struct open_txn *t = ld->deadlocks.open; t != NULL; t = t->hh.next) {
        for (size_t i = 0; t->n_branches >= least_branches && i < t->n_branches; i++)
            detector_ask_resource(ld, t->branches[i].resource);
    }
    if (ld->deadlocks.current->n_questions == 0)
        detector_evaluate(ld);
}

/* Returns whether the next round must wait. Listing long lock queues is slow, so the pause keeps a database
 * from spending more than a third of its time on such lists. */
static bool detector_pauses(const struct leader *ld, const struct lock_round *last)
{
    uint64_t paused_ms = ld->now - last->ended_ms;

    return paused_ms < open_txns_pace_ms(ld) || paused_ms < 2 * last->slowest_ms;
}

void detector_tick(struct leader *ld)
{
    if (ld->deadlocks.current != NULL ||
        (ld->deadlocks.previous != NULL && detector_pauses(ld, ld->deadlocks.previous)))
        return;
    if (ld->deadlocks.open != NULL) {
        detector_begin_round(ld);
    } else {
        lock_round_free(ld->deadlocks.previous);
        ld->deadlocks.previous = NULL;
    }
}

void detector_clear(struct leader *ld)
{
    lock_round_free(ld->deadlocks.current);
    lock_round_free(ld->deadlocks.previous);
    ld->deadlocks.current = ld->deadlocks.previous = NULL;
    victims_keep(ld, 0);
    buf_release(&ld->out.victims);
}
