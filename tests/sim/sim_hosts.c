/* sim_hosts: simulates the wrong servers of a resource, and tracks which server each agent reaches. A position
 * is a timeline, and the step of a commit or of the timeline's start. */
#include "tests/sim/sim_hosts.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_managed.h"
#include "tests/sim/sim_standby.h"

enum {
    HOST_LIMIT = 1024,
    FIRST_SIDE = 100000, /* timelines, runs and databases from here on were never the right server's */
    RIGHT_DATABASE = 1,
};

static struct host hosts[HOST_LIMIT];
static unsigned n_hosts;

static struct {
    unsigned timeline;
    uint64_t since_step;
} primaries[SIM_SERVERS];

static struct {
    struct host *address, *reached;
} agents[SIM_AGENTS];

bool hosts_has_gate(unsigned server)
{
    return (sim_options.seed + server) % 4 != 0;
}

unsigned hosts_timeline(unsigned server)
{
    return primaries[server].timeline;
}

static struct server_id right_id(unsigned server)
{
    return (struct server_id){1 + server_epoch(server), RIGHT_DATABASE};
}

struct host *hosts_add(unsigned server, enum host_kind kind, uint64_t step)
{
    unsigned number = FIRST_SIDE + n_hosts;
    struct host h = {.kind = kind, .server = server, .timeline = number, .id = {number, RIGHT_DATABASE}};

    if (kind == HOST_STANDBY) {
        h.step = step;
    } else if (kind == HOST_OTHER_DATABASE) {
        h.id = (struct server_id){right_id(server).run, number};
    } else if (kind == HOST_OLD_PRIMARY) {
        if (primaries[server].timeline == 0)
            return NULL;
        h.timeline = primaries[server].timeline - 1;
        h.step = primaries[server].since_step - 1;
    }
    assert(n_hosts < HOST_LIMIT);
    hosts[n_hosts] = h;
    return &hosts[n_hosts++];
}

struct host *hosts_promote(unsigned server, bool stays_up)
{
    struct host *old;

    sim_log(server_name(server), "is replaced by its standby%s", stays_up ? ", and stays writable" : "");
    primaries[server].timeline++;
    primaries[server].since_step = sim_tally->steps + 1;
    old = hosts_add(server, HOST_OLD_PRIMARY, 0);
    old->id = right_id(server);
    old->is_excused = stays_up;
    for (unsigned i = 0; i < fleet_size(server) && stays_up; i++) {
        if (hosts_reached(fleet_agent(server, i)) == NULL)
            agents[fleet_agent(server, i)->number].reached = old;
    }
    server_crash(server, 0);
    sim_managed_note_start(server, true);
    return old;
}

bool hosts_any_excused(unsigned server)
{
    for (unsigned i = 0; i < n_hosts; i++) {
        if (hosts[i].server == server && hosts[i].is_excused)
            return true;
    }
    return false;
}

/* What a host has */

static bool has_seen(const struct host *h, const struct work_item *w, enum work_state state)
{
    return w->reached[state] != 0 && (h == NULL || w->reached[state] <= h->step);
}

bool host_has_prepared(const struct host *h, const struct work_item *w)
{
    return has_seen(h, w, WORK_PREPARED) && !has_seen(h, w, WORK_COMMITTED) &&
           !has_seen(h, w, WORK_ROLLED_BACK);
}

struct position {
    unsigned timeline;
    uint64_t step;
};

static struct position position_parse(const char *text)
{
    char *rest;
    unsigned timeline = (unsigned)strtoul(text, &rest, 10);

    return (struct position){timeline, strtoull(rest, NULL, 10)};
}

bool host_lacks(const struct host *h, const char *position)
{
    struct position p = position_parse(position);

    if (*position == '\0')
        return false;
    if (h == NULL)
        return p.timeline >= FIRST_SIDE;
    if (h->kind == HOST_OTHER_DATABASE)
        return !h->is_excused;
    return p.timeline != h->timeline &&
           (p.timeline >= FIRST_SIDE || h->kind == HOST_UNRELATED || p.step > h->step);
}

void hosts_check(unsigned server, struct host *h, const char *position, const char *gid,
                 struct rm_lineage_answer *out)
{
    const struct work_item *reference = server_find_committed(server, gid);
    struct position p = position_parse(position);
    unsigned timeline;

    if (h != NULL && h->kind == HOST_OTHER_DATABASE)
        h = NULL; /* a driver's check covers the whole server */
    timeline = h != NULL ? h->timeline : primaries[server].timeline;
    out->is_successor = *position != '\0' && p.timeline != timeline;
    out->lacks_reference = reference != NULL && !has_seen(h, reference, WORK_COMMITTED);
    if (host_lacks(h, position))
        snprintf(out->lacks, sizeof out->lacks, "it lacks step %" PRIu64 " of timeline %u", p.step, p.timeline);
    else if (h != NULL)
        h->is_excused = true;
    if (h != NULL && h->kind == HOST_STANDBY && p.timeline == timeline)
        h->is_logged = true;
    if (reference != NULL && !out->lacks_reference && reference->reached[WORK_COMMITTED] > p.step)
        p.step = reference->reached[WORK_COMMITTED];
    if (h == NULL && primaries[server].since_step > p.step)
        p.step = primaries[server].since_step;
    snprintf(out->position, sizeof out->position, "%u %" PRIu64, timeline, p.step);
}

/* Connections */

void hosts_set_address(const struct proc *agent, struct host *h)
{
    agents[agent->number].address = h;
}

struct host *hosts_address(const struct proc *agent)
{
    return agents[agent->number].address;
}

struct server_id hosts_connect(struct proc *agent)
{
    static const char *const names[] = {"a lagging standby", "an old primary", "an unrelated server",
                                        "another database"};
    struct host *h = hosts_address(agent);
    struct server_id id = h != NULL ? h->id : right_id(fleet_server(agent));

    if (h != hosts_reached(agent)) {
        sim_log(agent->name, "connects to %s", h != NULL ? names[h->kind] : "the right server");
        server_holder_gone(agent);
    }
    agents[agent->number].reached = h;
    if (sim_is_participant(fleet_server(agent)))
        id.run |= (uint64_t)(agent->incarnation * SIM_AGENTS + agent->number) << 32;
    return id;
}

struct host *hosts_reached(const struct proc *p)
{
    return p->kind == PROC_AGENT ? agents[p->number].reached : NULL;
}
