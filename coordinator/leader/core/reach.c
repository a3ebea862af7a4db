/* reach: tracks the connections that a follower redirects in vain, and counts the senders that a leader hears.
 */
#include "coordinator/leader/core/reach.h"

#include <string.h>

#include "coordinator/leader/core/state.h"
#include "libtx/shared/protocol/wire_table.h"

enum {
    ASKER_SLOTS = 1021,
    PAUSE_MS = 750, /* a connection has stopped asking after this pause; an agent pauses for 500 ms */
    /* A connection is stranded after asking for this long. It exceeds PAUSE_MS, so that a sender which
     * reconnects never counts twice, and stays below the 2 s after which senders reconnect. */
    ASKING_MS = 900,
    BEATING_MS = 1500, /* replaces ASKING_MS for heartbeats alone, which an idle client gives up after 1 s */
    LASTING_MS = 2000, /* a series of stranded requests is worth a report after this time */
    SERIES_PAUSE_MS = 3000, /* it ends after this pause, which a reconnect does not cause */
    /* A sender still reaches the leader if it was heard within this time. A follower needs longer to report a
     * fault, and a client that waits for a slow answer resends its request sooner. */
    RECENT_MS = 2500,
    STEADY_MS = 3000, /* time for the senders to return after a stall of the leader */
};

/* A connection has the highest kind among its requests. */
enum asker_kind { ASKER_AGENT, ASKER_HEARTBEATS, ASKER_PROGRAM };

/* One connection to a follower. An agent's search for the leader does not name its sender. */
struct asker {
    uint64_t connection;
    enum asker_kind kind;
    uint64_t session;           /* the last one that a request has named; 0: none */
    uint64_t first_ms, last_ms; /* last_ms 0: the slot is free */
};

struct reach {
    struct asker askers[ASKER_SLOTS];
    uint64_t first_ms, last_ms; /* the present series of requests from stranded connections */
    uint64_t reached_until_ms;  /* REACH_HEARD_MS after this follower last redirected a program */
    /* The leader's times come from leader.awake_ms. */
    uint64_t began_awake_ms;
    struct heard program; /* the last request about a session */
    struct heard visitor; /* the last request to open or close a session */
    struct heard agent;   /* the last PULL, even if it was refused */
};

/* The follower */

/* Without keys, any sender may have any role. */
static bool may_be(const struct sender *sender, unsigned role)
{
    return sender->key == NULL || (sender->roles & role) != 0;
}

static enum asker_kind kind_of(const struct sender *sender, const struct wire_message *m)
{
    bool seeks_leader = m->type == WIRE_LOCATE && (m->locate.group != 0 || !may_be(sender, ROLE_CLIENT));

    if ((m->type == WIRE_PULL || seeks_leader) && may_be(sender, ROLE_AGENT))
        return ASKER_AGENT;
    return m->type == WIRE_HEARTBEAT ? ASKER_HEARTBEATS : ASKER_PROGRAM;
}

/* Another group's senders keep asking every node, whichever leads. */
static bool is_for_other_group(const struct leader *ld, const struct wire_message *m)
{
    uint64_t group = 0;

    if (m->type == WIRE_LOCATE)
        group = m->locate.group;
    else if (m->type == WIRE_OPEN_SESSION)
        group = m->open_session.group;
    else if (m->type == WIRE_DECIDE)
        group = m->decide.id.group;
    else if (m->type == WIRE_LOCK)
        group = m->lock.id.group;
    return group != 0 && group != ld->group;
}

static bool is_asking(const struct asker *a, uint64_t now)
{
    return a->last_ms != 0 && now - a->last_ms < PAUSE_MS;
}

static bool is_stranded(const struct asker *a, uint64_t now)
{
    return is_asking(a, now) &&
           a->last_ms - a->first_ms >= (a->kind == ASKER_HEARTBEATS ? BEATING_MS : ASKING_MS);
}

static void note_redirect(struct leader *ld, uint64_t connection, enum asker_kind kind, uint64_t session)
{
    struct reach *r = ld->reach;
    struct asker *a = &r->askers[connection % ASKER_SLOTS];

    if (kind != ASKER_AGENT)
        r->reached_until_ms = ld->now + REACH_HEARD_MS;
    if (!is_asking(a, ld->now))
        *a = (struct asker){.connection = connection, .first_ms = ld->now};
    if (a->connection != connection)
        return;
    if (kind > a->kind)
        a->kind = kind;
    if (session != 0)
        a->session = session;
    a->last_ms = ld->now;
    if (!is_stranded(a, ld->now))
        return;
    if (r->last_ms == 0 || ld->now - r->last_ms >= SERIES_PAUSE_MS)
        r->first_ms = ld->now;
    r->last_ms = ld->now;
}

