/* sim_sabotage_deadlock: breaks the rules of the leader's deadlock detector on purpose. */
#include "coordinator/leader/deadlock/named_waits.h"
#include "coordinator/leader/deadlock/wait_graph.h"
#include "tests/sim/sim.h"

__typeof__(cycles_find) __real_cycles_find, __wrap_cycles_find;
__typeof__(wait_graph_build) __real_wait_graph_build, __wrap_wait_graph_build;
__typeof__(named_waits_claim) __real_named_waits_claim, __wrap_named_waits_claim;

const struct lock_claim *__wrap_named_waits_claim(const struct leader *ld, const struct open_txn *t)
{
    return sim_options.sabotage == SABOTAGE_MIXED_UNSEEN ? NULL : __real_named_waits_claim(ld, t);
}

static void outdate_expired(struct lock_round *round)
{
    for (struct open_txn *t = round->txns; t != NULL; t = t->hh.next) {
        if (t->id.session != t->client_session->id)
            t->heard_ms = 0;
    }
}

/* ONE_LOOK reads the answers, dates their waits back, and lets the round confirm itself. */
void __wrap_wait_graph_build(struct leader *ld, struct lock_round *round, const struct lock_round *before)
{
    if (sim_options.sabotage == SABOTAGE_EXPIRED_UNSEEN)
        outdate_expired(round);
    if (sim_options.sabotage == SABOTAGE_ONE_LOOK) {
        __real_wait_graph_build(ld, round, NULL);
        for (struct lock_wait *w = round->waits; w != NULL; w = w->hh.next) {
            w->since_ms = 0;
            for (size_t i = 0; i < w->n_holders; i++)
                w->holders[i].since_ms = 0;
        }
        before = round;
    }
    __real_wait_graph_build(ld, round, before);
}

/* Takes any holder that waits elsewhere for a cycle. */
static size_t find_chain(const struct cycle_graph *g, size_t *path)
{
    for (size_t i = 0; i < g->n_edges; i++) {
        if (g->edges[i].rank != 0) {
            path[0] = g->edges[i].to;
            return 1;
        }
    }
    return 0;
}

size_t __wrap_cycles_find(const struct cycle_graph *g, size_t *path)
{
    size_t length = __real_cycles_find(g, path);

    if (sim_options.sabotage == SABOTAGE_CHAIN_IS_CYCLE && length == 0)
        return find_chain(g, path);
    return sim_options.sabotage == SABOTAGE_PAIRS_ONLY && length > 2 ? 0 : length;
}
