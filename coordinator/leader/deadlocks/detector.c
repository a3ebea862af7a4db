/* detector: see detector.h. */
#include "coordinator/leader/deadlocks/detector.h"

#include <stdio.h>
#include <string.h>

#include "coordinator/leader/agents/asks.h"
#include "coordinator/leader/deadlocks/victims.h"
#include "libtx/shared/util/json.h"

enum { LOOK_ANSWER_MS = 5000 /* then the look goes on without this agent */ };

static void detector_evaluate(struct leader *d)
{
    lock_look_join(d, d->look, d->last_look);
    victims_choose(d, d->look);
    lock_look_free(d->last_look);
    d->last_look = d->look;
    d->look = NULL;
}

static void detector_answered(void *arg, const char *json)
{
    struct lock_question *q = arg;
    struct leader *d = q->leader;

    q->answer = json != NULL ? json_parse(json) : NULL;
    if (json != NULL)
        d->look->slowest_ms = d->now - d->look->begun_ms;
    if (--d->look->n_unanswered == 0 && d->leading)
        detector_evaluate(d);
}

static void detector_ask_agent(struct leader *d, const struct seat *seat)
{
    struct lock_question *q = &d->look->questions[d->look->n_questions++];
    char text[NAME_LIMIT + 32];
    const struct leader_inquiry inquiry = {
        .resource = q->resource, .question = text, .agent = seat->agent->name, .timeout_ms = LOOK_ANSWER_MS};

    q->leader = d;
    memcpy(q->resource, seat->served->name, sizeof q->resource);
    snprintf(text, sizeof text, "{\"waits\":\"%s\"}", q->resource);
    d->look->n_unanswered++;
    asks_inquire(d, &inquiry, detector_answered, q);
}

/* Asks every agent of the resource, because each knows only its own remote branches. */
static void detector_ask_resource(struct leader *d, const char *resource)
{
    struct served_resource *s;

    HASH_FIND_STR(d->served, resource, s);
    if (s == NULL || s->waits_asked_ms == d->now)
        return;
    s->waits_asked_ms = d->now;
    for (const struct seat *seat = s->seats; seat != NULL; seat = seat->mate_next) {
        bool can_answer = seat->up && seat->fit && strcmp(seat->kind, KIND_SERVICE) != 0 &&
                          d->now - seat->agent->heard_ms <= PULL_OPEN_MS;

        if (can_answer && d->look->n_questions < LOOK_QUESTIONS && !asks_full(d))
            detector_ask_agent(d, seat);
    }
}

static void detector_look(struct leader *d)
{
    d->look = leader_alloc(1, sizeof *d->look);
    d->look->begun_ms = d->now;
    for (const struct open_txn *t = d->open; t != NULL; t = t->hh.next) {
        for (size_t i = 0; t->n_branches > 1 && i < t->n_branches; i++)
            detector_ask_resource(d, t->branches[i].resource);
    }
    if (d->look->n_questions == 0)
        detector_evaluate(d);
}

/* A database with long queues is slow to list them. It spends at most a third of its time on that. */
static bool detector_pauses(const struct leader *d, const struct lock_look *last)
{
    uint64_t paused_ms = d->now - last->ended_ms;

    return paused_ms < open_txns_pace_ms(d) || paused_ms < 2 * last->slowest_ms;
}

void detector_tick(struct leader *d)
{
    if (d->look != NULL || (d->last_look != NULL && detector_pauses(d, d->last_look)))
        return;
    if (d->open != NULL) {
        detector_look(d);
    } else {
        lock_look_free(d->last_look);
        d->last_look = NULL;
    }
}

void detector_clear(struct leader *d)
{
    lock_look_free(d->look);
    lock_look_free(d->last_look);
    d->look = d->last_look = NULL;
    victims_keep(d, 0);
    buf_release(&d->victims);
}
