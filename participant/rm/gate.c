/* gate: holds work back until the leader has checked the server; see gate.h. */
#include "participant/rm/gate.h"

#include <stddef.h>

bool rm_gate_note_server(struct rm_gate *g, struct server_id server)
{
    bool has_changed;

    if (g == NULL)
        return false;
    has_changed = g->server.run != 0 && !server_id_is_same(g->server, server);
    g->server = server;
    return has_changed;
}

bool rm_gate_is_open(const struct rm_gate *g)
{
    return g == NULL || g->standing == STANDING_PRIMARY;
}

const char *rm_gate_refusal(const struct rm_gate *g, uint64_t waited_ms)
{
    if (g == NULL || g->generation == 0 || (g->standing == STANDING_UNCHECKED && waited_ms < RM_GATE_WAIT_MS))
        return NULL;
    return standing_refusal(g->standing);
}

static bool gate_has_waited(const struct rm_gate *g)
{
    return g->keep_until_ms != 0 && g->contact_ms >= g->keep_until_ms;
}

static bool gate_is_absent(const struct rm_gate *g, uint64_t now_ms)
{
    return now_ms - g->contact_ms > RM_GATE_ABSENCE_MS;
}

bool rm_gate_may_prune(const struct rm_gate *g, uint64_t now_ms)
{
    return g == NULL || (rm_gate_is_open(g) && gate_has_waited(g) && !gate_is_absent(g, now_ms));
}

void rm_gate_begin(struct rm_gate *g, uint64_t generation)
{
    /* Let a running wait go on, so that frequent reconnects cannot postpone the deletion forever. */
    if (gate_has_waited(g))
        g->keep_until_ms = 0;
    g->generation = generation;
    g->standing = STANDING_UNCHECKED;
}

void rm_gate_end(struct rm_gate *g)
{
    rm_gate_begin(g, 0);
}

bool rm_gate_take_verdict(struct rm_gate *g, uint64_t generation, enum standing standing)
{
    if (generation == 0 || generation != g->generation || standing == g->standing)
        return false;
    g->standing = standing;
    return true;
}

void rm_gate_note_leader(struct rm_gate *g, uint64_t now_ms)
{
    if (!rm_gate_is_open(g))
        return;
    if (g->keep_until_ms == 0 || gate_is_absent(g, now_ms))
        g->keep_until_ms = now_ms + RM_GATE_KEEP_MS;
    g->contact_ms = now_ms;
}
