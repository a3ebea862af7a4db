/* cycles: finds cycles in a graph. An edge lies on a cycle if both its ends are in the same strongly connected
 * component. This is Tarjan's algorithm without recursion, followed by a breadth-first search. */
#include "coordinator/leader/deadlock/cycles.h"

#include <stdbool.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"

struct cycle_node {
    size_t first, next, end;  /* the range of the node's edges; `next` is the first one not followed yet */
    size_t order, low;        /* Tarjan's index (from 1) and lowlink */
    size_t component;         /* the node's strongly connected component; 0: not assigned yet */
    struct cycle_node *below; /* the next node on Tarjan's stack */
    struct cycle_node *parent;
    bool is_reached; /* the breadth-first search has reached this node */
};

struct cycle_search {
    const struct cycle_graph *graph;
    struct cycle_node *nodes, *top;
    size_t visited;
};

static struct cycle_node *search_enter(struct cycle_search *s, struct cycle_node *n, struct cycle_node *parent)
{
    n->order = n->low = ++s->visited;
    n->next = n->first;
    n->parent = parent;
    n->below = s->top;
    s->top = n;
    return n;
}

static struct cycle_node *search_leave(struct cycle_search *s, const struct cycle_node *n)
{
    for (; n->low == n->order && s->top != NULL && s->top->order >= n->order; s->top = s->top->below)
        s->top->component = n->order;
    if (n->parent != NULL && n->low < n->parent->low)
        n->parent->low = n->low;
    return n->parent;
}

/* One step of the depth-first search: follows the node's next edge, or returns to its parent. Returns the node
 * at which to continue. */
static struct cycle_node *search_step(struct cycle_search *s, struct cycle_node *n)
{
    struct cycle_node *to;

    if (n->next == n->end)
        return search_leave(s, n);
    to = &s->nodes[s->graph->edges[n->next++].to];
    if (to->order == 0)
        return search_enter(s, to, n);
    if (to->component == 0 && to->order < n->low)
        n->low = to->order;
    return n;
}

static void search_components(struct cycle_search *s)
{
    for (size_t i = 0; i < s->graph->n_edges; i++) {
        struct cycle_node *n = &s->nodes[s->graph->edges[i].from];

        n->first = n->end == 0 ? i : n->first;
        n->end = i + 1;
    }
    for (size_t i = 0; i < s->graph->n_nodes; i++) {
        struct cycle_node *n = s->nodes[i].order == 0 ? search_enter(s, &s->nodes[i], NULL) : NULL;

        while (n != NULL)
            n = search_step(s, n);
    }
}

static struct cycle_edge search_best_edge(const struct cycle_search *s)
{
    struct cycle_edge best = {.rank = 0};

    for (size_t i = 0; i < s->graph->n_edges; i++) {
        const struct cycle_edge *e = &s->graph->edges[i];

        if (e->rank > best.rank && s->nodes[e->from].component == s->nodes[e->to].component)
            best = *e;
    }
    return best;
}

/* Sets the parents so that they lead from each reachable node back to `start` on a shortest path. */
static void search_breadth_first(const struct cycle_search *s, size_t start, size_t *queue)
{
    size_t n = 0;

    queue[n++] = start;
    s->nodes[start].is_reached = true;
    s->nodes[start].parent = NULL;
    for (size_t i = 0; i < n; i++) {
        struct cycle_node *from = &s->nodes[queue[i]];

        for (size_t k = from->first; k < from->end; k++) {
            size_t to = s->graph->edges[k].to;

            if (s->nodes[to].is_reached)
                continue;
            s->nodes[to].is_reached = true;
            s->nodes[to].parent = from;
            queue[n++] = to;
        }
    }
}

static size_t search_path(const struct cycle_search *s, const struct cycle_edge *e, size_t *path)
{
    size_t length = 0, at;

    search_breadth_first(s, e->to, path);
    for (const struct cycle_node *n = &s->nodes[e->from]; n != NULL; n = n->parent)
        length++;
    at = length;
    for (const struct cycle_node *n = &s->nodes[e->from]; n != NULL; n = n->parent)
        path[--at] = (size_t)(n - s->nodes);
    return length;
}

size_t cycles_find(const struct cycle_graph *g, size_t *path)
{
    struct cycle_search s = {.graph = g, .nodes = calloc(g->n_nodes + 1, sizeof *s.nodes)};
    struct cycle_edge best;
    size_t length;

    if (s.nodes == NULL)
        memory_exhausted("the search for deadlocks");
    search_components(&s);
    best = search_best_edge(&s);
    length = best.rank != 0 ? search_path(&s, &best, path) : 0;
    free(s.nodes);
    return length;
}

void cycles_remove(struct cycle_graph *g, size_t node)
{
    size_t kept = 0;

    for (size_t i = 0; i < g->n_edges; i++) {
        if (g->edges[i].from != node)
            g->edges[kept++] = g->edges[i];
    }
    g->n_edges = kept;
}