/* Lists a session once, although its client may know this node under two addresses. */
static void list_program(struct reach_stranded *list, uint64_t session)
{
    for (uint32_t i = 0; i < list->n_programs && session != 0; i++) {
        if (list->sessions[i] == session)
            return;
    }
    if (list->n_programs < REACH_PROGRAM_LIMIT)
        list->sessions[list->n_programs++] = session;
}

bool reach_list_stranded(const struct leader *ld, uint64_t now, struct reach_stranded *out)
{
    const struct reach *r = ld->reach;

    out->n_agents = out->n_programs = 0;
    out->is_reached = now < r->reached_until_ms;
    if (r->last_ms == 0 || now - r->last_ms >= PAUSE_MS)
        return false;
    for (const struct asker *a = r->askers; a < r->askers + ASKER_SLOTS; a++) {
        if (!is_stranded(a, now))
            continue;
        if (a->kind == ASKER_AGENT)
            out->n_agents++;
        else
            list_program(out, a->session);
    }
    return r->last_ms - r->first_ms >= LASTING_MS;
}

/* The leader */

static void note_heard(struct leader *ld, const struct wire_message *m)
{
    const struct heard now = {true, ld->awake_ms};
    struct reach *r = ld->reach;

    if (m->type == WIRE_PULL)
        r->agent = now;
    else if (m->type == WIRE_OPEN_SESSION || m->type == WIRE_CLOSE_SESSION)
        r->program = r->visitor = now;
    else if (m->type != WIRE_LOCATE)
        r->program = now;
}

static bool was_heard(const struct leader *ld, struct heard h, uint64_t within_ms)
{
    return h.has_happened && ld->awake_ms - h.awake_ms < within_ms;
}

/* Gives a session that this leader has inherited the time for its first heartbeat. */
static bool may_reach_leader(const struct leader *ld, const struct client_session *cs)
{
    return was_heard(ld, cs->request, REACH_HEARD_MS) ||
           ld->awake_ms - ld->reach->began_awake_ms < REACH_HEARD_MS;
}

static void tally_programs(const struct leader *ld, const struct reach_stranded *list, struct reach_tally *t)
{
    for (const struct client_session *cs = ld->client_sessions; cs != NULL; cs = cs->hh.next) {
        t->heard_programs += may_reach_leader(ld, cs);
        t->has_active_session |= was_heard(ld, cs->request, RECENT_MS);
    }
    for (uint32_t i = 0; i < list->n_programs; i++) {
        const struct client_session *cs = leader_find_session(ld, list->sessions[i]);

        if (cs != NULL && was_heard(ld, cs->request, RECENT_MS))
            continue;
        t->stranded_programs++;
        t->heard_programs -= cs != NULL && may_reach_leader(ld, cs);
    }
    /* Also count short programs, whose sessions have ended, and those that are refused one. */
    if (t->heard_programs == 0)
        t->heard_programs =
            was_heard(ld, ld->reach->visitor, REACH_HEARD_MS) || was_heard(ld, ld->reach->program, RECENT_MS);
}

struct reach_tally reach_compare(const struct leader *ld, const struct reach_stranded *list)
{
    const struct reach *r = ld->reach;
    struct reach_tally t = {.stranded_agents = list->n_agents,
                            .has_heard_program = r->program.has_happened,
                            .silence_ms = ld->awake_ms - r->program.awake_ms};

    tally_programs(ld, list, &t);
    for (const struct known_agent *a = ld->agents; a != NULL; a = a->hh.next)
        t.heard_agents += !a->is_instance && ld->awake_ms - a->heard_awake_ms < PULL_OPEN_MS;
    if (t.heard_agents == 0)
        t.heard_agents = was_heard(ld, r->agent, PULL_OPEN_MS);
    t.is_certain = ld->awake_ms - r->began_awake_ms >= STEADY_MS &&
                   ld->awake_ms - ld->resumed_awake_ms >= STEADY_MS &&
                   (t.heard_programs == 0 || was_heard(ld, r->program, RECENT_MS));
    return t;
}

/* Both */

void reach_note_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                        const struct wire_message *m)
{
    if (m->type == WIRE_OUTCOME || is_for_other_group(ld, m))
        return; /* a follower may answer a look-up itself */
    if (m->type == WIRE_PULL && m->pull.is_instance)
        return; /* an instance counts by its session */
    if (ld->leading)
        note_heard(ld, m);
    else if (ld->leader_id != 0)
        note_redirect(ld, from->connection, kind_of(sender, m), wire_describe_request(m).session);
}

void reach_restart(struct leader *ld)
{
    memset(ld->reach, 0, sizeof *ld->reach);
    ld->reach->began_awake_ms = ld->reach->program.awake_ms = ld->awake_ms;
}

const struct leader_part reach_part = {
    PART_STATE(reach),
};
