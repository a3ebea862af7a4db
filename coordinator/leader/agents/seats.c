/* seats: see seats.h. */
#include "coordinator/leader/agents/seats.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/access/access.h"
#include "coordinator/leader/agents/definitions.h"

static struct served_resource *seats_find(const struct leader *d, const char *name)
{
    struct served_resource *s;

    HASH_FIND_STR(d->served, name, s);
    return s;
}

struct served_resource *seats_of(struct leader *d, const char *name)
{
    struct served_resource *s = seats_find(d, name);

    if (s != NULL)
        return s;
    s = leader_alloc(1, sizeof *s);
    snprintf(s->name, sizeof s->name, "%s", name);
    HASH_ADD_STR(d->served, name, s);
    return s;
}

struct seat *seats_first_of(const struct leader *d, const struct served_resource *s)
{
    struct seat *seat, *silent = NULL;

    DL_FOREACH2(s->seats, seat, mate_next)
    {
        if (!leader_hears(d, seat->agent) || !seat->fit)
            continue;
        if (seat->agent->address[0] != '\0')
            return seat;
        if (silent == NULL)
            silent = seat;
    }
    return silent;
}

const struct seat *seats_first(const struct leader *d, const char *resource)
{
    const struct served_resource *s = seats_find(d, resource);

    return s == NULL ? NULL : seats_first_of(d, s);
}

static void seat_free(struct seat *seat)
{
    seat->served->changes++;
    DL_DELETE(seat->agent->seats, seat);
    DL_DELETE2(seat->served->seats, seat, mate_prev, mate_next);
    free(seat);
}

static struct seat *seat_get(struct leader *d, struct known_agent *a, const char *resource)
{
    struct seat *seat;

    DL_FOREACH(a->seats, seat)
    {
        if (strcmp(seat->served->name, resource) == 0)
            return seat;
    }
    seat = leader_alloc(1, sizeof *seat);
    seat->agent = a;
    seat->served = seats_of(d, resource);
    DL_APPEND(a->seats, seat);
    DL_APPEND2(seat->served->seats, seat, mate_prev, mate_next);
    return seat;
}

void seats_leave(struct known_agent *a)
{
    while (a->seats != NULL)
        seat_free(a->seats);
}

void seats_step_back(struct known_agent *a)
{
    struct seat *seat;

    DL_FOREACH(a->seats, seat)
    {
        DL_DELETE2(seat->served->seats, seat, mate_prev, mate_next);
        DL_APPEND2(seat->served->seats, seat, mate_prev, mate_next);
    }
}

/* What agents report */

bool seats_agree(struct leader *d, const struct caller *caller, const struct reply_to *from,
                 const struct wire_pull *m)
{
    for (size_t i = 0; i < m->n_resources; i++) {
        const struct ledger_resource *known = ledger_resource(d->ledger, m->resources[i].name);

        if (m->resources[i].by_registry || known == NULL || known->declared ||
            !access_serves(caller, known->name))
            continue;
        if (strcmp(known->kind, m->resources[i].kind) != 0) {
            leader_reply_error(d, from, TX_EREFUSED,
                               "resource %s is registered as %s and agent %s calls it %s; give it another name "
                               "or remove the old one (txadmin)",
                               known->name, known->kind, m->name, m->resources[i].kind);
            return false;
        }
    }
    return true;
}

static void add_resource(struct leader *d, const struct wire_resource *r)
{
    struct served_resource *s = seats_of(d, r->name);
    struct record record = {.type = RECORD_ADD_RESOURCE};

    if (s->adding || ledger_resource(d->ledger, r->name) != NULL)
        return;
    record.resource.name = r->name;
    record.resource.kind = r->kind;
    s->adding = true;
    s->ticket = leader_log(d, &record);
}

static void seat_take(struct leader *d, struct seat *seat, const struct wire_resource *r)
{
    if (!seat->up || r->definition != seat->definition)
        seat->served->changes++;
    seat->told = true;
    seat->up = r->up != 0;
    seat->by_registry = r->by_registry != 0;
    seat->definition = r->definition;
    seat->in_doubt = r->in_doubt;
    seat->oldest_ms = r->oldest_ms;
    seat->found = r->found;
    seat->resolved = r->resolved;
    seat->rate = r->rate;
    snprintf(seat->kind, sizeof seat->kind, "%s", r->kind != NULL ? r->kind : "");
    snprintf(seat->error, sizeof seat->error, "%s", r->error != NULL ? r->error : "");
    definitions_judge(d, seat);
}

void seats_take(struct leader *d, struct known_agent *a, const struct caller *caller, const struct wire_pull *m)
{
    struct seat *seat, *next;

    if (m->n_resources == 0)
        return;
    DL_FOREACH(a->seats, seat)
    {
        seat->told = false;
    }
    for (size_t i = 0; i < m->n_resources; i++) {
        const struct wire_resource *r = &m->resources[i];

        if (!access_serves(caller, r->name))
            continue;
        if (r->by_registry == 0)
            add_resource(d, r);
        seat_take(d, seat_get(d, a, r->name), r);
    }
    DL_FOREACH_SAFE(a->seats, seat, next)
    {
        if (!seat->told)
            seat_free(seat);
    }
    a->introduced = true;
}

/* What the log says */

void seats_resource_added(struct leader *d, const char *name)
{
    struct served_resource *s = seats_find(d, name);

    if (s != NULL)
        s->adding = false;
    seats_resource_changed(d, name);
}

void seats_resource_removed(struct leader *d, const char *name)
{
    struct served_resource *s = seats_find(d, name);
    struct seat *seat;

    if (s == NULL)
        return;
    DL_FOREACH2(s->seats, seat, mate_next)
    {
        seat->agent->introduced = false;
        definitions_judge(d, seat);
    }
    d->work_dirty = true;
}

void seats_resource_changed(struct leader *d, const char *name)
{
    struct served_resource *s = seats_find(d, name);
    struct seat *seat;

    if (s == NULL)
        return;
    DL_FOREACH2(s->seats, seat, mate_next)
    {
        definitions_judge(d, seat);
    }
}

void seats_lost(struct leader *d, uint64_t ticket)
{
    struct served_resource *s, *next;

    HASH_ITER(hh, d->served, s, next)
    {
        if (s->ticket == ticket)
            s->adding = false;
    }
}

void seats_clear(struct leader *d)
{
    struct served_resource *s, *next;

    HASH_ITER(hh, d->served, s, next)
    {
        HASH_DEL(d->served, s);
        free(s->identity);
        free(s->moment);
        free(s);
    }
}
