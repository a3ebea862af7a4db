/* cycles: finds the cycle to break in a graph of waits. Pure. */
#ifndef ASSENT_LEADER_DEADLOCK_CYCLES_H
#define ASSENT_LEADER_DEADLOCK_CYCLES_H

#include <stddef.h>
#include <stdint.h>

/* Node `from` cannot continue before node `to` does. */
struct cycle_edge {
    size_t from, to;
    uint64_t rank; /* how suitable `to` is as the victim of a cycle with this edge; 0: not at all */
};

struct cycle_graph {
    size_t n_nodes, n_edges;
    struct cycle_edge *edges; /* sorted by `from` */
};

/* Of all edges that lie on a cycle, takes the one with the highest rank. Writes the nodes of a shortest cycle
 * through it into `path`, which has room for n_nodes: the victim comes first, and each waits for the next.
 * Returns their number; 0: no edge with a rank lies on a cycle. Takes linear time. */
size_t cycles_find(const struct cycle_graph *g, size_t *path);
/* Removes the edges that start at `node`, so that it no longer waits. */
void cycles_remove(struct cycle_graph *g, size_t node);

#endif
