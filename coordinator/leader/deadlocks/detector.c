/* detector: see detector.h. */
#include "coordinator/leader/deadlocks/detector.h"

#include <stdio.h>
#include <string.h>

#include "coordinator/leader/agents/pending.h"
#include "coordinator/leader/deadlocks/victims.h"
#include "libtx/shared/util/json.h"

/* How long a round waits for an agent's answer. */
enum { LOOK_ANSWER_MS = 5000 };

static void detector_evaluate(struct leader *ld)
{
    lock_look_join(ld, ld->look, ld->last_look);
    victims_choose(ld, ld->look);
    lock_look_free(ld->last_look);
    ld->last_look = ld->look;
    ld->look = NULL;
}

static void detector_answered(void *arg, const char *json)
{
    struct waits_question *q = arg;
    struct leader *ld = q->leader;

    q->answer = json != NULL ? json_parse(json) : NULL;
    if (json != NULL)
        ld->look->slowest_ms = ld->now - ld->look->begun_ms;
    if (--ld->look->n_unanswered == 0 && ld->leading)
        detector_evaluate(ld);
}

static void detector_ask_agent(struct leader *ld, const struct binding *binding)
{
    struct waits_question *q = &ld->look->questions[ld->look->n_questions++];
    char text[NAME_LIMIT + 32];
    const struct leader_inquiry inquiry = {
        .resource = q->resource, .question = text, .agent = binding->agent->name, .timeout_ms = LOOK_ANSWER_MS};

    q->leader = ld;
    memcpy(q->resource, binding->served->name, sizeof q->resource);
    snprintf(text, sizeof text, "{\"waits\":\"%s\"}", q->resource);
    ld->look->n_unanswered++;
    pending_add_inquiry(ld, &inquiry, detector_answered, q);
}

/* Asks every agent of the resource, because each knows only its own remote branches. */
static void detector_ask_resource(struct leader *ld, const char *resource)
{
    struct served_resource *s;

    HASH_FIND_STR(ld->served, resource, s);
    if (s == NULL || s->waits_asked_ms == ld->now)
        return;
    s->waits_asked_ms = ld->now;
    for (const struct binding *binding = s->bindings; binding != NULL; binding = binding->sibling_next) {
        bool can_answer = binding->up && binding->fit && strcmp(binding->kind, KIND_SERVICE) != 0 &&
                          ld->now - binding->agent->heard_ms <= PULL_OPEN_MS;

        if (can_answer && ld->look->n_questions < LOOK_QUESTIONS && !pending_is_full(ld))
            detector_ask_agent(ld, binding);
    }
}

static void detector_look(struct leader *ld)
{
    ld->look = leader_alloc(1, sizeof *ld->look);
    ld->look->begun_ms = ld->now;
    for (const struct open_txn *t = ld->open; t != NULL; t = t->hh.next) {
        for (size_t i = 0; t->n_branches > 1 && i < t->n_branches; i++)
            detector_ask_resource(ld, t->branches[i].resource);
    }
    if (ld->look->n_questions == 0)
        detector_evaluate(ld);
}

/* A database with long queues is slow to list them. It spends at most a third of its time on that. */
static bool detector_pauses(const struct leader *ld, const struct lock_look *last)
{
    uint64_t paused_ms = ld->now - last->ended_ms;

    return paused_ms < open_txns_pace_ms(ld) || paused_ms < 2 * last->slowest_ms;
}

void detector_tick(struct leader *ld)
{
    if (ld->look != NULL || (ld->last_look != NULL && detector_pauses(ld, ld->last_look)))
        return;
    if (ld->open != NULL) {
        detector_look(ld);
    } else {
        lock_look_free(ld->last_look);
        ld->last_look = NULL;
    }
}

void detector_clear(struct leader *ld)
{
    lock_look_free(ld->look);
    lock_look_free(ld->last_look);
    ld->look = ld->last_look = NULL;
    victims_keep(ld, 0);
    buf_release(&ld->victims);
}
