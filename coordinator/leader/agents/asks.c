/* asks: see asks.h. */
#include "coordinator/leader/agents/asks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/queues.h"

bool asks_full(const struct leader *d)
{
    const struct ask *a;
    const struct open_inquiry *i;
    size_t n_asks, n_inquiries;

    DL_COUNT(d->asks, a, n_asks);
    DL_COUNT(d->inquiries, i, n_inquiries);
    return n_asks + n_inquiries >= ASK_LIMIT;
}

/* Proposals */

struct ask *asks_add(struct leader *d, uint64_t ticket, leader_done_cb done, void *arg)
{
    struct ask *a = leader_alloc(1, sizeof *a);

    a->ticket = ticket;
    a->done = done;
    a->arg = arg;
    DL_APPEND(d->asks, a);
    return a;
}

/* If a proposed decision left no record, the session was over by then. That means abort. */
static enum verdict what_stands(const struct leader *d, const struct ask *a)
{
    const struct decision *decision = ledger_decision(d->ledger, a->key.session, a->key.sequence);

    if (!a->resolve)
        return a->stands;
    return decision != NULL ? decision->verdict : VERDICT_ABORT;
}

void asks_proposed(struct leader *d, uint64_t ticket, bool committed)
{
    struct ask *a, *next, *ended = NULL;

    DL_FOREACH_SAFE(d->asks, a, next)
    {
        if (a->ticket == ticket) {
            DL_DELETE(d->asks, a);
            DL_APPEND(ended, a);
        }
    }
    DL_FOREACH_SAFE(ended, a, next)
    {
        a->done(a->arg, committed ? TX_OK : TX_EUNKNOWN, committed ? what_stands(d, a) : VERDICT_NONE);
        free(a);
    }
}

/* Questions to agents */

static struct wire_work_item inquiry_item(const struct leader *d, const struct work *w)
{
    const struct open_inquiry *i =
        (const struct open_inquiry *)((const char *)w - offsetof(struct open_inquiry, work));

    return (struct wire_work_item){.kind = WORK_INQUIRE,
                                   .id = {.group = d->group, .sequence = i->number},
                                   .resource = i->resource,
                                   .text = i->question};
}

static void queue_inquiry(struct leader *d, struct open_inquiry *i)
{
    i->work.for_whom = i->agent[0] != '\0' ? FOR_NAMED : FOR_FIRST;
    i->work.who = i->agent;
    i->work.resource = i->resource;
    i->work.item = inquiry_item;
    queues_add(d, &i->work);
}

void asks_inquire(struct leader *d, const struct leader_inquiry *q, leader_answer_cb answer, void *arg)
{
    struct open_inquiry *i = leader_alloc(1, sizeof *i);

    i->number = ++d->inquiry_number;
    i->since_ms = d->now;
    i->timeout_ms = q->timeout_ms != 0 ? q->timeout_ms : INQUIRY_MS;
    snprintf(i->resource, sizeof i->resource, "%s", q->resource);
    snprintf(i->agent, sizeof i->agent, "%s", q->agent != NULL ? q->agent : "");
    i->question = leader_alloc(1, strlen(q->question) + 1);
    strcpy(i->question, q->question);
    i->answer = answer;
    i->arg = arg;
    DL_APPEND(d->inquiries, i);
    queue_inquiry(d, i);
}

static void inquiry_end(struct leader *d, struct open_inquiry *i, bool tell, const char *json)
{
    queues_cancel(&i->work);
    DL_DELETE(d->inquiries, i);
    if (tell)
        i->answer(i->arg, json);
    free(i->question);
    free(i);
}

static bool was_asked(const struct open_inquiry *i, const struct known_agent *a, const struct wire_report *r)
{
    const struct seat *seat;

    if (strcmp(i->resource, r->resource) != 0 || (i->agent[0] != '\0' && strcmp(i->agent, a->name) != 0))
        return false;
    DL_FOREACH(a->seats, seat)
    {
        if (strcmp(seat->served->name, i->resource) == 0)
            return true;
    }
    return false;
}

void asks_answered(struct leader *d, const struct known_agent *a, const struct wire_report *r)
{
    struct open_inquiry *i, *next;

    DL_FOREACH_SAFE(d->inquiries, i, next)
    {
        if (i->number == r->id.sequence && was_asked(i, a, r)) {
            inquiry_end(d, i, true, r->text);
            return;
        }
    }
}

void asks_tick(struct leader *d)
{
    struct open_inquiry *i, *next;

    DL_FOREACH_SAFE(d->inquiries, i, next)
    {
        if (d->now - i->since_ms >= i->timeout_ms)
            inquiry_end(d, i, true, NULL);
        else if (queues_due(d, &i->work))
            queue_inquiry(d, i);
    }
}

void asks_clear(struct leader *d, bool tell)
{
    struct ask *asks = d->asks, *a, *next;

    d->asks = NULL;
    DL_FOREACH_SAFE(asks, a, next)
    {
        if (tell)
            a->done(a->arg, TX_EUNKNOWN, VERDICT_NONE);
        free(a);
    }
    while (d->inquiries != NULL)
        inquiry_end(d, d->inquiries, tell, NULL);
}
