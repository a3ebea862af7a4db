/* sim_ranks: assigns ranks to branches, and checks the order of their commits. This file also has three
 * sabotage switches. */
#include "tests/sim/sim_ranks.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "libtx/txn/commit/commit_order.h"
#include "libtx/txn/core/txn.h"
#include "tests/sim/sim_calls.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_redis.h"

struct ranking {
    struct txid id;
    enum branch_rank ranks[SIM_SERVERS];
    struct ranking *next;
};

static struct ranking *rankings; /* the newest first */

static bool ranks_are_used(void)
{
    enum sabotage s = sim_options.sabotage;

    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_RANKS_UNSENT && s <= SABOTAGE_RANKS_STAGED;
    return sim_options.seed % 7 == 2;
}

static struct ranking *ranking_find(const struct txid *id)
{
    struct ranking *r = rankings;

    while (r != NULL && !txid_equal(&r->id, id))
        r = r->next;
    return r;
}

void sim_ranks_assign(struct txn *t)
{
    struct ranking *r;

    if (!ranks_are_used())
        return;
    r = calloc(1, sizeof *r);
    assert(r != NULL);
    *r = (struct ranking){.id = t->id, .next = rankings};
    rankings = r;
    for (unsigned s = 0; s < SIM_SERVERS && !sim_is_redis(s); s++) {
        struct txn_branch *b = txn_find_branch(t, server_name(s));

        if (b == NULL || sim_chance(5000))
            continue;
        /* On PostgreSQL, a row lock needs a PREPARE as a write does. So a writer can stand for a locker. */
        b->only_locks = server_lacks_in(s, &t->id, false) && sim_chance(4000);
        if (b->only_locks)
            r->ranks[s] = RANK_LOCKER;
        else if (txn_commit_last(t, b->resource, NULL) == TX_OK)
            r->ranks[s] = RANK_MARKED;
        sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " %s has rank %d", t->id.session, t->id.sequence,
                b->resource, (int)r->ranks[s]);
    }
}

struct decision sim_ranks_adopt(const struct decision *logged)
{
    struct decision seen = *logged;

    if (sim_options.sabotage == SABOTAGE_RANKS_UNLOGGED)
        seen.reason = NULL;
    return seen;
}

/* The services here mark no branch. */
static enum branch_rank rank_of(const struct ranking *r, const struct work_item *w)
{
    return w->run == NULL ? r->ranks[w->server] : RANK_WRITER;
}

static bool lacks_lower_rank(const struct ranking *r, unsigned server, enum branch_rank rank)
{
    if (r->ranks[server] < rank)
        return server_lacks_in(server, &r->id, false);
    for (const struct work_item *w = server_works(server); w != NULL; w = w->next) {
        if (txid_equal(&w->id, &r->id) && rank_of(r, w) < rank && w->state == WORK_PREPARED &&
            work_is_accepted(w))
            return true;
    }
    return false;
}

void sim_ranks_check_commit(const struct work_item *w)
{
    const struct ranking *r = ranking_find(&w->id);

    if (r == NULL || rank_of(r, w) == RANK_WRITER || !w->wrote || check_is_meddled(&w->id))
        return;
    for (unsigned s = 0; s < SIM_SERVERS && !sim_is_redis(s); s++) {
        if (lacks_lower_rank(r, s, rank_of(r, w))) {
            sim_about(w->id.session, w->id.sequence);
            sim_fail("order: transaction %" PRIu64 "/%" PRIu64 ": %s has committed before %s", w->id.session,
                     w->id.sequence, server_name(w->server), server_name(s));
        }
    }
    sim_count(w->backend != NULL ? FAULT_ranked_direct : FAULT_ranked_remote);
}

__typeof__(commit_is_behind_agents) __real_commit_is_behind_agents, __wrap_commit_is_behind_agents;
__typeof__(commit_has_order) __real_commit_has_order, __wrap_commit_has_order;

bool __wrap_commit_is_behind_agents(const struct commit *c, enum branch_rank rank)
{
    return sim_options.sabotage != SABOTAGE_RANKS_OVERTAKE && __real_commit_is_behind_agents(c, rank);
}

bool __wrap_commit_has_order(const struct commit *c)
{
    return sim_options.sabotage != SABOTAGE_RANKS_STAGED && __real_commit_has_order(c);
}
