/* test_cycles: properties of the search for cycles, on random graphs, against Floyd and Warshall's distances.
 */
#include <stdbool.h>
#include <stdlib.h>

#include "coordinator/leader/deadlock/cycles.h"
#include "tests/lib/test.h"

enum { NODES = 12, GRAPHS = 2000, FAR = 1000, RING = 50000 };

static struct cycle_edge edges[RING];
static size_t path[RING], distance[NODES][NODES];

/* If `has_cycles` is false, all edges follow one random order of the nodes. */
static struct cycle_graph random_graph(unsigned seed, bool has_cycles)
{
    struct cycle_graph g = {.n_nodes = 1 + (size_t)rand_r(&seed) % NODES, .edges = edges};
    int percent = rand_r(&seed) % (has_cycles ? 30 : 100), order[NODES] = {0};

    for (size_t i = 0; i < g.n_nodes; i++)
        order[i] = rand_r(&seed);
    for (size_t i = 0; i < g.n_nodes * g.n_nodes; i++) {
        size_t from = i / g.n_nodes, to = i % g.n_nodes;

        if (rand_r(&seed) % 100 < percent && (has_cycles || order[from] < order[to]))
            edges[g.n_edges++] = (struct cycle_edge){from, to, rand_r(&seed) % 3 == 0 ? 0 : 1 + to * 5 % NODES};
    }
    return g;
}

static void measure(const struct cycle_graph *g)
{
    for (size_t i = 0; i < NODES * NODES; i++)
        distance[i / NODES][i % NODES] = FAR;
    for (size_t i = 0; i < g->n_edges; i++)
        distance[edges[i].from][edges[i].to] = 1;
    for (size_t via = 0; via < g->n_nodes; via++) {
        for (size_t i = 0; i < g->n_nodes * g->n_nodes; i++) {
            size_t from = i / g->n_nodes, to = i % g->n_nodes;

            if (distance[from][via] + distance[via][to] < distance[from][to])
                distance[from][to] = distance[from][via] + distance[via][to];
        }
    }
}

static struct cycle_edge best_on_a_cycle(const struct cycle_graph *g)
{
    struct cycle_edge best = {.rank = 0};

    measure(g);
    for (size_t i = 0; i < g->n_edges; i++) {
        if (distance[edges[i].to][edges[i].from] < FAR && edges[i].rank > best.rank)
            best = edges[i];
    }
    return best;
}

TEST(every_cycle_is_found_and_its_best_victim_breaks_it)
{
    size_t victims = 0, n;

    for (unsigned seed = 0; seed < GRAPHS; seed++) {
        struct cycle_graph g = random_graph(seed, true);
        struct cycle_edge best = best_on_a_cycle(&g);

        for (; (n = cycles_find(&g, path)) > 0; victims++) {
            assert_true(best.rank > 0);
            assert_int_equal(path[0], best.to);
            assert_true(n == 1 || distance[path[0]][path[n - 1]] == n - 1);
            for (size_t i = 0; i < n; i++)
                assert_int_equal(distance[path[i]][path[(i + 1) % n]], 1);
            cycles_remove(&g, path[0]);
            best = best_on_a_cycle(&g);
            assert_int_equal(distance[path[0]][path[0]], FAR);
        }
        assert_int_equal(best.rank, 0);
    }
    assert_true(victims > GRAPHS / 2);
}

TEST(no_victim_without_a_cycle)
{
    for (unsigned seed = 0; seed < GRAPHS; seed++) {
        struct cycle_graph g = random_graph(seed, false);

        assert_int_equal(cycles_find(&g, path), 0);
    }
}

TEST(one_victim_breaks_a_long_ring)
{
    struct cycle_graph g = {RING, RING, edges};

    for (size_t i = 0; i < RING; i++)
        edges[i] = (struct cycle_edge){i, (i + 1) % RING, 1 + i};
    assert_int_equal(cycles_find(&g, path), RING);
    cycles_remove(&g, path[0]);
    assert_int_equal(g.n_edges, RING - 1);
    assert_int_equal(cycles_find(&g, path), 0);
}
